//! Tests that releases, runs, new names and restarts leave nothing behind in the state.

use std::collections::BTreeMap;

use ring_state::{ApplyConfig, Command, State, Table};
use ring_types::network::AddressPlan;
use ring_types::{ConfigId, OnReleaseFailure, Parallel, ReleaseStatus, Schedule, Specification, VolumeKind};

use crate::data_world::{mount, with_folder};
use crate::ingress::routed;
use crate::releases::{BAD, after_migration, migrate, release_with, run};
use crate::retention::{HOUR, retain};
use crate::world::{World, gated, job, name};

/// Each fifth release fails and is rolled back.
fn use_for_an_hour(world: &mut World, hour: u32) {
    world.now = ring_types::Timestamp(i64::from(hour) * 3_600_000);
    let image = format!("v{hour}");
    let config = ApplyConfig {
        private: Vec::new(),
        id: ConfigId(world.new_uuid()),
        namespace: name("ns"),
        name: name("settings"),
        data: [("version".to_owned(), image.clone())].into(),
        binary: BTreeMap::new(),
        labels: BTreeMap::new(),
    };
    let web = Specification { volumes: vec![mount(VolumeKind::Config, "settings")], ..routed(gated("web", 2, &image)) };
    let migration = migrate(if hour % 5 == 3 { BAD } else { &image });
    let members = [migration, job(&format!("seed-{hour}")), after_migration(web), with_folder(1, &image)];
    release_with(world, OnReleaseFailure::Rollback, &members, vec![config]);
    let parallel = Some(Parallel { completions: 3, parallelism: 2, max_failed: None });
    world.create(Specification { parallel, ..job(&format!("test-{hour}")) });
    world.create(Specification { image: BAD.to_owned(), ..job(&format!("lint-{hour}")) });
    let node = world.state.nodes().next().unwrap().id;
    world.register(node, 4000, 8000);
    run(world, 40);
    assert_eq!(world.state.releases().next_back().unwrap().status, ReleaseStatus::Succeeded, "hour {hour}");
}

fn row_counts(state: &State) -> BTreeMap<Table, usize> {
    let mut counts = BTreeMap::new();
    state.rows().for_each(|row| *counts.entry(row.key().table()).or_default() += 1);
    // It keeps 14 days, which is longer than this test.
    counts.remove(&Table::Timeline);
    counts
}

#[test]
fn no_table_and_no_index_grows() {
    let mut world = World::with_nodes(2);
    let plan = AddressPlan { range: AddressPlan::DEFAULT_RANGES[0], node_prefix: 22 };
    world.apply(Command::ConfigureNetwork { enabled: true, plan: Some(plan) });
    world.create(Specification { schedule: Some(Schedule::new("*/30 * * * *")), ..job("backup") });
    retain(&mut world, Some(HOUR));
    // The schedule has two events in each hour, so this fills its list.
    (1..=55).for_each(|hour| use_for_an_hour(&mut world, hour));
    let counts = row_counts(&world.state);
    (56..=80).for_each(|hour| use_for_an_hour(&mut world, hour));
    assert_eq!(row_counts(&world.state), counts);

    // A loaded state has only the index entries that follow from its rows.
    let loaded = State::from_rows(world.state.revision(), world.state.rows()).unwrap();
    for (used, loaded) in format!("{:#?}", world.state).lines().zip(format!("{loaded:#?}").lines()) {
        assert_eq!(used, loaded);
    }
    for (state, count) in world.state.instance_counts() {
        assert_eq!(world.state.instances().filter(|instance| instance.state == state).count(), count);
    }

    use_for_an_hour(&mut world, 80 + 15 * 24);
    let oldest = world.state.timeline_since(ring_types::Timestamp(0)).map(|entry| entry.last_at).min().unwrap();
    assert!(world.now.since(oldest) <= HOUR, "{oldest:?}");
}
