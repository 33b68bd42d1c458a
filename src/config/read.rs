//! Files that are read whole.

use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result};
use std::path::Path;

/// No configuration, migration or dump of definitions is larger. A link may lead to a device that never ends.
const LARGEST: u64 = 256 << 20;

/// All bytes of a file.
///
/// # Errors
/// When it cannot be read, or is larger than 256 MB.
pub(crate) fn read_file(path: &Path) -> Result<Vec<u8>> {
    read_all(File::open(path)?)
}

/// All bytes that there are.
///
/// # Errors
/// As [`read_file`].
pub(crate) fn read_all(source: impl Read) -> Result<Vec<u8>> {
    read_up_to(source, LARGEST)
}

fn read_up_to(source: impl Read, largest: u64) -> Result<Vec<u8>> {
    // Most files fit, and take one read.
    let mut bytes = Vec::with_capacity(8 << 10);
    if source.take(largest + 1).read_to_end(&mut bytes)? as u64 > largest {
        return Err(Error::new(ErrorKind::FileTooLarge, format!("it holds more than {} MB", largest >> 20)));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_never_ends_is_refused() {
        assert_eq!(read_up_to(std::io::repeat(0), 1 << 20).unwrap_err().kind(), ErrorKind::FileTooLarge);
        assert_eq!(read_up_to(&b"abc"[..], 3).unwrap(), b"abc");
    }
}
