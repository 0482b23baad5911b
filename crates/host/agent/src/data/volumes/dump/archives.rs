//! Follows the structure of an archive to its end.

use std::io::{self, Read};

use memchr::memmem;

pub(super) const PG_ARCHIVE: &[u8] = b"PGDMP\x01";
/// The mark of a tar file, and its position.
const TAR: (&[u8], usize) = (b"ustar", 257);
pub(super) const TAR_BLOCK: usize = 512;
const MAX_PAX_BYTES: u64 = 64 << 10;

/// None for other data. An error before the end of the data means a variant that this module does not know.
pub(super) fn read_to_end(first: &[u8], rest: impl Read) -> Option<io::Result<()>> {
    if first.starts_with(PG_ARCHIVE) {
        return Some(PgArchive(first.chain(rest)).read_all());
    }
    first.get(TAR.1..)?.starts_with(TAR.0).then(|| read_tar(first.chain(rest)))
}

fn require(is_known: bool) -> io::Result<()> {
    if is_known { Ok(()) } else { Err(io::ErrorKind::InvalidData.into()) }
}

fn read_tar(data: impl Read) -> io::Result<()> {
    let mut archive = tar::Archive::new(data);
    // The other mode reads names of any length into memory.
    for entry in archive.entries()?.raw(true) {
        let (entry, mut records) = (entry?, Vec::new());
        if entry.header().entry_type().is_pax_local_extensions() {
            entry.take(MAX_PAX_BYTES).read_to_end(&mut records)?;
            // The next header then has a wrong size.
            require(memmem::find(&records, b" size=").is_none())?;
        }
    }
    // The entries end at the first of two empty blocks, but also without them.
    let mut last = [1; TAR_BLOCK];
    archive.into_inner().read_exact(&mut last)?;
    require(last == [0; TAR_BLOCK])
}

/// The output of `pg_dump -Fc`: a header, a table of contents, and one block for each entry with data.
struct PgArchive<R>(R);

impl<R: Read> PgArchive<R> {
    const NO_DATA: u8 = 3;
    const TABLE_BLOCK: u8 = 1;
    const LARGE_OBJECTS_BLOCK: u8 = 3;

    fn read_all(&mut self) -> io::Result<()> {
        let [.., minor, _, number_bytes, offset_bytes, format] = self.bytes::<11>()?;
        require((12..=16).contains(&minor) && (number_bytes, offset_bytes, format) == (4, 8, 1))?;
        // The compression is a byte or a number, and seven numbers form the time.
        self.skip(if minor >= 15 { 1 } else { 5 } + 7 * 5)?;
        self.skip_texts(3)?;
        let mut blocks = 0_u32;
        for _ in 0..self.number()? {
            blocks += u32::from(self.entry_has_data(minor)?);
        }
        (0..blocks).try_for_each(|_| self.skip_block())
    }

    fn entry_has_data(&mut self, minor: u8) -> io::Result<bool> {
        self.skip(2 * 5)?;
        self.skip_texts(4)?;
        self.number()?;
        self.skip_texts(if minor >= 14 { 6 } else { 5 })?;
        self.skip(if minor >= 16 { 5 } else { 0 })?;
        self.skip_texts(2)?;
        // A missing text ends the dependencies.
        while self.skip_text()? >= 0 {}
        let [state, ..] = self.bytes::<9>()?;
        require((1..=Self::NO_DATA).contains(&state)).map(|()| state != Self::NO_DATA)
    }

    fn skip_block(&mut self) -> io::Result<()> {
        let [kind, ..] = self.bytes::<6>()?;
        if kind == Self::TABLE_BLOCK {
            return self.skip_chunks();
        }
        require(kind == Self::LARGE_OBJECTS_BLOCK)?;
        while self.number()? != 0 {
            self.skip_chunks()?;
        }
        Ok(())
    }

    fn skip_chunks(&mut self) -> io::Result<()> {
        while self.skip_text()? != 0 {}
        Ok(())
    }

    fn skip_texts(&mut self, count: usize) -> io::Result<()> {
        (0..count).try_for_each(|_| self.skip_text().map(drop))
    }

    /// Returns the length, which is negative for a missing text.
    fn skip_text(&mut self) -> io::Result<i64> {
        let length = self.number()?;
        self.skip(length.try_into().unwrap_or_default()).map(|()| length)
    }

    fn number(&mut self) -> io::Result<i64> {
        let [sign, digits @ ..] = self.bytes::<5>()?;
        require(sign <= 1).map(|()| i64::from(u32::from_le_bytes(digits)) * if sign == 0 { 1 } else { -1 })
    }

    fn bytes<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        self.0.read_exact(&mut bytes).map(|()| bytes)
    }

    fn skip(&mut self, length: u64) -> io::Result<()> {
        require(io::copy(&mut self.0.by_ref().take(length), &mut io::sink())? == length)
    }
}
