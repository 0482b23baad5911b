//! Tests stopped workers, and jobs that ring interrupts.

use ring_state::{Command, Reply};
use ring_types::{DeploymentId, DeploymentStatus, ExitOutcome, InstanceState, Reason, Span, Specification};

use crate::data_world::with_folder;
use crate::world::{World, job};

fn running_job(world: &mut World, retries: u32) -> DeploymentId {
    let id = world.create(Specification { retries, ..job("migrate") });
    world.settle();
    world.run_all(id);
    world.advance(Span::seconds(5));
    id
}

#[test]
fn a_stopped_worker_keeps_its_output_and_starts_with_its_data() {
    let starts: [fn(&mut World); 2] = [
        |world| {
            drop(world.apply(Command::StartDeployment {
                id: world.db(),
                empty: false,
                slot: None,
                missing: Vec::new(),
                intact: Vec::new(),
            }));
        },
        |world| _ = world.change(with_folder(2, "v1"), false),
    ];
    for start in starts {
        let mut world = World::with_nodes(3);
        let id = world.create(with_folder(2, "v1"));
        world.run_for(5);
        let data = world.data();
        world.apply(Command::StopDeployment { id });
        world.run_for(5);
        let states: Vec<_> = world.instances(id).iter().map(|i| i.state).collect();
        assert_eq!((states, Reason::word(world.deployment(id).reason)), (vec![InstanceState::Exited; 2], "stopped"));
        start(&mut world);
        world.run_for(5);
        let started = world.deployment(id);
        assert_eq!((world.data(), started.status, started.restart_count), (data, DeploymentStatus::Running, 0));
    }
}

#[test]
fn a_stopped_job_fails_with_its_real_exit_code_and_is_not_retried() {
    let mut world = World::with_nodes(1);
    let id = running_job(&mut world, 2);
    world.apply(Command::StopDeployment { id });
    world.run_for(10);
    let job = world.deployment(id);
    assert_eq!((job.status, Reason::word(job.reason)), (DeploymentStatus::Failed, "cancelled"));
    assert_eq!((job.exit.as_ref().unwrap().code(), world.instances(id).len()), (Some(0), 1));
    let Reply::Refused(refusal) =
        world.apply(Command::StartDeployment { id, empty: false, slot: None, missing: Vec::new(), intact: Vec::new() })
    else {
        panic!()
    };
    assert!(refusal.to_string().contains("ring deployment rerun ns/migrate"), "{refusal}");
}

#[test]
fn a_drained_job_that_exits_with_zero_has_failed_and_uses_its_retries() {
    for retries in [0, 1] {
        let mut world = World::with_nodes(2);
        let id = running_job(&mut world, retries);
        let first = world.live(id)[0].clone();
        world.drain_within(first.node, 0);
        world.run_for(5);
        let job = world.deployment(id);
        if retries == 0 {
            assert_eq!((job.status, Reason::word(job.reason)), (DeploymentStatus::Failed, "drained"));
            assert_eq!(job.exit.as_ref().unwrap().code(), Some(0));
        } else {
            assert_eq!((job.status, world.live(id)[0].attempt), (DeploymentStatus::Running, 2));
        }
    }
}

#[test]
fn a_job_that_stopped_on_disconnect_has_failed_with_any_exit_code() {
    let mut world = World::with_nodes(1);
    let id = running_job(&mut world, 0);
    world.end_disconnected(world.live(id)[0].id, ExitOutcome::Code(0));
    world.settle();
    assert_eq!(
        (world.deployment(id).status, Reason::word(world.deployment(id).reason)),
        (DeploymentStatus::Failed, "disconnected")
    );
}

#[test]
fn a_job_that_ended_before_the_stop_has_completed() {
    let stops: [fn(&mut World, DeploymentId); 2] = [
        |world, id| drop(world.apply(Command::StopDeployment { id })),
        |world, id| world.drain_within(world.live(id)[0].node, 0),
    ];
    for stop in stops {
        let mut world = World::with_nodes(1);
        let id = running_job(&mut world, 0);
        let (instance, ended_at) = (world.live(id)[0].id, world.now);
        world.advance(Span::seconds(3));
        stop(&mut world, id);
        world.settle();
        world.end_at(instance, ExitOutcome::Code(0), ended_at);
        world.settle();
        assert_eq!(world.deployment(id).status, DeploymentStatus::Completed);
    }
}
