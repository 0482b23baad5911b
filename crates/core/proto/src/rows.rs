//! Encoding of state rows for the disk, for snapshots and for the state digest.

use std::sync::Arc;

use ring_state::{HistoryKey, ImageKey, Row, RowKey, RowReader, RowWriter, SlotKey, State, Table};
use sha2::{Digest, Sha256};
use uuid::Uuid;

use crate::field::Item;
use crate::{Wire, WireError};

/// Encodes a key without its table. The bytes of keys in one table have the same order as the keys.
pub fn encode_key(key: &RowKey) -> Vec<u8> {
    let mut encoder = KeyEncoder(Vec::new());
    key.write(&mut encoder);
    encoder.0
}

/// Encodes a row without its key and table. The row contains the values of its key.
pub fn encode_row(row: &Row) -> Vec<u8> {
    let mut encoder = RowEncoder(Vec::new());
    row.write(&mut encoder);
    encoder.0
}

/// Decodes a row of `table`.
///
/// # Errors
/// [`WireError`] if the bytes are not a row of that table, or this release cannot read the row.
pub fn decode_row(table: Table, bytes: &[u8]) -> Result<Row, WireError> {
    Row::read(table, &mut RowDecoder(bytes))
}

struct RowEncoder(Vec<u8>);

impl<T: Wire> RowWriter<T> for RowEncoder {
    fn write(&mut self, value: &T) {
        self.0 = value.encode();
    }
}

impl<T: Wire> RowWriter<Arc<T>> for RowEncoder {
    fn write(&mut self, value: &Arc<T>) {
        self.0 = value.encode();
    }
}

struct RowDecoder<'a>(&'a [u8]);

impl<T: Wire> RowReader<T, WireError> for RowDecoder<'_> {
    fn read(&mut self) -> Result<T, WireError> {
        T::decode(self.0)
    }
}

impl<T: Wire> RowReader<Arc<T>, WireError> for RowDecoder<'_> {
    fn read(&mut self) -> Result<Arc<T>, WireError> {
        T::decode(self.0).map(Arc::new)
    }
}

/// Joins the parts of a key without separators. So only the last part may have a variable length.
struct KeyEncoder(Vec<u8>);

/// A part has the value that it has as a field of a message, so a new type of id needs no code here.
impl<T: Item<Form: KeyPart>> RowWriter<T> for KeyEncoder {
    fn write(&mut self, part: &T) {
        part.put().append_to(&mut self.0);
    }
}

impl RowWriter<Box<SlotKey>> for KeyEncoder {
    fn write(&mut self, key: &Box<SlotKey>) {
        // No name contains a zero byte, and the nil id sorts before every owner.
        let owner = key.owner.map_or(Uuid::nil(), |owner| owner.0).into_bytes();
        let (namespace, name) = (key.namespace.as_str().as_bytes(), key.name.as_str().as_bytes());
        self.0.extend([namespace, &[0], name, &[0], &owner, &key.slot.to_be_bytes()].concat());
    }
}

impl RowWriter<Box<HistoryKey>> for KeyEncoder {
    fn write(&mut self, key: &Box<HistoryKey>) {
        let (namespace, name) = (key.namespace.as_str().as_bytes(), key.name.as_str().as_bytes());
        self.0.extend([namespace, &[0], name, &[0], &key.number.to_be_bytes()].concat());
    }
}

impl RowWriter<Box<ImageKey>> for KeyEncoder {
    fn write(&mut self, key: &Box<ImageKey>) {
        self.0.extend([key.namespace.as_str(), &key.name, &key.digest].join("\0").as_bytes());
    }
}

/// Numbers are big-endian, so that their bytes sort like their values.
trait KeyPart {
    fn append_to(self, key: &mut Vec<u8>);
}

impl KeyPart for Vec<u8> {
    fn append_to(self, key: &mut Vec<u8>) {
        key.extend(self);
    }
}

impl KeyPart for String {
    fn append_to(self, key: &mut Vec<u8>) {
        key.extend(self.as_bytes());
    }
}

