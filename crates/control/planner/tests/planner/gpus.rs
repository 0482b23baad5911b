//! Tests the placement of instances with GPUs.

use std::collections::BTreeSet;

use ring_state::{Command, may_start};
use ring_types::{ContainerOptions, DeploymentStatus, NodeInfo, Reason, Span, Specification, UpdateOrder, UpdatePolicy};

use crate::world::{World, gated, job, worker};

fn with_gpus(spec: Specification, gpus: u32) -> Specification {
    Specification { container: Some(Box::new(ContainerOptions { gpus, ..ContainerOptions::default() })), ..spec }
}

/// Two nodes. The second one has the GPUs `a`, `b` and `c`.
fn world() -> World {
    let mut world = World::with_nodes(2);
    let node = world.state.nodes().last().unwrap().clone();
    let info = NodeInfo { gpus: ["a", "b", "c"].map(String::from).into(), ..node.info.clone() };
    world.apply(Command::RegisterNode { node: node.id, boot: node.boot, info });
    world
}

#[test]
fn a_job_waits_for_free_gpus() {
    let mut world = world();
    let [first, second, third, large] =
        [("1", 2), ("2", 2), ("3", 1), ("4", 4)].map(|(name, gpus)| world.create(with_gpus(job(name), gpus)));
    let late = world.plan(&[second].into()).actions;
    world.settle();
    world.apply(Command::Plan { actions: late });
    world.settle();
    assert_eq!([first, third].map(|id| world.live(id)[0].gpus.concat()), ["ab", "c"]);
    assert!(world.deployment(second).message.contains("insufficient GPUs"), "{:?}", world.deployment(second));
    assert_eq!(world.deployment(large).reason, Some(Reason::InsufficientResources));
    world.finish_jobs();
    assert_eq!(world.instances(second)[0].gpus, ["a", "b"]);
}

#[test]
fn updates_complete_without_a_free_gpu_and_never_share_one() {
    let update = Some(UpdatePolicy { order: UpdateOrder::StopFirst, ..UpdatePolicy::default() });
    for spec in [worker("model", 3), gated("model", 3, "old"), Specification { update, ..gated("model", 3, "old") }] {
        let mut world = world();
        for image in ["old", "new"] {
            let id = world.create(with_gpus(Specification { image: image.into(), ..spec.clone() }, 1));
            for _ in 0..25 {
                world.settle();
                let mut used = BTreeSet::new();
                assert!(world.state.instances().filter(|i| may_start(i)).all(|i| used.insert(i.gpus[0].clone())));
                world.run_agents();
                world.pass_checks();
                world.advance(Span::seconds(3));
            }
            assert_eq!((world.deployment(id).status, world.live(id).len()), (DeploymentStatus::Running, 3));
            assert_eq!(world.state.deployments().count(), 1);
        }
    }
}
