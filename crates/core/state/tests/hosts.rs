//! Tests which host may run a node, and what the state believes of its ledger.

use std::collections::BTreeMap;

use crate::common::{World, instance_id, job, join_token, name, node_id, worker};
use ring_state::{
    AgentRun, Command, HostCommand, HostFingerprint, JoinRole, JoinToken, NodeChange, RefusalCode, Registration, ReplaceNode,
    Reply,
};
use ring_types::{
    Epoch, ExitOutcome, Goal, InstanceState, NodeId, NodeStatus, RequestId, RestartOn, Span, Specification, StartFailure,
    UnknownExit,
};
use uuid::Uuid;

const HOST: HostFingerprint = HostFingerprint { machine: 1, boot: 1, directory: 1 };
const REBOOTED: HostFingerprint = HostFingerprint { machine: 1, boot: 2, directory: 2 };
const OTHER_DIRECTORY: HostFingerprint = HostFingerprint { machine: 3, boot: 1, directory: 3 };
const OTHER_MACHINE: HostFingerprint = HostFingerprint { machine: 4, boot: 4, directory: 4 };
const KEY: [u8; 32] = [1; 32];
const NEW_KEY: [u8; 32] = [2; 32];

/// What a data directory says about the registered run.
#[derive(Clone, Copy, Debug)]
enum Previous {
    Missing,
    Open,
    Closed,
}

fn run_id(n: u128) -> RequestId {
    RequestId(Uuid::from_u128(n))
}

fn register(world: &mut World, run: u128, key: [u8; 32], fingerprint: Option<HostFingerprint>, previous: Previous) -> Reply {
    let node = world.state.node(node_id(1)).unwrap().clone();
    let known = (!matches!(previous, Previous::Missing))
        .then_some(AgentRun { id: node.boot, closed: matches!(previous, Previous::Closed) });
    let (run, info, earlier_runs) = (run_id(run), node.info.clone(), known.into_iter().collect());
    let request = Registration { node: node.id, run, info, key, fingerprint, earlier_runs };
    world.run(Command::Host(HostCommand::Register(Box::new(request))))
}

/// A node on [`HOST`] with one claimed job.
fn claimed_job(status: NodeStatus) -> (World, NodeId) {
    let mut world = World::new();
    let node = world.node(1);
    assert_eq!(register(&mut world, 1, KEY, Some(HOST), Previous::Missing), Reply::Epoch(Epoch(1)));
    let (id, _) = world.apply(10, job("once"));
    world.create(20, id, node);
    assert!(world.claim(node, 1, 20));
    let change = NodeChange { node, epoch: Epoch(1), status, held: false, silent_since: None };
    world.run(Command::SetNodeStatus { changes: vec![change] });
    (world, node)
}

fn refusal(reply: Reply) -> RefusalCode {
    let Reply::Refused(refusal) = reply else { panic!("{reply:?}") };
    refusal.code
}

#[test]
fn a_host_is_admitted_by_its_fingerprint_and_starts_claimed_jobs_only_with_a_complete_ledger() {
    use NodeStatus::{Lost, Ready, Unreachable};
    use Previous::{Closed, Missing, Open};
    // None: rejected. Otherwise whether the job may start.
    let cases = [
        (Some(HOST), Open, Ready, Some(true)),
        (Some(HOST), Missing, Ready, Some(false)),
        (Some(REBOOTED), Closed, Ready, None),
        (Some(REBOOTED), Closed, Unreachable, Some(true)),
        (Some(REBOOTED), Open, Unreachable, Some(false)),
        (Some(REBOOTED), Missing, Unreachable, Some(false)),
        (Some(OTHER_DIRECTORY), Closed, Ready, None),
        (Some(OTHER_DIRECTORY), Closed, Unreachable, Some(true)),
        (Some(OTHER_DIRECTORY), Open, Lost, None),
        (Some(OTHER_MACHINE), Closed, Unreachable, None),
        (Some(OTHER_MACHINE), Closed, Lost, Some(false)),
        (Some(OTHER_MACHINE), Open, Lost, None),
        (Some(OTHER_MACHINE), Missing, Lost, None),
        (None, Missing, Ready, None),
        (None, Missing, Unreachable, Some(true)),
    ];
    for (fingerprint, previous, status, expected) in cases {
        let (mut world, node) = claimed_job(status);
        let case = format!("{fingerprint:?}, {previous:?}, {status:?}");
        let found = match register(&mut world, 2, KEY, fingerprint, previous) {
            Reply::Epoch(epoch) => Some(world.claim(node, epoch.0, 20)),
            _ => None,
        };
        assert_eq!(found, expected, "{case}");
        let outcome = world.instance(20).exit.as_ref().map(|exit| exit.outcome.clone());
        assert_eq!(outcome, (found == Some(false)).then_some(ExitOutcome::Unknown(UnknownExit::LedgerLost)), "{case}");
        assert_eq!(world.state.node(node).unwrap().boot, run_id(if found.is_some() { 2 } else { 1 }), "{case}");
    }
}

