//! The part of an output that its reader can still need. An offset counts the bytes of both streams.

use std::collections::VecDeque;

use bytes::Bytes;
use ring_runtime::LogSource;

/// The size of a piece, which is that of a message. The limits count pieces, because each change of the stream begins one.
const PIECE: usize = 16 << 10;
/// Unsent pieces at which the job waits.
const AHEAD: usize = 256;
/// Sent pieces that stay, because they can be lost with a connection. The window of a reader has 64 messages.
const BEHIND: usize = 96;

struct Piece {
    offset: u64,
    source: LogSource,
    bytes: Vec<u8>,
}

impl Piece {
    fn end(&self) -> u64 {
        self.offset + self.bytes.len() as u64
    }
}

#[derive(Default)]
pub(super) struct Buffer {
    pieces: VecDeque<Piece>,
    /// The offset of the reader.
    sent: u64,
    /// The number of the present reader.
    pub(super) reader: Option<u64>,
    /// The count of all readers so far.
    pub(super) readers: u64,
    /// None while further output can arrive.
    pub(super) is_complete: Option<bool>,
    /// The instance has left the node.
    pub(super) is_orphan: bool,
}

impl Buffer {
    pub(super) fn push(&mut self, source: LogSource, bytes: &[u8]) {
        for part in bytes.chunks(PIECE) {
            match self.pieces.back_mut().filter(|last| last.source == source && last.bytes.len() + part.len() <= PIECE) {
                Some(last) => last.bytes.extend_from_slice(part),
                None => self.pieces.push_back(Piece { offset: self.length(), source, bytes: part.to_vec() }),
            }
        }
    }

    /// Returns the number of the new reader. None if the buffer has nothing for this offset, and never will.
    pub(super) fn begin_reading(&mut self, offset: u64) -> Option<u64> {
        let kept = self.pieces.front().map_or(0, |first| first.offset)..=self.length();
        if !kept.contains(&offset) || (self.is_complete == Some(false) && offset == self.length()) {
            return None;
        }
        self.readers += 1;
        (self.sent, self.reader) = (offset, Some(self.readers));
        self.reader
    }

    /// The next message for the reader.
    pub(super) fn take(&mut self) -> Option<(LogSource, Bytes)> {
        let index = self.sent_pieces();
        let piece = self.pieces.get(index)?;
        let message = (piece.source, Bytes::copy_from_slice(&piece.bytes[(self.sent - piece.offset) as usize..]));
        self.sent = piece.end();
        self.pieces.drain(..index.saturating_sub(BEHIND));
        Some(message)
    }

    pub(super) fn has_unsent(&self) -> bool {
        self.sent < self.length()
    }

    pub(super) fn is_full(&self) -> bool {
        self.pieces.len() - self.sent_pieces() >= AHEAD
    }

    fn sent_pieces(&self) -> usize {
        self.pieces.partition_point(|piece| piece.end() <= self.sent)
    }

    fn length(&self) -> u64 {
        self.pieces.back().map_or(0, Piece::end)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn a_reader_that_loses_its_window_gets_each_byte_once() {
        let (mut rng, mut buffer) = (StdRng::seed_from_u64(1), Buffer::default());
        let (mut written, mut read, mut in_flight) = (Vec::new(), Vec::new(), VecDeque::new());
        let marked = |source: LogSource, bytes: &[u8]| bytes.iter().map(|byte| (source, *byte)).collect::<Vec<_>>();
        buffer.begin_reading(0).unwrap();
        for step in 0..4000 {
            if !buffer.is_full() {
                let source = if rng.random_ratio(1, 3) { LogSource::Stderr } else { LogSource::Stdout };
                let bytes = vec![step as u8; if rng.random_ratio(1, 100) { 40_000 } else { rng.random_range(0..20) }];
                buffer.push(source, &bytes);
                written.extend(marked(source, &bytes));
            }
            in_flight.extend(buffer.take());
            while in_flight.len() > 65 {
                read.extend(in_flight.pop_front().map_or_default(|(source, bytes)| marked(source, &bytes)));
            }
            if rng.random_ratio(1, 300) {
                in_flight.clear();
                buffer.begin_reading(read.len() as u64).unwrap();
            }
            assert!(buffer.pieces.len() <= AHEAD + BEHIND + 4);
        }
        let rest = in_flight.into_iter().chain(std::iter::from_fn(|| buffer.take()));
        read.extend(rest.flat_map(|(source, bytes)| marked(source, &bytes)));
        assert!(read == written, "{} of {} bytes", read.len(), written.len());
        assert_eq!((buffer.begin_reading(0), buffer.begin_reading(written.len() as u64 + 1)), (None, None));
    }
}
