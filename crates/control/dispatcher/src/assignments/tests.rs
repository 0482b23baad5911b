//! Tests of the assignments that a session sends.

use ring_state::{Action, Command};
use ring_types::{ContainerOptions, Kind, Parallel};

use super::*;
use crate::fixtures::{NODE, cluster, cluster_with, instance, report, run};

/// Returns the instances and image digests of a message.
fn sent_digests(message: Option<Assignments>) -> Vec<(String, Option<String>)> {
    message.map_or_else(Vec::new, |m| m.assignments.into_iter().map(|a| (a.instance_id, a.image_digest)).collect())
}

#[test]
fn only_waiting_instances_receive_the_digest() {
    let (mut state, mut sent) = (cluster(), AssignmentSet::new(NODE));
    assert_eq!(sent_digests(Some(sent.complete(&state))), [(instance(0).to_string(), None), (instance(1).to_string(), None)]);
    // Only the state of the instance changed, and the agent already knows that.
    let keys = report(&mut state, 1, InstanceState::Running, None);
    assert!(sent_digests(sent.change(&state, &keys)).is_empty());
    let keys = report(&mut state, 0, InstanceState::Preparing, Some("sha256:a"));
    let digest = Some("sha256:a".to_owned());
    assert_eq!(sent_digests(sent.change(&state, &keys)), [(instance(0).to_string(), digest.clone())]);
    assert!(sent_digests(sent.change(&state, &keys)).is_empty(), "each digest is sent once");
    let complete = AssignmentSet::new(NODE).complete(&state);
    assert!(complete.assignments.iter().all(|assignment| assignment.image_digest == digest));
}

fn changed(numbers: &[u32]) -> BTreeSet<RowKey> {
    numbers.iter().map(|number| RowKey::Instance(instance(*number))).collect()
}

#[test]
fn new_instances_of_several_changes_share_one_message() {
    let (state, mut sent) = (cluster(), AssignmentSet::new(NODE));
    assert_eq!((sent.change(&state, &changed(&[0])), sent.change(&state, &changed(&[1]))), (None, None));
    assert_eq!(sent_digests(sent.take_unsent(&state)), [(instance(0).to_string(), None), (instance(1).to_string(), None)]);
    assert_eq!((sent.change(&state, &changed(&[0, 1])), sent.has_unsent()), (None, false), "each instance is sent once");
}

#[test]
fn a_stop_does_not_wait_for_the_claim_window() {
    let (mut state, mut sent) = (cluster(), AssignmentSet::new(NODE));
    assert_eq!(sent.change(&state, &changed(&[0, 1])), None);
    let stop = Action::SetGoal { instance: instance(0), goal: Goal::Stop, cause: None };
    let keys = run(&mut state, Command::Plan { actions: vec![stop] });
    assert_eq!(sent_digests(sent.change(&state, &keys)), [(instance(0).to_string(), None)]);
    assert_eq!(sent_digests(sent.take_unsent(&state)), [(instance(1).to_string(), None)]);
}

#[test]
fn a_complete_list_includes_the_waiting_instances() {
    let (state, mut sent) = (cluster(), AssignmentSet::new(NODE));
    assert_eq!(sent.change(&state, &changed(&[0])), None);
    assert_eq!(sent.complete(&state).assignments.len(), 2);
    assert_eq!(sent.take_unsent(&state), None);
}

#[test]
fn indexes_have_their_own_gpus_and_share_one_specification() {
    let state = cluster_with(|spec| {
        (spec.kind, spec.replicas) = (Kind::Job, 1);
        spec.parallel = Some(Parallel { completions: 2, parallelism: 2, max_failed: None });
        spec.container = Some(Box::new(ContainerOptions { gpus: 1, ..ContainerOptions::default() }));
    });
    let sent = AssignmentSet::new(NODE).complete(&state).assignments;
    let sent: Vec<_> = sent.iter().map(|one| (one.slot, one.gpus.join(","), one.spec.is_some())).collect();
    assert_eq!(sent, [(0, "0".to_owned(), true), (1, "1".to_owned(), false)]);
    let workers = AssignmentSet::new(NODE).complete(&cluster()).assignments;
    assert!(workers.iter().all(|one| one.spec.is_some()));
}

#[test]
fn a_node_receives_each_change_of_the_volumes_to_keep() {
    let (mut state, mut sent) = (cluster(), AssignmentSet::new(NODE));
    let kept = |message: Option<Assignments>| message.and_then(|message| message.kept_volumes).map(|kept| kept.names);
    assert_eq!(kept(Some(sent.complete(&state))), Some(Vec::new()));
    let running = ring_state::InstanceReport::new(instance(0), InstanceState::Running);
    let reports = vec![ring_state::InstanceReport { volumes: [("/data".to_owned(), "0a1b".to_owned())].into(), ..running }];
    run(&mut state, Command::Report { node: NODE, epoch: None, reports });
    // The notification for the report has not arrived yet, but the removal must not overtake the list.
    let remove = Action::SetGoal { instance: instance(0), goal: Goal::Remove, cause: None };
    let keys = run(&mut state, Command::Plan { actions: vec![remove] });
    assert_eq!(kept(sent.change(&state, &keys)), Some(vec!["0a1b".to_owned()]));
    assert_eq!(sent.change(&state, &keys), None, "an unchanged list is not sent again");
}

#[test]
fn a_node_keeps_a_removed_container_until_its_successor_has_started() {
    let (mut state, mut sent) = (cluster_with(|spec| spec.stable_name = true), AssignmentSet::new(NODE));
    let tell = |state: &mut State, report| run(state, Command::Report { node: NODE, epoch: None, reports: vec![report] });
    let started = |number, state| ring_state::InstanceReport {
        started_at: Some(ring_types::Timestamp(1)),
        ..ring_state::InstanceReport::new(instance(number), state)
    };
    let (outcome, finished_at) = (ring_types::ExitOutcome::Code(1), ring_types::Timestamp(1));
    let exit = Some(ring_types::ExitStatus { outcome, started_at: None, finished_at, node: NODE });
    tell(&mut state, ring_state::InstanceReport { exit, ..started(0, InstanceState::Exited) });
    let (id, deployment) = (instance(2), crate::fixtures::DEPLOYMENT);
    let create = Action::CreateInstance { id, deployment, slot: 0, attempt: 2, node: NODE, restart: true, hold: false };
    let remove = Action::SetGoal { instance: instance(0), goal: Goal::Remove, cause: None };
    run(&mut state, Command::Plan { actions: vec![remove, create] });
    let all = sent.complete(&state).assignments;
    assert!(all[0].holds_files);
    assert_eq!(all[2].file_sources, [instance(0).to_string()]);

    let epoch = state.node(NODE).unwrap().epoch;
    run(&mut state, Command::Claim { node: NODE, epoch, instances: vec![id] });
    assert_eq!(sent.change(&state, &changed(&[0, 2])), None);
    tell(&mut state, started(2, InstanceState::Running));
    let released = sent.change(&state, &changed(&[0, 2])).unwrap().assignments;
    assert_eq!(released.iter().map(|one| one.holds_files).collect::<Vec<_>>(), [false]);
}
