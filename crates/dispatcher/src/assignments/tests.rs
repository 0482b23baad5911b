//! Tests of the image digests in assignments.

use super::*;
use crate::fixtures::{NODE, cluster, instance, report};

/// Returns the instances and image digests of a message.
fn sent_digests(message: Option<Assignments>) -> Vec<(String, Option<String>)> {
    message.map_or_else(Vec::new, |m| m.assignments.into_iter().map(|a| (a.instance_id, a.image_digest)).collect())
}

#[test]
fn only_waiting_instances_receive_the_digest() {
    let (mut state, mut told) = (cluster(), AssignmentSet::new(NODE));
    assert_eq!(sent_digests(Some(told.complete(&state))), [(instance(0).to_string(), None), (instance(1).to_string(), None)]);
    // Only the state of the instance changed, and the agent already knows that.
    let keys = report(&mut state, 1, InstanceState::Running, None);
    assert!(sent_digests(told.change(&state, &keys)).is_empty());
    let keys = report(&mut state, 0, InstanceState::Preparing, Some("sha256:a"));
    let digest = Some("sha256:a".to_owned());
    assert_eq!(sent_digests(told.change(&state, &keys)), [(instance(0).to_string(), digest.clone())]);
    assert!(sent_digests(told.change(&state, &keys)).is_empty(), "each digest is sent once");
    let complete = AssignmentSet::new(NODE).complete(&state);
    assert!(complete.assignments.iter().all(|assignment| assignment.image_digest == digest));
}
