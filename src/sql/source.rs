//! Bytes of a file to text.

use std::borrow::Cow;

/// A file's text.
///
/// Every byte that is not part of a character stands in [`Source::text`] as one U+FFFD, so that columns stay right. A
/// statement that holds such a byte cannot be sent as text: its author must say in which character set it was written.
#[derive(Clone, Debug)]
pub struct Source<'a> {
    text: Cow<'a, str>,
    /// Where in `text` a byte stood that is no character; ascending.
    invalid: Vec<usize>,
}

impl<'a> Source<'a> {
    /// Reads bytes; copies them only when they are not UTF-8.
    pub fn new(bytes: &'a [u8]) -> Self {
        if let Ok(text) = std::str::from_utf8(bytes) {
            return Self { text: Cow::Borrowed(text), invalid: Vec::new() };
        }
        let mut text = String::with_capacity(bytes.len() + 64);
        let mut invalid = Vec::new();
        for chunk in bytes.utf8_chunks() {
            text.push_str(chunk.valid());
            for _ in chunk.invalid() {
                invalid.push(text.len());
                text.push(char::REPLACEMENT_CHARACTER);
            }
        }
        Self { text: Cow::Owned(text), invalid }
    }

    /// The text. Offsets of [`super::split()`] count in it.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Where in the text a byte stood that is no character; ascending.
    pub fn invalid(&self) -> &[usize] {
        &self.invalid
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_are_no_text_keep_their_columns() {
        for (bytes, text, invalid) in [
            (&b"SELECT 1"[..], "SELECT 1", &[][..]),
            ("\u{fffd}x".as_bytes(), "\u{fffd}x", &[]),
            (b"-- gr\xfc\xdfe", "-- gr\u{fffd}\u{fffd}e", &[5, 8]),
        ] {
            let source = Source::new(bytes);
            assert_eq!((source.text(), source.invalid()), (text, invalid));
        }
    }
}
