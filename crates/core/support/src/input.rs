//! Reads the files that users name. A wrong path can lead to a huge or endless one, so each read has a limit.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// Limit in bytes for settings, passwords, keys and certificates.
pub const MAX_SETTINGS: usize = 4 << 20;

/// Reads all bytes. Fails with [`ErrorKind::FileTooLarge`] at the first byte beyond the limit.
pub fn read_at_most(from: impl Read, limit: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(limit as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > limit {
        return Err(io::Error::new(ErrorKind::FileTooLarge, format!("it has more than {limit} bytes, which is the limit")));
    }
    Ok(bytes)
}

/// Reads a file of at most [`MAX_SETTINGS`].
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    read_at_most(File::open(path)?, MAX_SETTINGS)
}

/// Like [`read`], for UTF-8.
pub fn read_to_string(path: &Path) -> io::Result<String> {
    io::read_to_string(read(path)?.as_slice())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endless_input_stops_at_the_limit() {
        assert_eq!(read_at_most(&b"abc"[..], 3).unwrap(), b"abc");
        assert_eq!(read_at_most(io::repeat(0), 3).unwrap_err().kind(), ErrorKind::FileTooLarge);
    }
}
