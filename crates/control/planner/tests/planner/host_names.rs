//! Tests the host names of workers with stable names.

use std::collections::BTreeSet;

use ring_state::Command;
use ring_types::network::HostSuffix;
use ring_types::{ExitOutcome, NodeStatus, Specification};

use crate::data_world::with_folder;
use crate::world::{World, gated};

fn stable(spec: Specification) -> Specification {
    Specification { stable_name: true, ..spec }
}

impl World {
    /// The names of both slots, after all changes have ended.
    fn host_names(&mut self) -> Vec<HostSuffix> {
        self.run_for(90);
        let names: Vec<_> = self.slots().values().map(|i| i.effective_host_suffix()).collect();
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), 2, "{names:?}");
        names
    }

    fn crash(&mut self) {
        self.end(self.slots()[&0].id, ExitOutcome::Code(1));
    }
}

fn check_life(world: &mut World, names: &[HostSuffix]) {
    type Step = fn(&mut World);
    let steps: [(&str, Step); 5] = [
        ("update", |world| _ = world.change(stable(with_folder(2, "v2")), false)),
        ("crash", World::crash),
        ("forced update", |world| _ = world.change(stable(with_folder(2, "v3")), true)),
        ("scale", |world| {
            world.apply(Command::ScaleDeployment { id: world.db(), replicas: 0 });
            world.run_for(30);
            world.apply(Command::ScaleDeployment { id: world.db(), replicas: 2 });
        }),
        ("update of the stopped worker", |world| {
            world.apply(Command::StopDeployment { id: world.db() });
            world.run_for(30);
            world.change(stable(with_folder(2, "v4")), false);
        }),
    ];
    for (step, take) in steps {
        let before = world.slots()[&0].id;
        take(world);
        assert_eq!(world.host_names(), names, "{step}");
        assert_ne!(world.slots()[&0].id, before, "{step}");
    }
}

#[test]
fn a_slot_keeps_its_host_name_through_its_life() {
    let mut world = World::with_nodes(2);
    world.create(stable(with_folder(2, "v1")));
    let names = world.host_names();
    check_life(&mut world, &names);
    world.delete(world.db());
    world.run_for(30);
    world.create(stable(with_folder(2, "v1")));
    assert_eq!(world.host_names(), names);
}

#[test]
fn instances_that_run_together_never_share_a_name() {
    let mut world = World::with_nodes(2);
    world.create(stable(gated("db", 2, "v1")));
    let old = world.host_names();
    world.change(stable(gated("db", 2, "v2")), false);
    let new = world.host_names();
    assert!(new.iter().all(|name| !old.contains(name)), "{old:?} {new:?}");
    world.crash();
    assert_eq!(world.host_names(), new);
    world.set_node(world.slots()[&0].node, NodeStatus::Lost);
    assert_eq!(world.host_names(), new);
}

#[test]
fn only_a_stable_name_survives_a_crash() {
    for is_stable in [false, true] {
        let mut world = World::with_nodes(2);
        world.create(Specification { stable_name: is_stable, ..with_folder(2, "v1") });
        let names = world.host_names();
        world.crash();
        assert_eq!(world.host_names() == names, is_stable);
    }
}
