//! Tests the ends that a host causes, and the drain for its shutdown.

use ring_state::{Command, InstanceReport, NodeUpdate};
use ring_types::{
    DeploymentStatus, ExitOutcome, ExitStatus, InstanceId, InstanceState, Interruption, NodeId, NodeStatus, Port, Protocol,
    Reason, RestartOn, Span, Specification,
};

use crate::world::{World, job, worker};

const OOM: ExitOutcome = ExitOutcome::Signal { signal: 9, oom_killed: true };

fn interrupt(world: &mut World, id: InstanceId, outcome: ExitOutcome, cause: Interruption) {
    let instance = world.state.instance(id).unwrap().clone();
    let exit = Some(ExitStatus { outcome, started_at: instance.started_at, finished_at: world.now, node: instance.node });
    world.send_report(InstanceReport { exit, interruption: Some(cause), ..InstanceReport::new(id, InstanceState::Exited) });
    world.settle();
}

fn start(world: &mut World, spec: Specification) -> (ring_types::DeploymentId, InstanceId) {
    let id = world.create(spec);
    world.settle();
    world.run_all(id);
    world.settle();
    (id, world.live(id)[0].id)
}

fn shut_down(world: &mut World, node: NodeId) {
    world.apply(Command::UpdateNode(NodeUpdate {
        drain: Some(Span::ZERO),
        until_return: true,
        shutdown: true,
        ..NodeUpdate::new(node)
    }));
    world.settle();
}

#[test]
fn an_interrupted_job_fails_with_its_real_exit_code() {
    for (cause, reason, words) in [
        (Interruption::HostShutdown, "host_shutdown", "shutdown of its host"),
        (Interruption::EngineRestart, "engine_restarted", "container engine"),
        (Interruption::Signal, "interrupted", "outside of ring"),
    ] {
        let mut world = World::with_nodes(1);
        let (id, instance) = start(&mut world, job("migrate"));
        interrupt(&mut world, instance, ExitOutcome::Code(0), cause);
        let job = world.deployment(id);
        assert_eq!((job.status, Reason::word(job.reason)), (DeploymentStatus::Failed, reason));
        assert_eq!(job.exit.as_ref().and_then(ExitStatus::code), Some(0));
        assert!(job.message.contains(words), "{}", job.message);
    }
}

#[test]
fn an_interrupted_job_uses_a_retry() {
    let mut world = World::with_nodes(1);
    let (id, instance) = start(&mut world, Specification { retries: 1, ..job("backup") });
    interrupt(&mut world, instance, ExitOutcome::Code(0), Interruption::HostShutdown);
    world.advance(Span::seconds(60));
    world.settle();
    assert_eq!(world.live(id)[0].attempt, 2);
}

#[test]
fn a_stop_of_host_or_engine_neither_finishes_nor_crashes_a_worker() {
    for cause in [Interruption::HostShutdown, Interruption::EngineRestart] {
        let mut world = World::with_nodes(1);
        let (id, instance) = start(&mut world, Specification { restart_on: RestartOn::Never, ..worker("w", 1) });
        interrupt(&mut world, instance, ExitOutcome::Code(0), cause);
        assert_eq!((world.live(id).len(), world.deployment(id).restart_count), (1, 0));
    }
}

#[test]
fn the_message_tells_a_full_host_from_an_exceeded_limit() {
    for spec in [job("j"), worker("w", 1), Specification { restart_on: RestartOn::Never, ..worker("w", 1) }] {
        let mut world = World::with_nodes(1);
        let (id, instance) = start(&mut world, spec);
        interrupt(&mut world, instance, OOM, Interruption::HostMemory);
        let ended = world.deployment(id);
        assert_eq!(ended.reason, Some(Reason::OomKilled));
        assert!(ended.message.contains("its host ran out of memory") && !ended.message.contains("raise"), "{}", ended.message);
    }
}

#[test]
fn a_node_returns_from_a_shutdown_with_its_cordon() {
    for (before, during, schedulable) in [(false, false, true), (true, false, false), (false, true, false)] {
        let mut world = World::new();
        let node = world.node("n", 1000, 1000, &[]);
        let cordon = Command::UpdateNode(NodeUpdate { schedulable: Some(false), ..NodeUpdate::new(node) });
        before.then(|| world.apply(cordon.clone()));
        shut_down(&mut world, node);
        during.then(|| world.apply(cordon.clone()));
        shut_down(&mut world, node);
        world.register(node, 1000, 1000);
        let node = world.state.node(node).unwrap();
        assert_eq!((node.drain, node.schedulable), (None, schedulable));
    }
}

#[test]
fn a_single_replica_with_a_published_port_waits_for_its_rebooting_host() {
    let mut world = World::with_nodes(2);
    let ports = vec![Port { published: 80, target: 80, host_ip: "0.0.0.0".to_owned(), protocol: Protocol::Tcp }];
    let (id, instance) = start(&mut world, Specification { ports, ..worker("w", 1) });
    let node = world.state.instance(instance).unwrap().node;
    shut_down(&mut world, node);
    world.finish_jobs();
    assert!(world.live(id).is_empty());
    world.set_node(node, NodeStatus::Lost);
    world.settle();
    assert_ne!(world.live(id)[0].node, node);
}
