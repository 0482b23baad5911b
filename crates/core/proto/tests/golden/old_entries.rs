//! Log entries that only older formats write.

use ring_proto::Wire;
use ring_proto::migrate::{MigrateError, bootstrap_format, migrate};
use ring_proto::rows::encode_row;
use ring_state::{Command, FormatRow, Row, Table};
use ring_types::{DataFormat, Revision};

use crate::{command, read};

/// An entry without a time and a request. Its command is field 3, and shorter than 128 bytes.
fn entry_with(example: &str) -> Vec<u8> {
    let command = read(example);
    assert!(command.len() < 128);
    [vec![3 << 3 | 2, command.len() as u8], command].concat()
}

#[test]
fn an_old_bootstrap_names_its_format() {
    for (example, format) in [("bootstrap_without_format", 1), ("bootstrap_at_level", 2)] {
        assert_eq!(Command::decode(&read(example)).unwrap(), command::examples()[0]);
        assert_eq!(bootstrap_format(&entry_with(example)), Some(DataFormat(format)));
    }
}

#[test]
fn only_the_migration_reads_the_rise_of_a_format() -> Result<(), MigrateError> {
    assert!(Command::decode(&read("command_RaiseLevel")).is_err());
    let rows = vec![(Table::Level as u8, encode_row(&Row::Level(FormatRow { format: DataFormat(3) })))];
    let migrated = migrate(Revision(1), rows, vec![(Revision(2), entry_with("command_RaiseLevel").into())])?;
    assert_eq!((migrated.state.revision(), migrated.refused), (Revision(2), Vec::new()));
    Ok(())
}
