//! Tests of the migration as a whole. The files below `tests/` test one step each.

mod format_3;
mod format_4;
mod format_5;
mod format_6;
mod old_cluster;

use ring_state::{Action, Command, Row, Table};
use ring_types::{DataFormat, InstanceState, NodeStatus, Revision};

use self::old_cluster::{DEPLOYMENT, INSTANCE, NODE, OldCluster, job, name, worker};
use super::{MigrateError, migrate, stored_format};
use crate::rows::{digest, encode_row};

#[test]
fn only_known_formats_are_migrated() {
    let result = |format| OldCluster::new(format).try_migrate();
    assert!(matches!(result(2), Err(MigrateError::TooOld(DataFormat(2)))));
    assert!(matches!(result(DataFormat::CURRENT.0 + 1), Err(MigrateError::TooNew(_))));
    for format in 3..=DataFormat::CURRENT.0 {
        let migrated = result(format).unwrap();
        assert_eq!(migrated.from, DataFormat(format));
        let row = migrated.state.rows().find(|row| matches!(row, Row::Level(_))).unwrap();
        assert_eq!(stored_format(Some(&encode_row(&row))), Ok(DataFormat::CURRENT));
    }
}

#[test]
fn rows_without_a_format_have_the_first_one() {
    let mut old = OldCluster::new(5);
    old.rows.retain(|(table, _)| *table != Table::Level as u8);
    assert!(matches!(old.try_migrate(), Err(MigrateError::TooOld(DataFormat(1)))));
    assert_eq!(migrate(Revision(0), Vec::new(), Vec::new()).unwrap().from, DataFormat::CURRENT, "no data needs no migration");
}

#[test]
fn unreadable_data_is_an_error() {
    let with_row = |table, bytes: &[u8]| {
        let mut old = OldCluster::new(6);
        old.rows.push((table, bytes.to_vec()));
        old.try_migrate()
    };
    assert!(matches!(with_row(200, b""), Err(MigrateError::UnknownTable(200))));
    assert!(matches!(with_row(Table::Deployment as u8, b"\xff"), Err(MigrateError::Row { table: Table::Deployment, .. })));
    let mut old = OldCluster::new(6);
    old.tail.push((Revision(99), vec![0xff].into()));
    assert!(matches!(old.try_migrate(), Err(MigrateError::Entry { revision: Revision(99), .. })));
}

#[test]
fn a_log_without_rows_has_the_format_of_its_first_entry() {
    for format in [5, 6, DataFormat::CURRENT.0] {
        let mut old = OldCluster::without_rows(format);
        old.start(worker(1));
        let migrated = old.migrate();
        assert_eq!((migrated.from, migrated.state.revision()), (DataFormat(format), old.state.revision()));
        assert_eq!(migrated.state.instance(INSTANCE).unwrap().state, InstanceState::Running);
    }
}

#[test]
fn data_of_the_current_format_stays_the_same() {
    let mut old = OldCluster::new(DataFormat::CURRENT.0);
    old.start(worker(1));
    old.rows.reverse();
    assert_eq!(digest(&old.migrate().state), digest(&old.state));
}

#[test]
fn the_tail_places_instances_on_nodes_that_are_paused_afterwards() {
    for format in 3..=6 {
        let mut old = OldCluster::new(format);
        old.start(job());
        old.enrol(2);
        let state = old.migrate().state;
        assert_eq!(state.instance(INSTANCE).unwrap().state, InstanceState::Running);
        assert_eq!(state.node(NODE).unwrap().info.format, DataFormat(format));
        let joining = state.nodes().find(|node| node.status == NodeStatus::Joining).unwrap();
        assert!(!joining.has_other_format());
    }
}

#[test]
fn a_refused_entry_and_a_claim_without_its_instance_are_listed() {
    let mut old = OldCluster::new(5);
    let refused = old.run(Command::DeleteNamespace { name: name("absent") });
    old.run(Command::Plan {
        actions: vec![Action::CreateInstance {
            id: INSTANCE,
            deployment: DEPLOYMENT,
            slot: 0,
            attempt: 1,
            node: NODE,
            restart: false,
            hold: false,
        }],
    });
    let claim = old.claim(INSTANCE);
    let listed = old.try_migrate().unwrap().refused;
    assert_eq!(listed.iter().map(|(revision, _)| *revision).collect::<Vec<_>>(), [refused, claim]);
    assert!(listed[0].1.contains("'absent'") && listed[1].1.contains(&INSTANCE.to_string()), "{listed:?}");
}
