//! Recognises an incomplete dump by its content. The exit code proves nothing if a script hides the failure in a pipe.

use std::io::{self, Write};

use flate2::write::MultiGzDecoder;
use memchr::memmem::Finder;

const GZIP: &[u8] = b"\x1f\x8b";
const ZSTD: &[u8] = b"\x28\xb5\x2f\xfd";
/// Archives end with zeros. So does each of their parts, which is why that end proves nothing.
const ARCHIVE_END: &[u8] = &[0; 5];
const PG_ARCHIVE: &[u8] = b"PGDMP\x01";
/// The mark of a tar file, and its position.
const TAR: (&[u8], usize) = (b"ustar", 257);
/// The number of bytes that are kept of each end.
const EDGE: usize = 1024;
/// The header of a known program is within these first bytes.
const HEAD_BYTES: usize = 256;

/// The program, the line that begins each of its dumps, and the line that ends one.
const FORMATS: [(&str, &str, &str); 4] = [
    ("pg_dump", "\n-- PostgreSQL database dump\n", "\n-- PostgreSQL database dump complete\n"),
    ("pg_dumpall", "\n-- PostgreSQL database cluster dump\n", "\n-- PostgreSQL database cluster dump complete\n"),
    ("mysqldump", "\n-- MySQL dump ", "\n-- Dump completed"),
    ("mariadb-dump", "\n-- MariaDB dump ", "\n-- Dump completed"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Completeness {
    Proven,
    Unknown,
}

/// Receives a dump in pieces.
pub(super) enum Inspector {
    /// The first bytes, until they show the compression.
    Undecided(Vec<u8>),
    Plain(Marks),
    Gzip(MultiGzDecoder<Marks>),
    Zstd(zstd::stream::write::Decoder<'static, Marks>),
    /// The decoder has failed. The dump can be a variant that it lacks, so this proves nothing.
    Opaque,
}

impl Inspector {
    pub(super) const fn new() -> Self {
        Self::Undecided(Vec::new())
    }

    pub(super) fn add(&mut self, bytes: &[u8]) {
        let written = match self {
            Self::Undecided(first) => {
                first.extend_from_slice(bytes);
                if first.len() >= ZSTD.len() {
                    let first = std::mem::take(first);
                    *self = Self::for_start(&first);
                    self.add(&first);
                }
                Ok(())
            }
            Self::Plain(marks) => marks.write_all(bytes),
            Self::Gzip(decoder) => decoder.write_all(bytes),
            Self::Zstd(decoder) => decoder.write_all(bytes),
            Self::Opaque => Ok(()),
        };
        if written.is_err() {
            *self = Self::Opaque;
        }
    }

    fn for_start(first: &[u8]) -> Self {
        if first.starts_with(GZIP) {
            Self::Gzip(MultiGzDecoder::new(Marks::new()))
        } else if first.starts_with(ZSTD) {
            zstd::stream::write::Decoder::new(Marks::new()).map_or(Self::Opaque, Self::Zstd)
        } else {
            Self::Plain(Marks::new())
        }
    }

    /// The error says what is missing.
    pub(super) fn finish(self) -> Result<Completeness, String> {
        match self {
            Self::Undecided(_) | Self::Opaque => Ok(Completeness::Unknown),
            Self::Plain(marks) => marks.judge(),
            Self::Gzip(decoder) => decoder.finish().map_err(|_| "its compressed data breaks off".to_owned())?.judge(),
            Self::Zstd(mut decoder) => decoder.flush().map_or(Ok(Completeness::Unknown), |()| decoder.into_inner().judge()),
        }
    }
}

/// Counts the first and last lines of the known formats.
pub(super) struct Marks {
    bytes: usize,
    /// The end of the earlier pieces. It starts with a line break, because a header can be the first line.
    window: Vec<u8>,
    /// The positions in [`FORMATS`] of the headers that the dump begins with, and their dumps without an end.
    open: Vec<(usize, isize)>,
    first: Vec<u8>,
}

impl Marks {
    fn new() -> Self {
        Self { bytes: 0, window: vec![b'\n'], open: Vec::new(), first: Vec::new() }
    }

    fn judge(&self) -> Result<Completeness, String> {
        match self.open.iter().find(|(_, open)| *open > 0) {
            _ if self.bytes == 0 => Err("its compressed data is empty".to_owned()),
            _ if self.has_messages() => {
                Err("it contains messages of its program, so it cannot be loaded; remove `2>&1`".to_owned())
            }
            Some((format, _)) => Err(format!("it lacks the last line of {}", FORMATS[*format].0)),
            None if self.open.is_empty() => self.damage().map_or(Ok(Completeness::Unknown), |cause| Err(cause.to_owned())),
            None => Ok(Completeness::Proven),
        }
    }

    /// Only the first and the last line count, because a row can have any text.
    fn has_messages(&self) -> bool {
        let last_line = self.window.trim_ascii_end().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
        let is_message =
            |line: &[u8], program: &str| line.strip_prefix(program.as_bytes()).is_some_and(|rest| rest.starts_with(b": "));
        FORMATS.iter().any(|(program, ..)| is_message(&self.first, program) || is_message(last_line, program))
    }

    fn damage(&self) -> Option<&'static str> {
        let is_tar = self.first.get(TAR.1..).is_some_and(|rest| rest.starts_with(TAR.0));
        // Readers ignore what a script prints after an archive.
        let text = self.window.iter().rev().take_while(|byte| **byte >= b' ' || byte.is_ascii_whitespace()).count();
        if is_tar || self.first.starts_with(PG_ARCHIVE) {
            let is_whole = self.window[..self.window.len() - text].ends_with(ARCHIVE_END);
            return (!is_whole).then_some("its archive breaks off");
        }
        Finder::new(PG_ARCHIVE).find(&self.first).map(|_| "other output precedes the archive of pg_dump")
    }
}

impl Write for Marks {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // The head gets its own piece, so that a header further down selects no format.
        let head_left = HEAD_BYTES.saturating_sub(self.bytes);
        let bytes = if head_left > 0 { &bytes[..bytes.len().min(head_left)] } else { bytes };
        self.bytes = self.bytes.saturating_add(bytes.len());
        self.first.extend(bytes.iter().take(EDGE - self.first.len()));
        let known = self.window.len();
        self.window.extend_from_slice(bytes);
        let count = |mark: &str| {
            let new = &self.window[known.saturating_sub(mark.len() - 1)..];
            isize::try_from(Finder::new(mark).find_iter(new).count()).unwrap_or(isize::MAX)
        };
        for (format, (_, first, last)) in FORMATS.iter().enumerate() {
            match self.open.iter_mut().find(|(known, _)| *known == format) {
                Some((_, open)) => *open += count(first) - count(last),
                None if head_left > 0 && count(first) > 0 => self.open.push((format, count(first) - count(last))),
                None => {}
            }
        }
        self.window.drain(..self.window.len().saturating_sub(EDGE));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Completeness::{Proven, Unknown};
    use super::*;

    fn gzip(text: &[u8]) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(text).unwrap();
        encoder.finish().unwrap()
    }

    fn judge(dump: &[u8], piece: usize) -> Option<Completeness> {
        let mut inspector = Inspector::new();
        dump.chunks(piece).for_each(|bytes| inspector.add(bytes));
        inspector.finish().ok()
    }

    #[test]
    fn a_dump_needs_its_last_line_in_each_compression() {
        let rows = "row\n".repeat(500);
        let (cut, mysql) = (format!("--\n-- PostgreSQL database dump\n--\n{rows}"), format!("-- MySQL dump 10.13\n{rows}"));
        let whole = format!("{cut}--\n-- PostgreSQL database dump complete\n--\n");
        for (text, expected) in [
            (whole.clone(), Some(Proven)),
            (format!("{mysql}-- Dump completed on 2026-01-01\n"), Some(Proven)),
            (format!("{rows}{cut}"), Some(Unknown)),
            (format!("{cut}{whole}"), None),
            (format!("PGDMP\x01{rows}\0\0\0\0\0"), Some(Unknown)),
            (format!("PGDMP\x01{rows}\0\0\0\0\0Backup finished\n"), Some(Unknown)),
            (format!("PGDMP\x01{rows}"), None),
            (format!("Starting\nPGDMP\x01{rows}\0\0\0\0\0"), None),
            (format!("pg_dump: reading{rows}PGDMP\x01\0\0\0\0\0"), None),
            (format!("{:257}ustar{rows}{}", "", "\0".repeat(1024)), Some(Unknown)),
            (format!("{:257}ustar{rows}", ""), None),
            (format!("pg_dump: last built-in OID is 16383\n{whole}"), None),
            (format!("{whole}pg_dump: error: database \"other\" does not exist\n"), None),
            (format!("mysqldump: [Warning] insecure\n{mysql}-- Dump completed\n"), None),
            (cut, None),
            (mysql, None),
        ] {
            for dump in [text.clone().into_bytes(), gzip(text.as_bytes()), zstd::encode_all(text.as_bytes(), 1).unwrap()] {
                assert_eq!([1, 7, 1 << 16].map(|piece| judge(&dump, piece)), [expected; 3], "{text:.60}");
            }
        }
    }

    #[test]
    fn compressed_data_is_neither_empty_nor_cut() {
        let other = gzip(b"any format");
        assert_eq!((judge(&other, 4), judge(&other[..other.len() - 3], 4)), (Some(Unknown), None));
        assert_eq!((judge(&gzip(b""), 4), judge(&zstd::encode_all(&b""[..], 1).unwrap(), 4)), (None, None));
        assert_eq!(judge(&[gzip(b""), other].concat(), 4), Some(Unknown));
    }
}
