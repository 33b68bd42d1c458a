//! Lists of tokens: their text, and what stands outside of parentheses.

use super::{Token, TokenKind};

/// Counts the parentheses that are open while tokens are read in order.
#[derive(Default)]
pub(crate) struct Parentheses(usize);

impl Parentheses {
    /// Reads the next token, and says whether none is open after it.
    pub(crate) fn advance_is_top_level(&mut self, token: Token) -> bool {
        match token.kind {
            TokenKind::Punct(b'(') => self.0 += 1,
            TokenKind::Punct(b')') => self.0 = self.0.saturating_sub(1),
            _ => {}
        }
        self.0 == 0
    }
}

/// Where the first token outside of parentheses stands that is `wanted`.
pub(crate) fn find_outside(tokens: &[Token], wanted: impl Fn(Token) -> bool) -> Option<usize> {
    let mut parentheses = Parentheses::default();
    tokens.iter().position(|token| parentheses.advance_is_top_level(*token) && wanted(*token))
}

/// Says of each token in turn whether it may be a keyword: no parenthesis holds it, and it is no name as in `t.order`.
fn keyword_filter() -> impl FnMut(Token) -> bool {
    let (mut parentheses, mut after_dot) = (Parentheses::default(), false);
    move |token| parentheses.advance_is_top_level(token) & !std::mem::replace(&mut after_dot, token.is_punct(b'.'))
}

/// Where the first of these keywords stands outside of parentheses; the number of tokens where none does.
pub(crate) fn find_word(tokens: &[Token], text: &str, words: &[&str]) -> usize {
    let mut is_keyword = keyword_filter();
    tokens.iter().position(|token| is_keyword(*token) && token.is_any(text, words)).unwrap_or(tokens.len())
}

/// The tokens before that keyword.
pub(crate) fn up_to<'t>(tokens: &'t [Token], text: &str, words: &[&str]) -> &'t [Token] {
    &tokens[..find_word(tokens, text, words)]
}

/// Where the parenthesis that the tokens begin with is closed; their number where it is not.
pub(crate) fn closing_paren_index(tokens: &[Token]) -> usize {
    find_outside(tokens, |_| true).unwrap_or(tokens.len())
}

/// The parts of an expression between such keywords. Those in parentheses and in CASE .. END are their own.
pub(crate) fn word_separated<'t>(
    tokens: &'t [Token],
    text: &'t str,
    words: &'t [&'t str],
) -> impl Iterator<Item = &'t [Token]> {
    let (mut is_keyword, mut cases) = (keyword_filter(), 0_usize);
    tokens.split(move |token| {
        is_keyword(*token) && {
            cases += usize::from(token.is_word(text, "CASE"));
            cases = cases.saturating_sub(token.is_word(text, "END").into());
            cases == 0 && token.is_any(text, words)
        }
    })
}

/// The parts between the commas that stand outside of parentheses.
pub(crate) fn comma_separated(tokens: &[Token]) -> impl Iterator<Item = &[Token]> {
    let mut parentheses = Parentheses::default();
    tokens.split(move |token| parentheses.advance_is_top_level(*token) && token.is_punct(b','))
}

/// The names that stand before a parenthesis: the functions that a text calls, and keywords such as IN.
pub(crate) fn called(tokens: &[Token]) -> impl Iterator<Item = Token> {
    tokens.array_windows().filter(|[name, next]| name.is_name() && next.is_punct(b'(')).map(|[name, _]| *name)
}

/// The text from the first token to the last one; `None` without tokens.
pub(crate) fn text_of<'t>(source: &'t str, tokens: &[Token]) -> Option<&'t str> {
    Some(tokens.first()?.span.to(tokens.last()?.span).of(source))
}
