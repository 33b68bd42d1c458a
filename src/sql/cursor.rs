//! The one way to read tokens: step by step, or by looking ahead.

use super::{Dialect, Parentheses, Span, Token, TokenKind, unquote};

/// A place in a statement's tokens. Methods that answer `Option` leave the place where it was, or anywhere, when they
/// answer `None`: the caller then goes back to where its clause began.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cursor<'a> {
    pub(crate) text: &'a str,
    pub(crate) dialect: Dialect,
    tokens: &'a [Token],
    at: usize,
}

impl<'a> Cursor<'a> {
    pub(crate) fn new(text: &'a str, dialect: Dialect, tokens: &'a [Token]) -> Self {
        Self { text, dialect, tokens, at: 0 }
    }

    /// The token `ahead` of the next one.
    pub(crate) fn peek(&self, ahead: usize) -> Option<Token> {
        self.tokens.get(self.at + ahead).copied()
    }

    /// The tokens that are not read yet.
    pub(crate) fn remaining_tokens(&self) -> &'a [Token] {
        self.tokens.get(self.at..).unwrap_or_default()
    }

    /// A cursor at the first of other tokens of the same text.
    pub(crate) fn over(self, tokens: &'a [Token]) -> Self {
        Self { tokens, at: 0, ..self }
    }

    /// A cursor over the tokens that begin in a span.
    pub(crate) fn within(self, span: Span) -> Self {
        let place = |offset: u32| self.tokens.partition_point(|token| token.span.start < offset);
        self.over(self.tokens.get(place(span.start)..place(span.end)).unwrap_or_default())
    }

    /// A cursor over the tokens after a byte.
    pub(crate) fn after(self, end: u32) -> Self {
        self.within(Span::new(end, u32::MAX))
    }

    /// Where the token `ahead` of the next one stands.
    pub(crate) fn span_at(&self, ahead: usize) -> Option<Span> {
        self.peek(ahead).map(|token| token.span)
    }

    /// Its text; empty where none stands.
    pub(crate) fn text_at(&self, ahead: usize) -> &'a str {
        self.peek(ahead).map_or("", |token| token.text(self.text))
    }

    /// How far ahead the tokens are that no parenthesis holds. The outermost parentheses count among them.
    pub(crate) fn top_level_positions(self) -> impl Iterator<Item = usize> + 'a {
        let (mut parentheses, mut was_outside) = (Parentheses::default(), true);
        self.remaining_tokens().iter().enumerate().filter_map(move |(ahead, token)| {
            let is_outside = parentheses.advance_is_top_level(*token);
            (std::mem::replace(&mut was_outside, is_outside) || is_outside).then_some(ahead)
        })
    }

    /// How far ahead the first of these keywords is that no parenthesis holds.
    pub(crate) fn find(self, words: &[&str]) -> Option<usize> {
        self.top_level_positions().find(|ahead| self.is_any_at(*ahead, words))
    }

    /// The same of a character.
    pub(crate) fn find_punct(self, byte: u8) -> Option<usize> {
        self.top_level_positions().find(|ahead| self.punct_at(*ahead, byte))
    }

    /// How far ahead these keywords first follow each other, in parentheses too.
    pub(crate) fn find_phrase(&self, words: &[&str]) -> Option<usize> {
        (0..self.remaining_tokens().len()).find(|ahead| Self { at: self.at + ahead, ..*self }.is_phrase(words))
    }

    /// The number of the next token, to come back to.
    pub(crate) const fn mark(&self) -> usize {
        self.at
    }

    pub(crate) fn reset(&mut self, mark: usize) {
        self.at = mark;
    }

    pub(crate) fn at_end(&self) -> bool {
        self.at >= self.tokens.len()
    }

    /// The tokens from a mark up to here.
    pub(crate) fn since(&self, mark: usize) -> &'a [Token] {
        &self.tokens[mark.min(self.at)..self.at]
    }

    /// From the token at `mark` to the last one that was read.
    pub(crate) fn span_from(&self, mark: usize) -> Span {
        match (self.tokens.get(mark), self.at.checked_sub(1).and_then(|last| self.tokens.get(last))) {
            (Some(first), Some(last)) if self.at > mark => Span::new(first.span.start, last.span.end),
            _ => Span::new(self.offset(), self.offset()),
        }
    }

    /// After the last token that was read.
    pub(crate) fn offset(&self) -> u32 {
        self.at.checked_sub(1).and_then(|last| self.tokens.get(last)).map_or(0, |token| token.span.end)
    }

    /// Reads any token.
    pub(crate) fn bump(&mut self) -> Option<Token> {
        let token = self.peek(0)?;
        self.at += 1;
        Some(token)
    }

    /// The word `ahead` of the next token; empty where none stands.
    pub(crate) fn word(&self, ahead: usize) -> &'a str {
        match self.peek(ahead) {
            Some(token) if token.kind == TokenKind::Word => token.text(self.text),
            _ => "",
        }
    }

    /// Whether the next token is this keyword.
    #[inline]
    pub(crate) fn is(&self, word: &str) -> bool {
        self.is_at(0, word)
    }

    /// The same of the token `ahead` of the next one.
    #[inline]
    pub(crate) fn is_at(&self, ahead: usize, word: &str) -> bool {
        self.peek(ahead).is_some_and(|token| token.is_word(self.text, word))
    }

    /// Whether the next token is one of these keywords.
    pub(crate) fn is_any(&self, words: &[&str]) -> bool {
        self.is_any_at(0, words)
    }

    /// The same of the token `ahead` of the next one.
    pub(crate) fn is_any_at(&self, ahead: usize, words: &[&str]) -> bool {
        self.peek(ahead).is_some_and(|token| words.iter().any(|word| token.is_word(self.text, word)))
    }

    /// Whether the next tokens are these keywords.
    #[inline]
    pub(crate) fn is_phrase(&self, words: &[&str]) -> bool {
        words.iter().enumerate().all(|(ahead, word)| self.is_at(ahead, word))
    }

    /// Reads a keyword if it is the next token.
    pub(crate) fn eat(&mut self, word: &str) -> bool {
        let found = self.is(word);
        self.at += usize::from(found);
        found
    }

    /// Reads one of these keywords.
    pub(crate) fn eat_any(&mut self, words: &[&str]) -> bool {
        let found = self.is_any(words);
        self.at += usize::from(found);
        found
    }

    /// Reads these keywords if all of them come next.
    pub(crate) fn eat_all(&mut self, words: &[&str]) -> bool {
        let found = self.is_phrase(words);
        if found {
            self.at += words.len();
        }
        found
    }

    /// A keyword that must come.
    pub(crate) fn expect(&mut self, word: &str) -> Option<()> {
        self.eat(word).then_some(())
    }

    /// Whether the next token is this character.
    pub(crate) fn is_punct(&self, byte: u8) -> bool {
        self.punct_at(0, byte)
    }

    /// Whether the token `ahead` of the next one is this character.
    pub(crate) fn punct_at(&self, ahead: usize, byte: u8) -> bool {
        self.peek(ahead).is_some_and(|token| token.kind == TokenKind::Punct(byte))
    }

    pub(crate) fn eat_punct(&mut self, byte: u8) -> bool {
        let found = self.is_punct(byte);
        self.at += usize::from(found);
        found
    }

    pub(crate) fn expect_punct(&mut self, byte: u8) -> Option<()> {
        self.eat_punct(byte).then_some(())
    }

    /// `=` or `:=`, where they may be left out.
    pub(crate) fn eat_equal(&mut self) -> bool {
        if self.is_punct(b':') && self.punct_at(1, b'=') {
            self.at += 1;
        }
        self.eat_punct(b'=')
    }

    /// What a token stands for.
    pub(crate) fn value(&self, token: Token) -> String {
        unquote(token.text(self.text), token.kind, self.dialect).into_owned()
    }

    /// `a, b, c`
    pub(crate) fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.eat_punct(b',') {
            items.push(item(self)?);
        }
        Some(items)
    }

    /// `(a, b, c)`
    pub(crate) fn list_in_parens<T>(&mut self, item: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        self.expect_punct(b'(')?;
        let items = self.list(item)?;
        self.expect_punct(b')')?;
        Some(items)
    }

    /// A string; neighbouring strings are one.
    pub(crate) fn string(&mut self) -> Option<String> {
        let mut value: Option<String> = None;
        while let Some(token) = self.peek(0).filter(|token| token.kind == TokenKind::String) {
            self.at += 1;
            value.get_or_insert_default().push_str(&self.value(token));
        }
        value
    }

    /// An unsigned whole number, also in hexadecimal.
    pub(crate) fn number(&mut self) -> Option<u64> {
        let token = self.peek(0).filter(|token| token.kind == TokenKind::Number)?;
        let text = token.text(self.text);
        let number = match text.strip_prefix("0x") {
            Some(digits) => u64::from_str_radix(digits, 16).ok(),
            None => text.parse().ok(),
        };
        self.at += usize::from(number.is_some());
        number
    }

    pub(crate) fn number32(&mut self) -> Option<u32> {
        u32::try_from(self.number()?).ok()
    }

    /// Reads from `(` to the `)` that closes it, and says what stands between. Does not recurse: parentheses may be
    /// nested as deeply as the text is long.
    pub(crate) fn skip_parens(&mut self) -> Option<Inside> {
        self.expect_punct(b'(')?;
        let first = self.at;
        let mut depth = 1_usize;
        while let Some(token) = self.bump() {
            match token.kind {
                TokenKind::Punct(b'(') => depth += 1,
                TokenKind::Punct(b')') => depth -= 1,
                _ => {}
            }
            if depth == 0 {
                let span = match (self.tokens.get(first), self.at.checked_sub(2).and_then(|at| self.tokens.get(at))) {
                    (Some(from), Some(to)) if self.at - 1 > first => Span::new(from.span.start, to.span.end),
                    _ => Span::new(token.span.start, token.span.start),
                };
                return Some(Inside { span, first, last: self.at - 1 });
            }
        }
        None
    }

    /// The tokens that [`Cursor::skip_parens`] skipped, without the parentheses.
    pub(crate) fn inside(&self, inside: &Inside) -> &'a [Token] {
        &self.tokens[inside.first..inside.last]
    }

    /// Reads on to a comma, or to a closing parenthesis that was opened before, or to the end.
    pub(crate) fn skip_clause(&mut self) {
        let mut depth = 0_usize;
        while let Some(token) = self.peek(0) {
            match token.kind {
                TokenKind::Punct(b'(') => depth += 1,
                TokenKind::Punct(b')') if depth == 0 => return,
                TokenKind::Punct(b')') => depth -= 1,
                TokenKind::Punct(b',') if depth == 0 => return,
                _ => {}
            }
            self.at += 1;
        }
    }

    /// Whether a clause ends here.
    pub(crate) fn at_clause_end(&self) -> bool {
        self.peek(0).is_none_or(|token| matches!(token.kind, TokenKind::Punct(b',' | b')')))
    }

    /// Reads everything that is left.
    pub(crate) fn skip_all(&mut self) {
        self.at = self.tokens.len();
    }

    /// Reads everything that is left, and says where it stands.
    pub(crate) fn rest(&mut self) -> Span {
        let mark = self.mark();
        self.skip_all();
        self.span_from(mark)
    }
}

/// What stands between two parentheses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Inside {
    pub(crate) span: Span,
    first: usize,
    last: usize,
}
