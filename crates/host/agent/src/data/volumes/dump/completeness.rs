//! Recognises an incomplete dump by its content. The exit code proves nothing if a script hides the failure in a pipe.

use std::io::{self, BufRead, BufReader, Read, Write};

use flate2::bufread::MultiGzDecoder;
use memchr::memmem::Finder;

use super::archives::{self, PG_ARCHIVE, TAR_BLOCK};

const GZIP: &[u8] = b"\x1f\x8b";
const ZSTD: &[u8] = b"\x28\xb5\x2f\xfd";
const BUFFER_BYTES: usize = 64 << 10;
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

/// The error says what is missing.
pub(super) fn inspect(mut dump: impl BufRead) -> Result<Completeness, String> {
    let first = head(&mut dump, ZSTD.len());
    let dump = first.as_slice().chain(dump);
    if first.starts_with(GZIP) {
        inspect_content(MultiGzDecoder::new(dump))
    } else if first.starts_with(ZSTD) {
        zstd::Decoder::with_buffer(dump).map_or(Ok(Completeness::Unknown), inspect_content)
    } else {
        inspect_content(dump)
    }
}

fn head(data: impl Read, length: usize) -> Vec<u8> {
    let mut first = Vec::new();
    // The next read has the same error.
    let _ = data.take(length as u64).read_to_end(&mut first);
    first
}

fn inspect_content(source: impl Read) -> Result<Completeness, String> {
    let mut content = BufReader::with_capacity(BUFFER_BYTES, Observed { source, marks: Marks::new(), end: None });
    let archive = archives::read_to_end(&head(&mut content, TAR_BLOCK), &mut content);
    let is_cut = matches!(archive, Some(Err(_))) && content.get_ref().end.is_some();
    let _ = io::copy(&mut content, &mut io::sink());
    let Observed { marks, end, .. } = content.into_inner();
    match (end, archive) {
        (Some(Err(io::ErrorKind::UnexpectedEof)), _) => Err("its compressed data breaks off".to_owned()),
        // The dump can be a variant that the decoder lacks.
        (Some(Err(_)), _) => Ok(Completeness::Unknown),
        _ if is_cut => Err("its archive breaks off".to_owned()),
        (_, None) => marks.judge(),
        (_, Some(read)) => marks.check_messages().map(|()| read.map_or(Completeness::Unknown, |()| Completeness::Proven)),
    }
}

/// Passes all that is read to the marks, and remembers how the source has ended.
struct Observed<R> {
    source: R,
    marks: Marks,
    end: Option<Result<(), io::ErrorKind>>,
}

impl<R: Read> Read for Observed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.end.is_some() {
            return Ok(0);
        }
        let length = self.source.read(buffer).inspect_err(|error| self.end = Some(Err(error.kind())))?;
        self.end = (length == 0).then_some(Ok(()));
        self.marks.write_all(&buffer[..length]).map(|()| length)
    }
}

