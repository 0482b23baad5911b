//! Reads the four formats in which GNU tar describes the holes of a file.

use std::io::Read;
use std::ops::Range;

use tar::{GnuExtSparseHeader, GnuHeader, GnuSparseHeader, Header};

use super::input::Input;
use super::pax::{Records, number};
use crate::contents::{MAX_EXTENTS, total};
use crate::error::{Context, Error, Result, ensure};

const DAMAGED: &str = "the map of the sparse file is damaged";

pub(super) struct Layout {
    pub(super) size: u64,
    pub(super) extents: Vec<Range<u64>>,
}

impl Layout {
    /// Leaves the input at the first byte of the contents. A file without holes has one extent.
    pub(super) fn read(input: &mut Input<impl Read>, header: &Header, records: &Records) -> Result<Self> {
        let stored = records.number("size")?.map_or_else(|| header.entry_size().cannot("read the header"), Ok)?;
        let size = records.number("GNU.sparse.realsize")?.or(records.number("GNU.sparse.size")?);
        let mut layout = Self { size: size.unwrap_or(stored), extents: Vec::new() };
        let mut map_bytes = 0;
        if header.entry_type().is_gnu_sparse() {
            layout.read_headers(input, header.as_gnu().ok_or_else(|| Error::new(DAMAGED))?)?;
        } else if let Some(map) = records.get("GNU.sparse.map") {
            let mut numbers = map.split(|&byte| byte == b',');
            while let Some(offset) = numbers.next() {
                layout.add(number(offset)?, number(numbers.next().unwrap_or_default())?)?;
            }
        } else if let Some(major) = records.number("GNU.sparse.major")? {
            ensure(major == 1 && size.is_some(), "the format of the sparse file is unknown")?;
            let start = input.position;
            for _ in 0..read_line(input)? {
                layout.add(read_line(input)?, read_line(input)?)?;
            }
            input.skip_padding()?;
            map_bytes = input.position - start;
        } else {
            layout.add(0, layout.size)?;
        }
        ensure(stored.checked_sub(map_bytes) == Some(total(&layout.extents)), DAMAGED)?;
        Ok(layout)
    }

    fn read_headers(&mut self, input: &mut Input<impl Read>, header: &GnuHeader) -> Result<()> {
        self.size = header.real_size().cannot("read the header")?;
        self.add_all(&header.sparse)?;
        let mut has_more = header.is_extended();
        while has_more {
            let mut next = GnuExtSparseHeader::new();
            input.read(next.as_mut_bytes())?;
            self.add_all(next.sparse())?;
            has_more = next.is_extended();
        }
        Ok(())
    }

    fn add_all(&mut self, extents: &[GnuSparseHeader]) -> Result<()> {
        for extent in extents.iter().filter(|extent| !extent.is_empty()) {
            self.add(extent.offset().cannot("read the header")?, extent.length().cannot("read the header")?)?;
        }
        Ok(())
    }

    fn add(&mut self, offset: u64, length: u64) -> Result<()> {
        let previous = self.extents.last().map_or(0, |extent| extent.end);
        ensure((previous..=self.size).contains(&offset) && length <= self.size - offset, DAMAGED)?;
        self.extents.extend((length > 0).then_some(offset..offset + length));
        ensure(self.extents.len() <= MAX_EXTENTS, format_args!("the sparse file has more than {MAX_EXTENTS} extents"))
    }
}

fn read_line(input: &mut Input<impl Read>) -> Result<u64> {
    // A number of 64 bits has at most 20 digits.
    let mut line = [0; 21];
    for index in 0..line.len() {
        input.read(&mut line[index..=index])?;
        if line[index] == b'\n' {
            return number(&line[..index]);
        }
    }
    Err(Error::new(DAMAGED))
}
