//! Lets the log of an instance continue its live output, but only if the log begins with exactly the bytes that were printed.

use crc32fast::Hasher;
use ring_api::model::LogStream;

/// The printed bytes of both streams.
#[derive(Default)]
pub(super) struct Passed([Stream; 2]);

#[derive(Default)]
struct Stream {
    printed: Digest,
    /// The part of the log that has been left out so far.
    skipped: Digest,
}

#[derive(Default)]
struct Digest {
    length: u64,
    checksum: Hasher,
}

impl Digest {
    fn add(&mut self, bytes: &[u8]) {
        self.length += bytes.len() as u64;
        self.checksum.update(bytes);
    }
}

impl Stream {
    fn is_found(&self) -> bool {
        let value = |digest: &Digest| (digest.length, digest.checksum.clone().finalize());
        value(&self.printed) == value(&self.skipped)
    }
}

impl Passed {
    pub(super) fn add(&mut self, stream: LogStream, bytes: &[u8]) {
        self.0[usize::from(stream == LogStream::Stderr)].printed.add(bytes);
    }

    pub(super) fn length(&self) -> u64 {
        self.0.iter().map(|stream| stream.printed.length).sum()
    }

    /// Returns the new part of these bytes of the log, which then counts as printed. None if the log differs from what was printed.
    pub(super) fn skip<'a>(&mut self, stream: LogStream, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let stream = &mut self.0[usize::from(stream == LogStream::Stderr)];
        let left = stream.printed.length - stream.skipped.length;
        let (old, new) = bytes.split_at(left.min(bytes.len() as u64) as usize);
        stream.skipped.add(old);
        if !new.is_empty() && !stream.is_found() {
            return None;
        }
        stream.printed.add(new);
        stream.skipped.add(new);
        Some(new)
    }

    /// Prepares the comparison with the log from its beginning.
    pub(super) fn rewind(&mut self) {
        for stream in &mut self.0 {
            stream.skipped = Digest::default();
        }
    }

    /// Whether the log has had all that was printed.
    pub(super) fn is_found(&self) -> bool {
        self.0.iter().all(Stream::is_found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(printed: &str) -> Passed {
        let mut passed = Passed::default();
        passed.add(LogStream::Stdout, printed.as_bytes());
        passed
    }

    #[test]
    fn only_a_log_with_the_same_beginning_continues_the_output() {
        let mut passed = after("one\ntw");
        assert_eq!(passed.skip(LogStream::Stdout, b"one\n"), Some(&b""[..]));
        assert!(!passed.is_found());
        assert_eq!(passed.skip(LogStream::Stderr, b"note\n"), Some(&b"note\n"[..]));
        assert_eq!(passed.skip(LogStream::Stdout, b"two\n"), Some(&b"o\n"[..]));
        assert!(passed.is_found());
        assert_eq!(after("one\n").skip(LogStream::Stdout, b"two\nthree\n"), None);
    }
}
