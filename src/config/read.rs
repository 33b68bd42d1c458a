//! Files as people save them: packed with gzip, in UTF-16, with a byte order mark. Every reader gets UTF-8.

use std::fs::File;
use std::io::{BufRead, BufReader, Cursor, Error, ErrorKind, Read, Result};
use std::path::Path;

use flate2::bufread::MultiGzDecoder;

/// No migration, dump or saved plan is larger, once it is unpacked. A link may lead to a device that never ends.
const MAX_FILE_BYTES: u64 = 256 << 20;
/// The same of a file with settings or a password.
const MAX_SETTINGS_BYTES: u64 = 4 << 20;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// How files begin that are not read, and what they are.
const UNSUPPORTED_SIGNATURES: &[(&[u8], &str)] = &[
    (b"\x1f\x8b", "packed with gzip twice. Unpack it first"),
    (b"PK\x03\x04", "a zip archive or a word processor's document. Save its text as a plain file"),
    (b"\xfd7zXZ\0", "packed with xz. Unpack it first, or use gzip"),
    (b"\x28\xb5\x2f\xfd", "packed with zstd. Unpack it first, or use gzip"),
    (b"BZh91AY&", "packed with bzip2. Unpack it first, or use gzip"),
    (b"7z\xbc\xaf", "a 7z archive. Unpack it first"),
    (b"{\\rtf", "a word processor's document (RTF). Save it as plain text"),
    (b"\xfebin", "a binary log. Print it with mariadb-binlog first"),
    (b"\xff\xfe\0\0", "in UTF-32. Save it as UTF-8"),
    (b"\0\0\xfe\xff", "in UTF-32. Save it as UTF-8"),
];

/// The text of a file, as bytes: those of another encoding stay as they are.
///
/// # Errors
/// When it cannot be read, is of a kind that holds no text, or is larger than 256 MB.
pub(crate) fn read_file(path: &Path) -> Result<Vec<u8>> {
    read_saved(Some(path)).map(|(bytes, _)| without_byte_order_mark(bytes))
}

/// The same of a stream.
///
/// # Errors
/// As [`read_file`].
pub(crate) fn read_all(source: impl Read) -> Result<Vec<u8>> {
    read_up_to(source, 0, MAX_FILE_BYTES).map(|(bytes, _)| without_byte_order_mark(bytes))
}

/// The same of a file or of standard input, with its byte order mark; and whether these are the very bytes that were saved.
///
/// # Errors
/// As [`read_file`].
pub(crate) fn read_saved(path: Option<&Path>) -> Result<(Vec<u8>, bool)> {
    match path {
        Some(path) => read_path(path, MAX_FILE_BYTES),
        None => read_up_to(std::io::stdin().lock(), 0, MAX_FILE_BYTES),
    }
}

/// The lines of a file with settings, as bytes.
///
/// # Errors
/// As [`read_file`], from 4 MB on.
pub(crate) fn read_settings(path: &Path) -> Result<Vec<u8>> {
    read_path(path, MAX_SETTINGS_BYTES).map(|(bytes, _)| with_line_feeds(without_byte_order_mark(bytes)))
}

/// Where CR alone ends the lines of a file, LF takes its place.
pub(crate) fn with_line_feeds(mut bytes: Vec<u8>) -> Vec<u8> {
    if !bytes.trim_ascii_end().contains(&b'\n') && !bytes.ends_with(b"\r\n") {
        bytes.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
    }
    bytes
}

fn without_byte_order_mark(mut bytes: Vec<u8>) -> Vec<u8> {
    if bytes.starts_with(BYTE_ORDER_MARK) {
        bytes.drain(..BYTE_ORDER_MARK.len());
    }
    bytes
}

fn read_path(path: &Path, largest: u64) -> Result<(Vec<u8>, bool)> {
    let file = File::open(path)?;
    let size = file.metadata()?.len();
    read_up_to(file, size, largest)
}

/// `size` is that of the file, or 0 where it is not known.
fn read_up_to(source: impl Read, size: u64, largest: u64) -> Result<(Vec<u8>, bool)> {
    let too_large = || Error::new(ErrorKind::FileTooLarge, format!("it holds more than {} MB", largest >> 20));
    if size > largest {
        return Err(too_large());
    }
    let (text, is_exact) = decoded(source)?;
    let mut bytes = Vec::with_capacity(usize::try_from(size).unwrap_or_default() + 1);
    if text.take(largest + 1).read_to_end(&mut bytes)? as u64 > largest {
        return Err(too_large());
    }
    Ok((bytes, is_exact))
}

