//! Applies passes to the copy.

use std::fs::File;
use std::io::BufRead;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

use super::wire::{Change, DAMAGED, Digest, ENDED, Message, Reader};
use crate::contents::BLOCK;
use crate::destination::Destination;
use crate::error::{Context, Error, Result, ensure};

/// The copy is valid only after the final pass. No other program may change it until then.
pub struct Receiver {
    destination: Destination,
    /// The checksum of the previous pass, or `None` if no pass can follow.
    previous: Option<Digest>,
}

impl Receiver {
    /// `dir` must exist and be empty.
    pub fn new(dir: &Path) -> Result<Self, Error> {
        Ok(Self { destination: Destination::open(dir)?, previous: Some(Digest::default()) })
    }

    /// Applies exactly one pass, syncs the disk, and returns whether the pass was the final one. Reads no byte after its end.
    pub fn pass(&mut self, input: impl BufRead) -> Result<bool, Error> {
        let mut reader = Reader::start(input, self.previous.take().ok_or_else(|| Error::new(ENDED))?)?;
        let mut file = None;
        let is_final = loop {
            match reader.receive()? {
                Message::Idle => {}
                Message::End { is_final } => break is_final,
                Message::Change(path, change) => self.apply(path, change, &mut file).map_err(|error| error.at(path))?,
            }
        };
        let checksum = reader.finish()?;
        self.destination.sync()?;
        self.previous = (!is_final).then_some(checksum);
        Ok(is_final)
    }

    fn apply(&mut self, path: &[u8], change: Change, file: &mut Option<File>) -> Result<()> {
        let open = || file.as_ref().ok_or_else(|| Error::new(DAMAGED));
        match change {
            Change::Remove => self.destination.remove(path),
            Change::Create(kind) => self.destination.create(path, &kind),
            Change::Link(target) => self.destination.link(path, target),
            Change::Resize(size) => self.destination.resize(path, size).map(|opened| *file = Some(opened)),
            Change::Write(offset, data) => open()?.write_all_at(data, offset).cannot("write the file"),
            Change::Punch(hole) => punch(open()?, hole),
            Change::Attributes(attributes) => {
                *file = None;
                self.destination.set_attributes(path, &attributes)
            }
        }
    }
}

fn punch(file: &File, hole: Range<u64>) -> Result<()> {
    let length = hole.end.saturating_sub(hole.start);
    ensure(length <= BLOCK as u64, DAMAGED)?;
    match fallocate(file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, hole.start, length) {
        Err(Errno::NOTSUP) => file.write_all_at(&vec![0; length as usize], hole.start).cannot("write the file"),
        result => result.cannot("punch a hole"),
    }
}