/// Counts the first and last lines of the known formats.
struct Marks {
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
        self.check_messages()?;
        match self.open.iter().find(|(_, open)| *open > 0) {
            _ if self.bytes == 0 => Err("its compressed data is empty".to_owned()),
            Some((format, _)) => Err(format!("it lacks the last line of {}", FORMATS[*format].0)),
            None if !self.open.is_empty() => Ok(Completeness::Proven),
            None if Finder::new(PG_ARCHIVE).find(&self.first).is_some() => {
                Err("other output precedes the archive of pg_dump".to_owned())
            }
            None => Ok(Completeness::Unknown),
        }
    }

    /// Only the first and the last line count, because a row can have any text.
    fn check_messages(&self) -> Result<(), String> {
        let last_line = self.window.trim_ascii_end().rsplit(|byte| *byte == b'\n' || *byte == 0).next().unwrap_or_default();
        let is_message =
            |line: &[u8], program: &str| line.strip_prefix(program.as_bytes()).is_some_and(|rest| rest.starts_with(b": "));
        if FORMATS.iter().any(|(program, ..)| is_message(&self.first, program) || is_message(last_line, program)) {
            return Err("it contains messages of its program, so it cannot be loaded; remove `2>&1`".to_owned());
        }
        Ok(())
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
        let empty: Box<dyn Read> = Box::new(io::empty());
        let pieces = dump.rchunks(piece).fold(empty, |later, bytes| Box::new(bytes.chain(later)));
        inspect(BufReader::new(pieces)).ok()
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
            (format!("Starting\nPGDMP\x01{rows}\0\0\0\0\0"), None),
            (format!("pg_dump: reading{rows}PGDMP\x01\0\0\0\0\0"), None),
            (format!("pg_dump: last built-in OID is 16383\n{whole}"), None),
            (format!("{whole}pg_dump: error: database \"other\" does not exist\n"), None),
            (format!("mysqldump: [Warning] insecure\n{mysql}-- Dump completed\n"), None),
            (cut, None),
            (mysql, None),
        ] {
            for dump in [text.clone().into_bytes(), gzip(text.as_bytes()), zstd::encode_all(text.as_bytes(), 1).unwrap()] {
                assert_eq!([3, 7, 1 << 16].map(|piece| judge(&dump, piece)), [expected; 3], "{text:.60}");
            }
        }
    }

    /// An archive of PostgreSQL 17 with a schema, a table and a large object.
    fn pg_archive() -> Vec<u8> {
        let number = |value: i32| [&[u8::from(value < 0)][..], &value.unsigned_abs().to_le_bytes()].concat();
        let (text, end) = ([number(4), b"text".to_vec()].concat(), number(0));
        let entry = |state: u8| {
            let fields = [number(1).repeat(2), text.repeat(4), number(2), text.repeat(6), number(0), text.repeat(3), number(-1)];
            [fields.concat(), vec![state; 9]].concat()
        };
        let header = [b"PGDMP\x01\x10\x00\x04\x08\x01\x00".to_vec(), number(1).repeat(7), text.repeat(3)].concat();
        let table = [vec![1], number(2), text.repeat(2), end.clone()].concat();
        let object = [vec![3], number(3), number(77), text.clone(), end.repeat(2)].concat();
        [header, number(3), entry(3), entry(1), entry(1), table, object].concat()
    }

    #[test]
    fn an_archive_fails_wherever_it_is_cut() {
        let mut files = tar::Builder::new(Vec::new());
        for name in ["one", &"long".repeat(40)] {
            let mut header = tar::Header::new_gnu();
            header.set_size(1500);
            files.append_data(&mut header, name, &[0; 1500][..]).unwrap();
        }
        for (archive, shortest) in [(pg_archive(), PG_ARCHIVE.len()), (files.into_inner().unwrap(), 262)] {
            for dump in [archive.clone(), gzip(&archive), [&archive[..], b"Backup finished\n"].concat()] {
                assert_eq!(judge(&dump, 100), Some(Proven));
            }
            assert_eq!(judge(&[&archive[..], b"pg_dump: error: no second database\n"].concat(), 100), None);
            for length in shortest..archive.len() {
                assert_eq!(judge(&archive[..length], 1000), None, "{length} of {}", archive.len());
            }
        }
        let mut newer = pg_archive();
        newer[6] = 99;
        assert_eq!(judge(&newer.repeat(2), 100), Some(Unknown));
    }

    #[test]
    fn compressed_data_is_neither_empty_nor_cut() {
        let other = gzip(b"any format");
        assert_eq!((judge(&other, 4), judge(&other[..other.len() - 3], 4)), (Some(Unknown), None));
        assert_eq!((judge(&gzip(b""), 4), judge(&zstd::encode_all(&b""[..], 1).unwrap(), 4)), (None, None));
        let packed = zstd::encode_all(&b"any format"[..], 1).unwrap();
        assert_eq!((judge(&packed, 4), judge(&packed[..packed.len() - 3], 4)), (Some(Unknown), None));
        assert_eq!(judge(&[gzip(b""), other].concat(), 4), Some(Unknown));
    }
}
