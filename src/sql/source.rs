//! Bytes of a file to text.

use std::borrow::Cow;
use std::ops::Range;

/// A file's text: UTF-8 as it is, UTF-16 by its byte order mark (what PowerShell writes).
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
        if let Some(text) = utf16(bytes) {
            return Self { text: Cow::Owned(text), invalid: Vec::new() };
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

    /// The text. Offsets of [`super::split`] count in it.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether the text is the file's own bytes, so that it can be written back.
    pub fn is_exact(&self) -> bool {
        matches!(self.text, Cow::Borrowed(_))
    }

    /// Where the first byte in this range of the text stands that is no character.
    pub(crate) fn first_invalid(&self, range: Range<usize>) -> Option<usize> {
        let from = self.invalid.partition_point(|at| *at < range.start);
        self.invalid.get(from).copied().filter(|at| *at < range.end)
    }
}

fn utf16(bytes: &[u8]) -> Option<String> {
    let read = match bytes.get(..2)? {
        [0xff, 0xfe] => u16::from_le_bytes,
        [0xfe, 0xff] => u16::from_be_bytes,
        _ => return None,
    };
    let units: Vec<u16> = bytes[2..].chunks_exact(2).map(|pair| read([pair[0], pair[1]])).collect();
    String::from_utf16(&units).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_is_read() {
        for (bytes, text, exact, invalid) in [
            (&b"SELECT 1"[..], "SELECT 1", true, None),
            ("\u{fffd}x".as_bytes(), "\u{fffd}x", true, None),
            (b"ok; \xe4; ok", "ok; \u{fffd}; ok", false, Some(4)),
            (b"-- gr\xfc\xdfe", "-- gr\u{fffd}\u{fffd}e", false, Some(5)),
            (b"\xff\xfeS\0E\0", "SE", false, None),
            (b"\xfe\xff\0S\0E", "SE", false, None),
        ] {
            let source = Source::new(bytes);
            let first = source.first_invalid(0..source.text().len());
            assert_eq!((source.text(), source.is_exact(), first), (text, exact, invalid));
        }
        assert_eq!(Source::new(b"ok; \xe4; ok").first_invalid(0..3), None);
    }
}
