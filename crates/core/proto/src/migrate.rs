//! Converts the data of older formats to [`DataFormat::CURRENT`]. No other code knows an older format.
//!
//! The rows are read first, and the tail of the log is replayed under the current rules. Each step then adds what the
//! next format stores. A new format needs one more file with a step, and a row in `steps.rs`.

mod format_3;
mod format_4;
mod format_5;
mod format_6;
mod old_entry;
mod replay;
mod steps;

#[cfg(test)]
mod tests;

use prost::Message as _;
use prost::bytes::Bytes;
use ring_state::{FormatRow, LoadError, Row, State, Table};
use ring_types::{DataFormat, Revision};

use self::replay::Replay;
use crate::rows::decode_row;
use crate::state::v1 as wire;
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
    /// The entries of the tail that the current rules refuse, with the explanation, which contains no secrets. The old program
    /// can have refused them too.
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

/// The format that the first entry of a log names. None for any other entry. Rows are written later than the log, so a new
/// cluster can have this entry and no row.
pub fn bootstrap_format(entry: &[u8]) -> Option<DataFormat> {
    let mut command = wire::Entry::decode(entry).ok()?.command?;
    match old_entry::kind_of(&mut command)? {
        wire::command::Kind::Bootstrap(bootstrap) => Some(DataFormat::of(bootstrap.format)),
        _ => None,
    }
}

/// Builds a state of the current format from the rows at `revision`, each with the number of its table, and from the log entries
/// after it. Data of the current format is only replayed.
///
/// # Errors
/// [`MigrateError`] if this program does not know the format, or cannot read a row or an entry.
pub fn migrate(revision: Revision, rows: Vec<(u8, Vec<u8>)>, tail: Vec<(Revision, Bytes)>) -> Result<Migrated, MigrateError> {
    let from = find_format(&rows, &tail)?;
    check_known(from)?;
    let mut replay = Replay::new(load(revision, rows, from)?, from);
    for (revision, entry) in tail {
        replay.apply(revision, &entry)?;
    }
    let (state, refused) = replay.finish();
    Ok(Migrated { state, from, refused })
}

fn find_format(rows: &[(u8, Vec<u8>)], tail: &[(Revision, Bytes)]) -> Result<DataFormat, MigrateError> {
    let row_of = |table: Table| rows.iter().find(|(number, _)| *number == table as u8).map(|(_, bytes)| bytes.as_slice());
    if row_of(Table::Meta).is_none() && row_of(Table::Level).is_none() {
        // Without the first entry, the data belongs to a control node that has received nothing yet.
        return Ok(tail.iter().find_map(|(_, entry)| bootstrap_format(entry)).unwrap_or(DataFormat::CURRENT));
    }
    stored_format(row_of(Table::Level)).map_err(|source| MigrateError::Row { table: Table::Level, source })
}

fn check_known(format: DataFormat) -> Result<(), MigrateError> {
    if format < OLDEST_FORMAT {
        return Err(MigrateError::TooOld(format));
    }
    if format > DataFormat::CURRENT {
        return Err(MigrateError::TooNew(format));
    }
    Ok(())
}

fn load(revision: Revision, mut rows: Vec<(u8, Vec<u8>)>, from: DataFormat) -> Result<State, MigrateError> {
    // The indexes of a state need the tables in their order.
    rows.sort_by_key(|(number, _)| *number);
    let mut decoded = Vec::with_capacity(rows.len());
    for (number, bytes) in rows {
        let table = Table::from_number(number).ok_or(MigrateError::UnknownTable(number))?;
        let bytes = steps::since(from).fold(bytes, |bytes, step| (step.row)(table, bytes));
        decoded.push(match decode_row(table, &bytes).map_err(|source| MigrateError::Row { table, source })? {
            Row::Level(_) => Row::Level(FormatRow { format: DataFormat::CURRENT }),
            other => other,
        });
    }
    Ok(State::from_rows(revision, decoded)?)
}
