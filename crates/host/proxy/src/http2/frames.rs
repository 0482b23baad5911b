//! Notes the streams that a client opens, and takes out the targets that h2 would reject.

use std::borrow::Cow;
use std::collections::VecDeque;

use bytes::Bytes;

use super::hpack::Targets;
use crate::screen::{Filter, Step};

const PREFACE_BYTES: usize = 24;
const FRAME_HEAD_BYTES: usize = 9;
/// The default of the protocol, which the proxy keeps.
const MAX_PAYLOAD_BYTES: usize = 16 * 1024;
/// h2 ends the connection at a smaller number.
const MAX_BLOCK_FRAMES: usize = 16;

const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 0x1;
const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

pub(super) struct Opened {
    id: u32,
    /// The real target, if h2 has got a placeholder.
    pub(super) target: Option<Bytes>,
}

pub(super) struct Frames {
    /// The remaining bytes of the current frame.
    skip: usize,
    targets: Targets,
    opened: VecDeque<Opened>,
    newest: u32,
    /// h2 has parsed the headers of all streams up to this one.
    pub(super) parsed: u32,
}

#[derive(Clone, Copy)]
struct Head {
    length: usize,
    kind: u8,
    flags: u8,
    stream: u32,
}

impl Head {
    fn parse(input: &[u8]) -> Option<Self> {
        let [high, middle, low, kind, flags, stream @ ..] = *input.first_chunk::<FRAME_HEAD_BYTES>()?;
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        Some(Self { length, kind, flags, stream: u32::from_be_bytes(stream) & (u32::MAX >> 1) })
    }

    /// The part of a payload that belongs to the header block.
    fn fragment(self, mut payload: &[u8]) -> Option<&[u8]> {
        if self.kind == HEADERS && self.flags & PADDED != 0 {
            let (padding, rest) = payload.split_first()?;
            payload = &rest[..rest.len().checked_sub(usize::from(*padding))?];
        }
        if self.kind == HEADERS && self.flags & PRIORITY != 0 { payload.get(5..) } else { Some(payload) }
    }
}

enum Block<'a> {
    /// With the length of its frames.
    Complete(Cow<'a, [u8]>, usize),
    Incomplete,
    Invalid,
}

/// The input starts with a HEADERS frame.
fn read_block(input: &[u8]) -> Block<'_> {
    let (mut earlier, mut end) = (Vec::new(), 0);
    while earlier.len() < MAX_BLOCK_FRAMES {
        let Some(head) = Head::parse(&input[end..]) else { return Block::Incomplete };
        if head.length > MAX_PAYLOAD_BYTES || (end > 0 && head.kind != CONTINUATION) {
            break;
        }
        let Some(payload) = input[end + FRAME_HEAD_BYTES..].get(..head.length) else { return Block::Incomplete };
        let Some(fragment) = head.fragment(payload) else { break };
        end += FRAME_HEAD_BYTES + head.length;
        let is_last = head.flags & END_HEADERS != 0;
        if is_last && earlier.is_empty() {
            return Block::Complete(fragment.into(), end);
        }
        earlier.push(fragment);
        if is_last {
            return Block::Complete(earlier.concat().into(), end);
        }
    }
    Block::Invalid
}

fn write_block(first: Head, block: &[u8]) -> Vec<u8> {
    let (mut frames, count) = (Vec::new(), block.len().div_ceil(MAX_PAYLOAD_BYTES));
    for (index, payload) in block.chunks(MAX_PAYLOAD_BYTES).enumerate() {
        let (kind, flags) = if index == 0 { (HEADERS, first.flags & END_STREAM) } else { (CONTINUATION, 0) };
        frames.extend(&(payload.len() as u32).to_be_bytes()[1..]);
        frames.extend([kind, if index + 1 == count { flags | END_HEADERS } else { flags }]);
        frames.extend(first.stream.to_be_bytes());
        frames.extend(payload);
    }
    frames
}

impl Frames {
    pub(super) fn new() -> Self {
        Self { skip: PREFACE_BYTES, targets: Targets::default(), opened: VecDeque::new(), newest: 0, parsed: 0 }
    }

    /// Removes the oldest stream, unless its id is higher.
    pub(super) fn take_up_to(&mut self, last: u32) -> Option<Opened> {
        if self.opened.front()?.id <= last { self.opened.pop_front() } else { None }
    }

    /// A block on an older stream contains trailers.
    fn open(&mut self, id: u32, target: Option<Bytes>) {
        if id > self.newest {
            self.newest = id;
            self.opened.push_back(Opened { id, target });
        }
    }
}

impl Filter for Frames {
    fn inspect(&mut self, input: &[u8]) -> Step {
        let mut position = 0;
        loop {
            let skipped = self.skip.min(input.len() - position);
            self.skip -= skipped;
            position += skipped;
            let Some(head) = Head::parse(&input[position..]) else { return Step::Pass(position) };
            if head.kind != HEADERS {
                self.skip = FRAME_HEAD_BYTES + head.length;
                continue;
            }
            let (block, length) = match read_block(&input[position..]) {
                Block::Complete(block, length) => (block, length),
                Block::Incomplete => return Step::Pass(position),
                Block::Invalid => {
                    // h2 ends the connection, so all further input passes.
                    self.open(head.stream, None);
                    self.skip = usize::MAX;
                    continue;
                }
            };
            let found = self.targets.read(&block).unwrap_or_default();
            self.open(head.stream, found.target);
            if let Some(block) = found.new_block {
                return Step::Replace(position + length, [&input[..position], &write_block(head, &block)].concat());
            }
            position += length;
        }
    }

    /// h2 reads only after it has parsed all complete frames.
    fn on_demand(&mut self) {
        self.parsed = self.newest;
    }
}
