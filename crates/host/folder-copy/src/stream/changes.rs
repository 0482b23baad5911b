//! Sends the difference between one file and its copy.

use std::ops::Range;

use super::wire::{Change, Digest, Writer, digest, encode};
use crate::attributes::Attributes;
use crate::contents::{BLOCK, Contents, blocks};
use crate::error::Result;
use crate::inode::Inode;

#[derive(PartialEq, Eq)]
struct Block {
    range: Range<u64>,
    hash: Digest,
}

/// Describes the bytes that were sent, so it stays true if the source changes during a read. The default is a new file.
#[derive(Default)]
pub(super) struct Copied {
    size: u64,
    /// Sorted, and without holes.
    blocks: Box<[Block]>,
    attributes: Option<Digest>,
}

pub(super) struct Changes<'a> {
    pub(super) writer: Writer<'a>,
    pub(super) sent: u64,
    pub(super) read: u64,
    buffer: Vec<u8>,
}

impl<'a> Changes<'a> {
    pub(super) fn new(writer: Writer<'a>) -> Self {
        Self { writer, sent: 0, read: 0, buffer: vec![0; BLOCK] }
    }

    /// Returns `false` if the file changed meanwhile.
    pub(super) fn send(&mut self, path: &[u8], inode: &Inode, copied: &mut Copied) -> Result<bool> {
        let mut has_shrunk = false;
        if inode.file_type().is_file() {
            let mut contents = Contents::open(inode)?;
            self.send_contents(path, &mut contents, copied)?;
            has_shrunk = contents.has_shrunk;
        }
        let attributes = Attributes::read(inode)?;
        let hash = digest(&encode(&attributes)?);
        if copied.attributes.replace(hash) != Some(hash) {
            self.writer.change(path, Change::Attributes(attributes))?;
        }
        Ok(!has_shrunk && inode.is_unchanged()?)
    }

    fn send_contents(&mut self, path: &[u8], contents: &mut Contents, copied: &mut Copied) -> Result<()> {
        let (size, mut is_open) = (contents.size, false);
        let mut open = |writer: &mut Writer| {
            if std::mem::replace(&mut is_open, true) { Ok(()) } else { writer.change(path, Change::Resize(size)) }
        };
        if size != copied.size {
            open(&mut self.writer)?;
        }
        let extents = contents.extents()?;
        let hole_starts = [0].into_iter().chain(extents.iter().map(|extent| extent.end));
        let hole_ends = extents.iter().map(|extent| extent.start).chain([size]);
        for (start, end) in hole_starts.zip(hole_ends).filter(|(start, end)| start < end) {
            for old in copied.blocks_from(start).iter().take_while(|old| old.range.start < end) {
                open(&mut self.writer)?;
                // The kernel frees only whole pages, and the old file can have ended inside one.
                let hole = old.range.start.max(start)..old.range.end.next_multiple_of(BLOCK as u64).min(end);
                self.writer.change(path, Change::Punch(hole))?;
            }
        }
        let mut current = Vec::new();
        for range in extents.into_iter().flat_map(blocks) {
            let data = contents.read(&range, &mut self.buffer)?;
            let block = Block { range, hash: digest(data) };
            self.read += data.len() as u64;
            if copied.blocks_from(block.range.start).first() != Some(&block) {
                open(&mut self.writer)?;
                self.writer.change(path, Change::Write(block.range.start, data))?;
                self.sent += data.len() as u64;
            }
            current.push(block);
            self.writer.keep_alive()?;
        }
        // A write changes the time of the copy and clears its capabilities, so equal attributes must be sent again.
        *copied = Copied { size, blocks: current.into(), attributes: copied.attributes.filter(|_| !is_open) };
        Ok(())
    }
}

impl Copied {
    fn blocks_from(&self, offset: u64) -> &[Block] {
        &self.blocks[self.blocks.partition_point(|block| block.range.end <= offset)..]
    }
}
