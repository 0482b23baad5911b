//! Buffers the output of the workload until the host acknowledges it.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{PipeReader, Read};
use std::os::fd::OwnedFd;
use std::time::Duration;

use ring_guest::{MAX_CHUNK, OUTPUT_BUFFER, Source};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use super::guest::Guest;

/// Longest wait for output after all writers were killed. Only processes that hang in the kernel need it.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Memory overhead of one chunk, in bytes.
const CHUNK_OVERHEAD: usize = 64;

/// Output that the host has not acknowledged.
#[derive(Default)]
pub(super) struct OutputBuffer {
    chunks: VecDeque<Chunk>,
    /// Offset after the last byte.
    end: u64,
    size: usize,
    /// The output is complete.
    pub(super) closed: bool,
}

struct Chunk {
    source: Source,
    offset: u64,
    bytes: Vec<u8>,
}

impl Chunk {
    fn end(&self) -> u64 {
        self.offset + self.bytes.len() as u64
    }
}

impl OutputBuffer {
    /// Returns whether the buffer can take one chunk from each pipe.
    fn has_room(&self) -> bool {
        self.size + 2 * (MAX_CHUNK + CHUNK_OVERHEAD) <= OUTPUT_BUFFER
    }

    fn push(&mut self, source: Source, bytes: &[u8]) {
        match self.chunks.back_mut() {
            Some(last) if last.source == source && last.bytes.len() + bytes.len() <= MAX_CHUNK => {
                last.bytes.extend_from_slice(bytes);
            }
            _ => {
                self.chunks.push_back(Chunk { source, offset: self.end, bytes: bytes.to_vec() });
                self.size += CHUNK_OVERHEAD;
            }
        }
        self.end += bytes.len() as u64;
        self.size += bytes.len();
    }

    /// Removes all bytes before this offset.
    pub(super) fn acknowledge(&mut self, offset: u64) {
        while let Some(first) = self.chunks.front_mut() {
            if first.end() <= offset {
                self.size -= first.bytes.len() + CHUNK_OVERHEAD;
                self.chunks.pop_front();
                continue;
            }
            let before = offset.saturating_sub(first.offset) as usize;
            first.bytes.drain(..before);
            first.offset += before as u64;
            self.size -= before;
            return;
        }
    }

    /// Returns up to one chunk from this offset. If its bytes were removed, the result starts with the oldest stored byte.
    pub(super) fn read_from(&self, offset: u64) -> Option<(Source, u64, Vec<u8>)> {
        let piece = self.chunks.get(self.chunks.partition_point(|piece| piece.end() <= offset))?;
        let before = offset.saturating_sub(piece.offset);
        Some((piece.source, piece.offset + before, piece.bytes[before as usize..].to_vec()))
    }
}

/// Result of one read from several outputs.
pub(super) enum ReadEvent {
    /// Source and number of the read bytes.
    Bytes(Source, usize),
    /// No bytes were available.
    Nothing,
    /// All outputs have ended.
    End,
}

/// Reads two outputs until both end. If all writers were killed, a timeout also ends the read.
pub(super) struct OutputReader {
    open: Vec<(Source, File)>,
    /// This pipe ends when all writers were killed.
    writers: Option<PipeReader>,
}

impl OutputReader {
    pub(super) fn new(open: impl IntoIterator<Item = (Source, OwnedFd)>, writers: PipeReader) -> Self {
        Self { open: open.into_iter().map(|(source, fd)| (source, fd.into())).collect(), writers: Some(writers) }
    }

    /// Waits for the next bytes.
    pub(super) fn read(&mut self, buffer: &mut [u8]) -> ReadEvent {
        if self.open.is_empty() {
            return ReadEvent::End;
        }
        let Some(ready) = self.poll() else { return ReadEvent::End };
        if let Some(index) = ready.iter().take(self.open.len()).position(|ready| *ready) {
            let (source, file) = &mut self.open[index];
            let source = *source;
            match file.read(buffer) {
                Ok(length) if length > 0 => return ReadEvent::Bytes(source, length),
                Err(error) if matches!(Errno::from_io_error(&error), Some(Errno::INTR | Errno::AGAIN)) => {}
                // A terminal reports its end as EIO.
                _ => {
                    self.open.remove(index);
                }
            }
        } else if ready.last() == Some(&true) {
            self.writers = None;
        }
        ReadEvent::Nothing
    }

    /// Returns which files are readable, with the pipe of the writers last. Returns None after a timeout.
    fn poll(&self) -> Option<Vec<bool>> {
        let mut fds: Vec<PollFd<'_>> = self.open.iter().map(|(_, file)| PollFd::new(file, PollFlags::IN)).collect();
        fds.extend(self.writers.as_ref().map(|writers| PollFd::new(writers, PollFlags::IN)));
        let limit = Timespec { tv_sec: DRAIN_TIMEOUT.as_secs() as i64, tv_nsec: 0 };
        let limit = self.writers.is_none().then_some(&limit);
        match poll(&mut fds, limit) {
            Ok(0) => None,
            Ok(_) => Some(fds.iter().map(|fd| !fd.revents().is_empty()).collect()),
            Err(_) => Some(Vec::new()),
        }
    }
}

/// Copies the output into the buffer. While the buffer is full, the workload blocks.
pub(super) fn fill_buffer(guest: &Guest, mut outputs: OutputReader) {
    let mut buffer = vec![0; MAX_CHUNK];
    loop {
        guest.wait_for(|inner| inner.output.has_room().then_some(()));
        match outputs.read(&mut buffer) {
            ReadEvent::Bytes(source, length) => guest.change(|inner| inner.output.push(source, &buffer[..length])),
            ReadEvent::Nothing => {}
            ReadEvent::End => return guest.change(|inner| inner.output.closed = true),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_buffer_returns_unacknowledged_output_in_order() {
        let mut ring = OutputBuffer::default();
        ring.push(Source::Stdout, b"one");
        ring.push(Source::Stdout, b"two");
        ring.push(Source::Stderr, b"oh");
        assert_eq!(ring.end, 8);
        assert_eq!(ring.read_from(0), Some((Source::Stdout, 0, b"onetwo".to_vec())));
        assert_eq!(ring.read_from(4), Some((Source::Stdout, 4, b"wo".to_vec())));
        assert_eq!(ring.read_from(6), Some((Source::Stderr, 6, b"oh".to_vec())));
        assert_eq!(ring.read_from(8), None);
        ring.acknowledge(4);
        assert_eq!(ring.read_from(0), Some((Source::Stdout, 4, b"wo".to_vec())), "acknowledged bytes must not be returned");
        ring.acknowledge(2);
        ring.acknowledge(100);
        assert_eq!((ring.size, ring.end, ring.read_from(0)), (0, 8, None));
        ring.push(Source::Stdout, b"x");
        assert_eq!(ring.read_from(8), Some((Source::Stdout, 8, b"x".to_vec())));
    }

    #[test]
    fn the_buffer_limit_applies_to_small_chunks() {
        let mut ring = OutputBuffer::default();
        let mut pieces = 0;
        while ring.has_room() {
            ring.push(if pieces % 2 == 0 { Source::Stdout } else { Source::Stderr }, b"x");
            pieces += 1;
        }
        assert!(ring.size <= OUTPUT_BUFFER && pieces < OUTPUT_BUFFER / CHUNK_OVERHEAD, "{pieces} pieces");
    }
}
