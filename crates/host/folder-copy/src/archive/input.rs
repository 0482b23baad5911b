//! Splits an archive into entries, and checks that it is complete.

use std::io::{self, BufRead as _, BufReader, Read};

use tar::Header;

use super::pax::Records;
use crate::contents::{BUFFER, SECTOR};
use crate::error::{Context, Error, Result, ensure};

/// Bytes in all extension headers of one entry.
const MAX_EXTENSIONS: u64 = 4 << 20;
/// Bytes in all global headers. Each entry gets a copy of them.
const MAX_GLOBAL: u64 = 64 << 10;
const COMPRESSIONS: [(&str, &[u8]); 5] =
    [("gzip", b"\x1f\x8b"), ("zstd", b"\x28\xb5\x2f\xfd"), ("xz", b"\xfd7zXZ\0"), ("bzip2", b"BZh"), ("zip", b"PK\x03\x04")];

pub(super) struct Input<R> {
    reader: io::Chain<io::Cursor<Vec<u8>>, BufReader<R>>,
    pub(super) position: u64,
    global: Records,
    global_budget: u64,
    is_layer: bool,
}

impl<R: Read> Input<R> {
    pub(super) fn new(mut reader: R) -> Result<Self> {
        let mut start = Vec::new();
        reader.by_ref().take(SECTOR).read_to_end(&mut start).cannot("read the archive")?;
        ensure(!is_zero(&start), "the archive is empty")?;
        // The checksum decides first, because the name of a file can start like compressed data.
        if start.len() < SECTOR as usize || !is_valid(Header::from_byte_slice(&start)) {
            return Err(match COMPRESSIONS.iter().find(|(_, magic)| start.starts_with(magic)) {
                Some((name, _)) => Error::new(format!("the input is compressed with {name}; send an uncompressed tar archive")),
                None => Error::new("the input is truncated or is not a tar archive"),
            });
        }
        Ok(Self::after(start, reader, false))
    }

    /// A layer of an image can be empty, and can lack its end marker. Its digest proves that it is complete.
    pub(super) fn of_layer(reader: R) -> Self {
        Self::after(Vec::new(), reader, true)
    }

    fn after(start: Vec<u8>, reader: R, is_layer: bool) -> Self {
        let reader = io::Cursor::new(start).chain(BufReader::with_capacity(BUFFER, reader));
        Self { reader, position: 0, global: Records::default(), global_budget: MAX_GLOBAL, is_layer }
    }

    /// The caller must have read the contents of the previous entry.
    pub(super) fn next_entry(&mut self) -> Result<Option<(Header, Records)>> {
        let (mut records, mut budget) = (self.global.clone(), MAX_EXTENSIONS);
        loop {
            if !self.is_at_end_of_layer()? {
                self.skip_padding()?;
            }
            if self.is_at_end_of_layer()? {
                return Ok(None);
            }
            let mut header = Header::new_old();
            self.read(header.as_mut_bytes())?;
            if is_zero(header.as_bytes()) {
                ensure(budget == MAX_EXTENSIONS, "the archive is truncated after an extension header")?;
                return if self.is_layer { Ok(None) } else { self.finish().map(|()| None) };
            }
            ensure(is_valid(&header), format_args!("the archive has a damaged header at byte {}", self.position - SECTOR))?;
            let flag = header.entry_type().as_byte();
            let budget = match flag {
                b'x' | b'L' | b'K' => &mut budget,
                b'g' => &mut self.global_budget,
                // The label of `tar --label` is not a file.
                b'V' => continue,
                _ => return Ok(Some((header, records))),
            };
            let size = header.entry_size().cannot("read the header")?;
            *budget = budget.checked_sub(size).ok_or_else(|| Error::new("an extension header is too large"))?;
            let mut text = vec![0; size as usize];
            self.read(&mut text)?;
            match flag {
                b'L' => records.set("path", text.strip_suffix(b"\0").unwrap_or(&text)),
                b'K' => records.set("linkpath", text.strip_suffix(b"\0").unwrap_or(&text)),
                // Engines ignore it.
                b'g' if self.is_layer => {}
                b'g' => self.global.parse(&text).and_then(|()| records.parse(&text))?,
                _ => records.parse(&text)?,
            }
        }
    }

    fn is_at_end_of_layer(&mut self) -> Result<bool> {
        Ok(self.is_layer && self.reader.fill_buf().cannot("read the archive")?.is_empty())
    }

    pub(super) fn skip(&mut self, length: u64) -> Result<()> {
        self.position += io::copy(&mut self.reader.by_ref().take(length), &mut io::sink()).cannot("read the archive")?;
        Ok(())
    }

    pub(super) fn read(&mut self, buffer: &mut [u8]) -> Result<()> {
        self.position += buffer.len() as u64;
        self.reader.read_exact(buffer).cannot("read the archive")
    }

    pub(super) fn skip_padding(&mut self) -> Result<()> {
        let length = self.position.next_multiple_of(SECTOR) - self.position;
        self.read(&mut [0; SECTOR as usize][..length as usize])
    }

    /// Accepts only zeros, because the files of an appended archive would be lost.
    fn finish(&mut self) -> Result<()> {
        let mut rest = vec![0; SECTOR as usize];
        self.read(&mut rest)?;
        while !rest.is_empty() {
            ensure(is_zero(&rest), "the archive has data after its end marker")?;
            rest.clear();
            self.reader.by_ref().take(BUFFER as u64).read_to_end(&mut rest).cannot("read the archive")?;
        }
        Ok(())
    }
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().all(|&byte| byte == 0)
}

fn is_valid(header: &Header) -> bool {
    let mut expected = header.clone();
    expected.set_cksum();
    header.cksum().ok() == expected.cksum().ok()
}
