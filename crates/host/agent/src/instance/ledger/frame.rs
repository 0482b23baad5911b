//! Frames of the ledger file: length, checksum and JSON. An incomplete frame counts as not written.

use ring_types::{InstanceId, NodeId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::instance::record::Record;

/// Bytes before the payload: length and CRC-32, both little endian.
const PREFIX: usize = 8;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Header {
    /// Version of the file format.
    pub(super) format: u32,
    /// Node that owns the ledger.
    pub(super) node: NodeId,
}

/// The changes of one batch. None deletes a record.
pub(super) type Batch = Vec<(InstanceId, Option<Record>)>;

/// Encodes a value as a frame.
pub(super) fn encode<T: Serialize>(value: &T) -> serde_json::Result<Vec<u8>> {
    let mut frame = vec![0; PREFIX];
    serde_json::to_writer(&mut frame, value)?;
    let length = (frame.len() - PREFIX) as u32;
    let checksum = crc32fast::hash(&frame[PREFIX..]);
    frame[..4].copy_from_slice(&length.to_le_bytes());
    frame[4..PREFIX].copy_from_slice(&checksum.to_le_bytes());
    Ok(frame)
}

/// The payload and the length of the first frame in `bytes`. None when the frame is incomplete or damaged.
pub(super) fn split(bytes: &[u8]) -> Option<(&[u8], usize)> {
    let (prefix, rest) = bytes.split_first_chunk::<PREFIX>()?;
    let [a, b, c, d, checksum @ ..] = *prefix;
    let payload = rest.get(..u32::from_le_bytes([a, b, c, d]) as usize)?;
    let whole = !payload.is_empty() && crc32fast::hash(payload) == u32::from_le_bytes(checksum);
    whole.then_some((payload, PREFIX + payload.len()))
}

pub(super) fn decode<T: DeserializeOwned>(payload: &[u8]) -> serde_json::Result<T> {
    serde_json::from_slice(payload)
}
