//! Converts the data of older formats to [`DataFormat::CURRENT`]. No other code knows an older format.

use prost::bytes::Bytes;
use ring_state::{Entry, FormatRow, LoadError, Reply, Row, State, Table};
use ring_types::{DataFormat, Revision};

use crate::rows::decode_row;
use crate::{Wire, WireError};

/// The oldest format that [`migrate`] accepts.
pub const OLDEST_FORMAT: DataFormat = DataFormat(3);

/// The result of a migration.
#[derive(Debug)]
pub struct Migrated {
    /// The state in the current format, at the revision of the last entry.
    pub state: State,
    /// The format of the rows before the migration.
    pub from: DataFormat,
    /// The entries of the tail that were refused, each with its command and the explanation. The texts contain no secrets.
    pub refused: Vec<(Revision, String)>,
}

/// Why data cannot be migrated.
#[derive(Debug, thiserror::Error)]
pub enum MigrateError {
    #[error("the data has format {0}, and this program migrates only format {OLDEST_FORMAT} and later")]
    TooOld(DataFormat),
    #[error("the data has format {0}, which is newer than format {current} of this program", current = DataFormat::CURRENT)]
    TooNew(DataFormat),
    #[error("the data has the unknown table {0}")]
    UnknownTable(u8),
    #[error("cannot read a row of the table {table:?}: {source}")]
    Row { table: Table, source: WireError },
    #[error("cannot read the log entry {revision}: {source}")]
    Entry { revision: Revision, source: WireError },
    #[error(transparent)]
    Load(#[from] LoadError),
}

/// The format of stored rows, from the row of [`Table::Level`]. Format 1 has no such row.
///
/// # Errors
/// [`WireError`] if the bytes are not such a row.
pub fn stored_format(level_row: Option<&[u8]>) -> Result<DataFormat, WireError> {
    match level_row {
        Some(bytes) => Ok(FormatRow::decode(bytes)?.format),
        None => Ok(DataFormat(1)),
    }
}

/// Builds a state of the current format from the rows at `revision`, each with the number of its table, and from the log entries
/// after it.
///
/// # Errors
/// [`MigrateError`] if this program does not know the format, or cannot read a row or an entry.
pub fn migrate(revision: Revision, rows: Vec<(u8, Vec<u8>)>, tail: Vec<(Revision, Bytes)>) -> Result<Migrated, MigrateError> {
    let level_row = rows.iter().find(|(table, _)| *table == Table::Level as u8).map(|(_, bytes)| bytes.as_slice());
    let from = stored_format(level_row).map_err(|source| MigrateError::Row { table: Table::Level, source })?;
    if from < OLDEST_FORMAT {
        return Err(MigrateError::TooOld(from));
    }
    if from > DataFormat::CURRENT {
        return Err(MigrateError::TooNew(from));
    }
    let mut decoded = vec![Row::Level(FormatRow { format: DataFormat::CURRENT })];
    for (number, bytes) in rows {
        let table = Table::from_number(number).ok_or(MigrateError::UnknownTable(number))?;
        if table != Table::Level {
            decoded.push(decode_row(table, &bytes).map_err(|source| MigrateError::Row { table, source })?);
        }
    }
    let mut state = State::from_rows(revision, decoded)?;
    let mut refused = Vec::new();
    for (revision, bytes) in tail {
        let entry = Entry::decode(&bytes).map_err(|source| MigrateError::Entry { revision, source })?;
        if let Reply::Refused(refusal) = state.apply(revision, &entry).reply {
            refused.push((revision, refusal.to_string()));
        }
    }
    Ok(Migrated { state, from, refused })
}
