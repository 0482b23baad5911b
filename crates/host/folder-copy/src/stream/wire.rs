//! The bytes of a pass: a greeting, the checksum of the previous pass, messages with their lengths, and a checksum.

use std::io::{BufWriter, Read, Write};
use std::ops::Range;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::attributes::Attributes;
use crate::contents::BUFFER;
use crate::error::{Context, Error, Result, ensure};
use crate::inode::Kind;

const MAGIC: [u8; 8] = *b"ringmove";
/// Each change of `Message` or of a type in it needs a new value.
const VERSION: u8 = 1;
/// Bytes. The largest message contains the extended attributes of a file.
const MAX_MESSAGE: usize = 2 << 20;
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
pub(super) const DAMAGED: &str = "the stream is damaged";
pub(super) const ENDED: &str = "no pass can follow a final or a failed pass";

/// The first 128 bits of a BLAKE3 hash.
pub(super) type Digest = [u8; 16];

#[derive(Serialize, Deserialize)]
pub(super) enum Message<'a> {
    Idle,
    End { is_final: bool },
    Change(#[serde(with = "serde_bytes")] &'a [u8], Change<'a>),
}

#[derive(Serialize, Deserialize)]
pub(super) enum Change<'a> {
    Remove,
    Create(Kind),
    Link(#[serde(with = "serde_bytes")] &'a [u8]),
    /// Also opens the file for `Write` and `Punch`, until `Attributes` closes it.
    Resize(u64),
    Write(u64, #[serde(with = "serde_bytes")] &'a [u8]),
    Punch(Range<u64>),
    Attributes(Attributes),
}

pub(super) fn digest(bytes: &[u8]) -> Digest {
    shorten(blake3::hash(bytes))
}

fn shorten(hash: blake3::Hash) -> Digest {
    std::array::from_fn(|index| hash.as_bytes()[index])
}

pub(super) fn encode(value: &impl Serialize) -> Result<Vec<u8>> {
    postcard::to_vec(value).map_err(|_| Error::new("cannot encode a message"))
}

pub(super) struct Writer<'a> {
    out: BufWriter<&'a mut dyn Write>,
    hasher: blake3::Hasher,
    flushed: Instant,
}

impl<'a> Writer<'a> {
    pub(super) fn start(out: &'a mut dyn Write, previous: Digest) -> Result<Self> {
        let mut writer =
            Self { out: BufWriter::with_capacity(BUFFER, out), hasher: blake3::Hasher::new(), flushed: Instant::now() };
        writer.write(&[&MAGIC[..], &[VERSION], &previous].concat())?;
        Ok(writer)
    }

    pub(super) fn change(&mut self, path: &[u8], change: Change) -> Result<()> {
        self.send(&Message::Change(path, change))
    }

    /// Only a write reveals that the stream is closed.
    pub(super) fn keep_alive(&mut self) -> Result<()> {
        if self.flushed.elapsed() >= IDLE_INTERVAL {
            self.send(&Message::Idle)?;
            self.out.flush().cannot("write the stream")?;
            self.flushed = Instant::now();
        }
        Ok(())
    }

    pub(super) fn finish(mut self, is_final: bool) -> Result<Digest> {
        self.send(&Message::End { is_final })?;
        let checksum = shorten(self.hasher.finalize());
        self.write(&checksum)?;
        self.out.flush().cannot("write the stream")?;
        Ok(checksum)
    }

    fn send(&mut self, message: &Message) -> Result<()> {
        let bytes = encode(message)?;
        self.write(&(bytes.len() as u32).to_le_bytes())?;
        self.write(&bytes)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.hasher.update(bytes);
        self.out.write_all(bytes).cannot("write the stream")
    }
}

pub(super) struct Reader<R> {
    input: R,
    hasher: blake3::Hasher,
    buffer: Vec<u8>,
}

impl<R: Read> Reader<R> {
    pub(super) fn start(input: R, previous: Digest) -> Result<Self> {
        let mut reader = Self { input, hasher: blake3::Hasher::new(), buffer: Vec::new() };
        ensure(reader.read(MAGIC.len())? == MAGIC, DAMAGED)?;
        let version = reader.read(1)?[0];
        ensure(version == VERSION, format_args!("the stream has version {version}, but this node reads version {VERSION}"))?;
        ensure(reader.read(previous.len())? == previous, "the pass does not follow the previous pass")?;
        Ok(reader)
    }

    pub(super) fn receive(&mut self) -> Result<Message<'_>> {
        let bytes = self.read(4)?;
        let length = u32::from_le_bytes(std::array::from_fn(|index| bytes[index])) as usize;
        ensure(length <= MAX_MESSAGE, DAMAGED)?;
        postcard::from_bytes(self.read(length)?).map_err(|_| Error::new(DAMAGED))
    }

    pub(super) fn finish(mut self) -> Result<Digest> {
        let checksum = shorten(self.hasher.finalize());
        ensure(self.read(checksum.len())? == checksum, "the checksum of the pass is wrong")?;
        Ok(checksum)
    }

    fn read(&mut self, length: usize) -> Result<&[u8]> {
        self.buffer.resize(self.buffer.len().max(length), 0);
        let bytes = &mut self.buffer[..length];
        self.input.read_exact(bytes).cannot("read the stream")?;
        self.hasher.update(bytes);
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_writer_notices_a_closed_stream() {
        let mut closed: &mut [u8] = &mut [];
        let mut writer = Writer::start(&mut closed, Digest::default()).unwrap();
        writer.flushed -= IDLE_INTERVAL;
        assert!(writer.keep_alive().is_err());
    }
}