#[test]
fn an_old_ledger_can_report_an_exit_status_but_not_that_a_job_never_started() {
    let not_started = ExitOutcome::NotStarted { cause: StartFailure::NodeGone, message: String::new() };
    let cases = [(not_started, ExitOutcome::Unknown(UnknownExit::LedgerLost)), (ExitOutcome::Code(0), ExitOutcome::Code(0))];
    for (reported, stored) in cases {
        let (mut world, node) = claimed_job(NodeStatus::Unreachable);
        register(&mut world, 2, KEY, Some(REBOOTED), Previous::Missing);
        world.report(node, 20, InstanceState::Exited, Some(reported));
        assert_eq!(world.instance(20).exit.as_ref().unwrap().outcome, stored);
    }
}

/// A worker that never started would free its slot for a node without its data.
#[test]
fn an_old_ledger_can_neither_start_a_claimed_worker_again_nor_report_that_it_never_started() {
    let not_started = ExitOutcome::NotStarted { cause: StartFailure::NodeGone, message: String::new() };
    let restored = || {
        let mut world = World::new();
        let node = world.node(1);
        register(&mut world, 1, KEY, Some(HOST), Previous::Missing);
        let (id, _) = world.apply(10, worker("db", 1));
        world.create(20, id, node);
        assert!(world.claim(node, 1, 20));
        assert_eq!(register(&mut world, 2, KEY, Some(HOST), Previous::Missing), Reply::Epoch(Epoch(2)));
        (world, node)
    };
    let (mut world, node) = restored();
    assert!(!world.claim(node, 2, 20));

    let (mut world, node) = restored();
    world.report(node, 20, InstanceState::Exited, Some(not_started));
    let expected = ExitOutcome::Unknown(UnknownExit::LedgerLost);
    assert_eq!(world.instance(20).exit.as_ref().unwrap().outcome, expected);
}

#[test]
fn a_registration_without_a_host_cannot_take_a_node() {
    let (mut world, node) = claimed_job(NodeStatus::Ready);
    let info = world.state.node(node).unwrap().info.clone();
    assert_eq!(refusal(world.run(Command::RegisterNode { node, boot: run_id(2), info })), RefusalCode::Stale);
}

#[test]
fn a_rejected_copy_is_a_problem_for_one_day() {
    let (mut world, node) = claimed_job(NodeStatus::Ready);
    assert_eq!(world.state.node(node).unwrap().recent_copy(world.state.clock()), None);
    world.run(Command::Host(HostCommand::NoteCopy { node, address: "192.0.2.7".into() }));
    let (node, now) = (world.state.node(node).unwrap(), world.state.clock());
    assert_eq!(node.recent_copy(now).unwrap().address, "192.0.2.7");
    assert_eq!(node.recent_copy(now + Span::seconds(24 * 3600)), None);
}

fn replace(world: &mut World, allowed: Option<NodeId>) -> Reply {
    let token = JoinToken { role: JoinRole::Agent, replaces: allowed, ..join_token() };
    world.run(Command::CreateJoinToken(token.clone()));
    let (node, labels) = (node_id(1), BTreeMap::new());
    let request = ReplaceNode { token: Some(token.id), node, name: name("other"), key: NEW_KEY, member: None, labels };
    world.run(Command::Host(HostCommand::Replace(request)))
}

#[test]
fn a_replacement_needs_a_token_for_its_node_and_locks_the_former_key_out() {
    let (mut world, node) = claimed_job(NodeStatus::Unreachable);
    for allowed in [None, Some(node_id(2))] {
        assert_eq!(refusal(replace(&mut world, allowed)), RefusalCode::Forbidden);
    }
    assert_eq!(replace(&mut world, Some(node)), Reply::Node(node, name("n1")));
    assert!(!world.claim(node, 1, 20), "the former session has ended");
    assert_eq!(refusal(register(&mut world, 1, KEY, Some(HOST), Previous::Open)), RefusalCode::Forbidden);
    let Reply::Epoch(epoch) = register(&mut world, 2, NEW_KEY, Some(OTHER_MACHINE), Previous::Missing) else {
        panic!("rejected")
    };
    assert!(!world.claim(node, epoch.0, 20), "the former host may have started the job");
}

#[test]
fn a_removed_node_returns_with_its_name_and_stops_its_former_instances() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(10, worker("web", 1));
    world.create(20, id, node);
    assert!(world.claim(node, 1, 20));
    world.run(Command::RemoveNode { node });
    assert_eq!(world.state.find_replaceable_node("n1"), Some(node));
    assert_eq!(world.state.find_replaceable_node(&node_id(2).to_string()), None);
    assert_eq!(replace(&mut world, Some(node)), Reply::Node(node, name("n1")));
    assert_eq!(world.state.instance(instance_id(20)).unwrap().goal, Goal::Stop);
    assert!(world.state.removed_nodes().is_empty());
}

#[test]
fn the_return_of_a_removed_node_repeats_no_finished_worker() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(10, Specification { restart_on: RestartOn::Never, ..worker("seed", 1) });
    world.create(20, id, node);
    assert!(world.claim(node, 1, 20));
    world.report(node, 20, InstanceState::Exited, Some(ExitOutcome::Code(0)));
    world.run(Command::RemoveNode { node });
    assert_eq!(replace(&mut world, Some(node)), Reply::Node(node, name("n1")));
    assert!(world.state.has_completed(world.state.deployment(id).unwrap()));
}
