//! Lists of tokens: their text, and what stands outside of parentheses.

use super::{Token, TokenKind};

/// Counts the parentheses that are open while tokens are read in order.
#[derive(Default)]
pub(crate) struct Parentheses(usize);

impl Parentheses {
    /// Reads the next token, and says whether none is open after it.
    pub(crate) fn outside(&mut self, token: Token) -> bool {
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
    tokens.iter().position(|token| parentheses.outside(*token) && wanted(*token))
}

/// The parts between the commas that stand outside of parentheses.
pub(crate) fn comma_separated(tokens: &[Token]) -> impl Iterator<Item = &[Token]> {
    let mut parentheses = Parentheses::default();
    tokens.split(move |token| parentheses.outside(*token) && token.is_punct(b','))
}

/// The text from the first token to the last one; `None` without tokens.
pub(crate) fn text_of<'t>(source: &'t str, tokens: &[Token]) -> Option<&'t str> {
    Some(tokens.first()?.span.to(tokens.last()?.span).of(source))
}
