//! Looking through tokens for words and commas that are not within parentheses.

use crate::sql::{Token, TokenKind, find_outside};

/// Follows parentheses, and CASE .. END, which holds words of its own.
#[derive(Default)]
struct Depth(usize);

impl Depth {
    /// Reads a token, and says whether it stands outside of all of them.
    fn outside(&mut self, token: Token, text: &str) -> bool {
        match token.kind {
            TokenKind::Punct(b'(') => self.0 += 1,
            TokenKind::Punct(b')') => self.0 = self.0.saturating_sub(1),
            TokenKind::Word if token.is_word(text, "END") => self.0 = self.0.saturating_sub(1),
            _ => {}
        }
        let outside = self.0 == 0;
        if token.is_word(text, "CASE") {
            self.0 += 1;
        }
        outside
    }
}

/// Where the first of these words stands outside of parentheses; the number of tokens where none does.
pub(super) fn find_word(tokens: &[Token], text: &str, words: &[&str]) -> usize {
    let mut depth = Depth::default();
    tokens.iter().position(|token| depth.outside(*token, text) && token.is_any(text, words)).unwrap_or(tokens.len())
}

/// The parts between the commas that stand outside of parentheses.
pub(super) fn by_commas<'t>(tokens: &'t [Token], text: &'t str) -> impl Iterator<Item = &'t [Token]> {
    let mut depth = Depth::default();
    tokens.split(move |token| depth.outside(*token, text) && token.is_punct(b','))
}

/// The parts between such words.
pub(super) fn by_words<'t>(
    tokens: &'t [Token],
    text: &'t str,
    words: &'t [&'t str],
) -> impl Iterator<Item = &'t [Token]> {
    let mut depth = Depth::default();
    tokens.split(move |token| depth.outside(*token, text) && token.is_any(text, words))
}

/// Where the parenthesis that the tokens begin with is closed; their number where it is not.
pub(super) fn closing(tokens: &[Token]) -> usize {
    find_outside(tokens, |_| true).unwrap_or(tokens.len())
}
