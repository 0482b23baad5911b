//! The symptoms of nodes.

use std::collections::BTreeSet;

use ring_api::model::NodeProblem;
use ring_planner::problems::Pace;
use ring_state::{Node, State, Subject, Symptom};
use ring_types::{Kind, NodeStatus, ProblemKind, SubjectKind, Timestamp};

use super::stranded::Stranded;
use crate::view;

/// The number of workers that the problem of a node names.
const MAX_NAMED: usize = 10;

pub(super) fn symptoms(state: &State, now: Timestamp, pace: Pace) -> Vec<Symptom> {
    let mut found = Vec::new();
    for node in state.nodes() {
        let is_down = node.status.is_down();
        // A drill has none of the real hosts.
        found.extend((is_down && state.drill().is_none()).then(|| down(state, node, now, pace)));
        found.extend(view::node_problems(state, node, true).into_iter().map(|problem| fault(state, node, problem)));
        let unusable =
            node.info.runtimes.iter().filter(|one| node.status == NodeStatus::Ready && node.outage(one.kind).is_none());
        found.extend(unusable.filter_map(|runtime| {
            let (summary, next) = (format!("cannot use {}", runtime.kind), "run `ring doctor` on the host");
            let plain = Symptom::new(ProblemKind::RuntimeUnusable, subject(node), summary, runtime.problem.as_ref()?, next);
            Some(Symptom { part: format!("unusable {}", runtime.kind), ..plain })
        }));
    }
    found
}

pub(super) fn subject(node: &Node) -> Subject {
    Subject::global(SubjectKind::Node, &node.name)
}

/// The workers on a node or a runtime that is down send no alerts of their own, so its problem names them.
fn affected_workers(state: &State, node: &Node, runtime: Option<&str>) -> Option<String> {
    let deployments =
        state.instances_on(node.id).filter(|one| one.uses_resources()).filter_map(|one| state.deployment(one.deployment));
    let affected =
        deployments.filter(|one| one.spec.kind == Kind::Worker && runtime.is_none_or(|kind| one.spec.runtime.as_str() == kind));
    let workers: BTreeSet<_> = affected.map(|one| Subject::of(one).to_string()).collect();
    let named = workers.iter().take(MAX_NAMED).map(String::as_str).collect::<Vec<_>>().join(", ");
    match workers.len() {
        0 => None,
        1..=MAX_NAMED => Some(format!("it ran {named}")),
        count => Some(format!("it ran {named} and {} more", count - MAX_NAMED)),
    }
}

/// The only alert for a host, so it begins with what the users of the site notice.
fn down(state: &State, node: &Node, now: Timestamp, pace: Pace) -> Symptom {
    let workers = affected_workers(state, node, None).map_or_default(|named| format!("; {named}"));
    let control = if node.member.is_some() { "; the host is also a control node" } else { "" };
    let cause = format!("its agent sends no heartbeats{workers}{control}");
    let (summary, cause, next) = match Stranded::on(state, node) {
        _ if node.awaits_admission() && node.status == NodeStatus::Unreachable => (
            "waits for its admission".to_owned(),
            format!("the cluster was restored from a copy, so the host gets no changes and no cluster network{workers}"),
            view::admission_step(node),
        ),
        Some(stranded) => (
            format!("is {}, so {}", node.status, stranded.summary()),
            format!("{}; {cause}", stranded.backups()),
            stranded.next_step(),
        ),
        None => (format!("is {}", node.status), cause, format!("start the host; for details: ring node inspect {}", node.name)),
    };
    let since = node.unreachable_since().unwrap_or(node.status_since);
    let is_rebooting = node.drain.is_some_and(|drain| drain.shutdown) && now < since + pace.minutes(2);
    let plain = Symptom::new(ProblemKind::NodeDown, subject(node), summary, cause, next);
    Symptom { since: Some(since), is_covered: is_rebooting, ..plain }
}

fn fault(state: &State, node: &Node, problem: NodeProblem) -> Symptom {
    let kind = match problem.kind.as_str() {
        NodeProblem::RUNTIME_DOWN => ProblemKind::RuntimeDown,
        NodeProblem::OTHER_FORMAT => ProblemKind::NodeFormat,
        view::NETWORK_BLOCKED => ProblemKind::NetworkBlocked,
        view::DISK_PRESSURE => ProblemKind::DiskPressure,
        _ => ProblemKind::NodeFault,
    };
    // A host can have several faults in its packet filter, and each needs its own repair.
    let is_filter = node.info.network.iter().flat_map(|network| &network.faults).any(|one| one.cause == problem.message);
    let (part, since) = (if is_filter { &problem.message } else { &problem.summary }.clone(), problem.since);
    let workers = problem
        .runtime
        .as_deref()
        .filter(|_| kind == ProblemKind::RuntimeDown)
        .and_then(|runtime| affected_workers(state, node, Some(runtime)));
    // A long cause loses its end.
    let cause = workers.map_or_default(|named| format!("{named}; ")) + &problem.message;
    Symptom { part, since, ..Symptom::new(kind, subject(node), problem.summary, cause, problem.next_step) }
}
