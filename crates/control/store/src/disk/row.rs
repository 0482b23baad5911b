//! The form of a row on disk and in snapshots.

use ring_proto::rows;
use ring_state::{Row, RowKey, Table};

use super::cipher::Cipher;

/// The number of its table and the bytes of a row, in any format.
pub(crate) type EncodedRow = (u8, Vec<u8>);

/// The number of its table and the encoded key.
pub(crate) fn stored_key(key: &RowKey) -> Vec<u8> {
    let mut stored = vec![key.table() as u8];
    stored.extend(rows::encode_key(key));
    stored
}

/// The row with the data format stays readable, so that the check of a snapshot needs no key.
pub(crate) fn stored_row(cipher: &Cipher, key: &[u8], row: &Row) -> Vec<u8> {
    let bytes = rows::encode_row(row);
    if key.first() == Some(&(Table::Level as u8)) { bytes } else { cipher.seal(key, &bytes) }
}

/// Decodes a row and checks its key.
pub(crate) fn read_row(cipher: &Cipher, key: &[u8], value: &[u8]) -> Result<Row, String> {
    let table = key.first().copied().and_then(Table::from_number);
    let table = table.ok_or_else(|| format!("a row belongs to the unknown table {:?}", key.first()))?;
    let invalid = |cause: &dyn std::error::Error| format!("a row of table {table:?}: {cause}");
    let bytes = cipher.open(key, value).map_err(|e| invalid(&e))?;
    let row = rows::decode_row(table, &bytes).map_err(|e| invalid(&e))?;
    if stored_key(&row.key()) == key { Ok(row) } else { Err(format!("a row of table {table:?} has the wrong key")) }
}

pub(crate) fn encoded_row(cipher: &Cipher, key: &[u8], value: &[u8]) -> Result<EncodedRow, String> {
    Ok((*key.first().ok_or("a row has no key")?, cipher.open(key, value).map_err(|e| e.to_string())?))
}