impl KeyPart for u32 {
    fn append_to(self, key: &mut Vec<u8>) {
        key.extend(self.to_be_bytes());
    }
}

impl KeyPart for u64 {
    fn append_to(self, key: &mut Vec<u8>) {
        key.extend(self.to_be_bytes());
    }
}

/// SHA-256 of all rows, without the revision. Control nodes that applied the same entries have the same digest.
pub fn digest(state: &State) -> [u8; 32] {
    let mut hash = Sha256::new();
    state.rows().for_each(|row| hash_row(&mut hash, &row));
    hash.finalize().into()
}

pub(crate) fn hash_row(hash: &mut Sha256, row: &Row) {
    let key = row.key();
    hash.update([key.table() as u8]);
    for part in [encode_key(&key), encode_row(row)] {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
}

#[cfg(test)]
mod tests {
    use ring_state::{Clock, Namespace};
    use ring_types::{DeploymentId, Name, Revision, Timestamp};

    use super::*;

    fn state(revision: u64, names: &[&str], now: i64) -> State {
        let namespace = |name: &&str| Namespace {
            name: Name::new(name).unwrap(),
            security: None,
            keeps_host_access: false,
            job_retention: None,
            created_at: Timestamp(1),
            version: Revision(1),
            network: false,
        };
        let rows = names.iter().map(|name| Row::Namespace(Arc::new(namespace(name))));
        let clock = Row::Clock(Clock { now: Timestamp(now), next_event: 1 });
        State::from_rows(Revision(revision), rows.chain([clock])).unwrap()
    }

    #[test]
    fn the_digest_ignores_revision_and_row_order() {
        let digest_of = |revision, names: &[&str], now| digest(&state(revision, names, now));
        let one = digest_of(7, &["a", "b"], 5);
        assert_eq!(one, digest_of(8, &["b", "a"], 5));
        for other in
            [digest_of(7, &["a"], 5), digest_of(7, &["a", "c"], 5), digest_of(7, &["ab"], 5), digest_of(7, &["a", "b"], 6)]
        {
            assert_ne!(one, other);
        }
    }

    #[test]
    fn the_digest_includes_volumes() {
        let volume = |node: Option<u128>| ring_state::Volume {
            id: ring_types::VolumeId(Uuid::from_u128(1)),
            namespace: Name::new("shop").unwrap(),
            name: Name::new("data").unwrap(),
            driver: ring_types::VolumeDriver::Local,
            source: None,
            labels: std::collections::BTreeMap::new(),
            node: node.map(|node| ring_types::NodeId(Uuid::from_u128(node))),
            stored_by_id: false,
            used: false,
            backups: None,
            created_at: Timestamp(1),
            updated_at: Timestamp(1),
            version: Revision(1),
            lineage: ring_state::Lineage::default(),
            retention: None,
        };
        let of = |rows: Vec<Row>| digest(&State::from_rows(Revision(7), rows).unwrap());
        let with = |node| of(vec![Row::Volume(Arc::new(volume(node)))]);
        let (none, unbound, bound) = (of(Vec::new()), with(None), with(Some(2)));
        assert!(none != unbound && unbound != bound && none != bound);
        assert_eq!(with(Some(2)), bound);
    }

    #[test]
    fn keys_have_their_stated_bytes() {
        let id = DeploymentId(Uuid::from_bytes([7; 16]));
        let mut event = vec![7; 16];
        event.extend([0, 0, 0, 0, 0, 0, 1, 2]);
        assert_eq!(encode_key(&RowKey::Meta), b"");
        assert_eq!(encode_key(&RowKey::Namespace(Name::new("shop").unwrap())), b"shop");
        assert_eq!(encode_key(&RowKey::Certificate("shop.example".into())), b"shop.example");
        assert_eq!(encode_key(&RowKey::Deployment(id)), [7; 16]);
        assert_eq!(encode_key(&RowKey::Event(id, 258)), event);
        assert_eq!(encode_key(&RowKey::Request(Revision(258))), [0, 0, 0, 0, 0, 0, 1, 2]);
    }
}
