//! Finds the field `:path` in header blocks (RFC 7541), without decoding the other fields.
//!
//! A placeholder has the length of the target that it replaces, so h2 and the client still evict the same table entries.

use std::collections::VecDeque;

use bytes::Bytes;

use super::huffman;
use crate::escape;

const NAME: &[u8] = b":path";
const FIRST_DYNAMIC: usize = 62;
/// The default size of the dynamic table. An entry has at least 32 bytes, so the table has at most 128 entries.
const TABLE_BYTES: usize = 4096;

/// The part of the dynamic table that concerns targets.
#[derive(Default)]
pub(super) struct Targets {
    insertions: usize,
    /// Bit N is set if the name of the Nth newest entry is `:path`.
    is_path: u128,
    /// The real targets of entries with a placeholder, by the number of their insertion.
    replaced: VecDeque<(usize, Bytes)>,
}

#[derive(Default)]
pub(super) struct Found {
    /// The real target, if h2 gets a placeholder.
    pub(super) target: Option<Bytes>,
    pub(super) new_block: Option<Vec<u8>>,
}

#[derive(Clone, Copy)]
struct Text<'a> {
    data: &'a [u8],
    is_huffman: bool,
}

impl<'a> Text<'a> {
    fn read(input: &mut &'a [u8]) -> Option<Self> {
        let is_huffman = input.first()? & 0x80 != 0;
        let length = read_number(input, 0x7f)?;
        Some(Self { data: input.split_off(..length)?, is_huffman })
    }

    fn is_name(self) -> bool {
        if self.is_huffman { huffman::decode(self.data).eq(NAME.iter().copied()) } else { self.data == NAME }
    }

    /// The target, if h2 would reject or change it.
    fn unusual_target(self) -> Option<Bytes> {
        let is_suspect = |byte: u8| escape::is_unusual(byte) || !byte.is_ascii_graphic();
        let target: Vec<u8> = if self.is_huffman {
            (huffman::has_long_code(self.data) && huffman::decode(self.data).any(is_suspect))
                .then(|| huffman::decode(self.data).collect())?
        } else {
            self.data.iter().copied().any(is_suspect).then(|| self.data.to_vec())?
        };
        (!escape::is_representable(&target)).then(|| target.into())
    }
}

/// `mask` selects the bits of the first byte.
fn read_number(input: &mut &[u8], mask: u8) -> Option<usize> {
    let mut number = usize::from(input.split_off_first()? & mask);
    if number < mask.into() {
        return Some(number);
    }
    for shift in [0, 7, 14, 21] {
        let byte = input.split_off_first()?;
        number += usize::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(number);
        }
    }
    None
}

fn placeholder(length: usize) -> Vec<u8> {
    let mut text = vec![length.min(0x7f) as u8];
    if let Some(mut rest) = length.checked_sub(0x7f) {
        while rest >= 0x80 {
            text.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        text.push(rest as u8);
    }
    text.resize(text.len() + length, b'/');
    text
}

impl Targets {
    /// None if the block is invalid. h2 then ends the connection.
    pub(super) fn read(&mut self, block: &[u8]) -> Option<Found> {
        let (mut input, mut found) = (block, Found::default());
        while let Some(&first) = input.first() {
            match first {
                0x80.. => {
                    let index = read_number(&mut input, 0x7f)?;
                    if let Some(target) = self.replaced_at(index) {
                        found.target = Some(target);
                    }
                }
                // A new size of the table. It removes only old entries, so no index changes.
                0x20..0x40 => _ = read_number(&mut input, 0x1f)?,
                _ => {
                    let inserts = first >= 0x40;
                    let is_path = match read_number(&mut input, if inserts { 0x3f } else { 0x0f })? {
                        0 => Text::read(&mut input)?.is_name(),
                        index => self.names_path(index),
                    };
                    let start = block.len() - input.len();
                    let value = Text::read(&mut input)?;
                    // h2 rejects a second target, so only the first one needs a placeholder.
                    let target = if is_path && found.target.is_none() { value.unusual_target() } else { None };
                    if let Some(target) = &target {
                        let new_block = [&block[..start], &placeholder(target.len()), input].concat();
                        found = Found { target: Some(target.clone()), new_block: Some(new_block) };
                    }
                    if inserts {
                        self.insert(is_path, target);
                    }
                }
            }
        }
        Some(found)
    }

    fn names_path(&self, index: usize) -> bool {
        match index.checked_sub(FIRST_DYNAMIC) {
            Some(age) => age < u128::BITS as usize && (self.is_path >> age) & 1 == 1,
            None => matches!(index, 4 | 5),
        }
    }

    fn replaced_at(&self, index: usize) -> Option<Bytes> {
        let insertion = self.insertions.checked_sub(index.checked_sub(FIRST_DYNAMIC)?)?;
        let position = self.replaced.binary_search_by_key(&insertion, |(number, _)| *number).ok()?;
        Some(self.replaced[position].1.clone())
    }

    fn insert(&mut self, is_path: bool, target: Option<Bytes>) {
        self.insertions += 1;
        self.is_path = (self.is_path << 1) | u128::from(is_path);
        if let Some(target) = target {
            self.replaced.push_back((self.insertions, target));
            while self.replaced.iter().map(|(_, target)| target.len() + 32).sum::<usize>() > TABLE_BYTES {
                self.replaced.pop_front();
            }
        }
    }
}