/// The text of a stream of any length, and whether it is the stream's own bytes.
///
/// # Errors
/// When its beginning cannot be read, or shows a kind of file that holds no text.
pub(crate) fn decoded<'a>(source: impl Read + 'a) -> Result<(Box<dyn BufRead + 'a>, bool)> {
    let (mut head, mut source) = peek(Box::new(BufReader::new(source)))?;
    let is_packed = head.starts_with(b"\x1f\x8b");
    if is_packed {
        (head, source) = peek(Box::new(BufReader::new(Unpacked(MultiGzDecoder::new(source)))))?;
    }
    let refuse = |kind: &str| Err(Error::new(ErrorKind::InvalidData, format!("it is {kind}")));
    if let Some((_, kind)) = UNSUPPORTED_SIGNATURES.iter().find(|(start, _)| head.starts_with(start)) {
        return refuse(kind);
    }
    if head.get(TAR_MAGIC_OFFSET..).is_some_and(|rest| rest.starts_with(b"ustar")) && head.contains(&0) {
        return refuse("a tar archive. Unpack it first");
    }
    // Without a mark UTF-16 shows by its zeros: every file that is read here begins with ASCII.
    let unit = match head[..] {
        [1..=127, 0, 0, 0, ..] | [0, 0, 0, 1..=127, ..] => return refuse("in UTF-32. Save it as UTF-8"),
        [0xff, 0xfe, ..] | [1..=127, 0, 1..=127, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..=127, 0, 1..=127, ..] => u16::from_be_bytes,
        _ => return Ok((source, !is_packed)),
    };
    Ok((Box::new(BufReader::new(Utf16 { source, unit, raw: Vec::new(), text: Cursor::default() })), false))
}

/// Where a tar archive names its format.
const TAR_MAGIC_OFFSET: usize = 257;

/// The first bytes of a stream, and the whole stream.
fn peek<'a>(mut source: Box<dyn BufRead + 'a>) -> Result<(Vec<u8>, Box<dyn BufRead + 'a>)> {
    let mut head = Vec::with_capacity(TAR_MAGIC_OFFSET + 8);
    source.by_ref().take(TAR_MAGIC_OFFSET as u64 + 8).read_to_end(&mut head)?;
    Ok((head.clone(), Box::new(Cursor::new(head).chain(source))))
}

/// Names gzip in the errors of its decoder.
struct Unpacked<R>(R);

impl<R: Read> Read for Unpacked<R> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        self.0
            .read(buffer)
            .map_err(|error| Error::new(error.kind(), format!("its gzip data is cut off or damaged ({error})")))
    }
}

/// UTF-16 as UTF-8.
struct Utf16<R> {
    source: R,
    unit: fn([u8; 2]) -> u16,
    /// What was read, and is no whole character yet.
    raw: Vec<u8>,
    /// What was decoded, and not handed on yet.
    text: Cursor<Vec<u8>>,
}

impl<R: Read> Read for Utf16<R> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        let damaged =
            || Error::new(ErrorKind::InvalidData, "it begins in UTF-16, and is cut off or goes on in another encoding");
        while self.text.fill_buf()?.is_empty() {
            if self.source.by_ref().take(1 << 16).read_to_end(&mut self.raw)? == 0 {
                return if self.raw.is_empty() { Ok(0) } else { Err(damaged()) };
            }
            let mut units: Vec<u16> = self.raw.as_chunks().0.iter().copied().map(self.unit).collect();
            // The second half of a pair comes with the next block.
            units.pop_if(|last| (0xd800..0xdc00).contains(last));
            self.raw.drain(..2 * units.len());
            self.text = Cursor::new(String::from_utf16(&units).map_err(|_| damaged())?.into_bytes());
        }
        self.text.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_never_ends_is_refused() {
        assert_eq!(read_up_to(std::io::repeat(0), 0, 1 << 20).unwrap_err().kind(), ErrorKind::FileTooLarge);
        assert_eq!(read_up_to(&b"abc"[..], 3, 3).unwrap(), (b"abc".to_vec(), true));
    }

    #[test]
    fn a_character_may_lie_in_two_blocks() {
        let text = format!("--a{}", "😀".repeat(20_000));
        let saved: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        assert_eq!(read_all(&saved[..]).unwrap(), text.as_bytes());
        assert!(read_all(&saved[..saved.len() - 2]).unwrap_err().to_string().contains("UTF-16"));
    }
}
