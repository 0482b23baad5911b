//! The symptoms of nodes.

use std::collections::BTreeSet;

use ring_api::model::NodeProblem;
use ring_state::{Node, State, Subject, Symptom};
use ring_types::{Kind, NodeStatus, ProblemKind, SubjectKind};

use crate::view;

/// The number of workers that the problem of a node names.
const MAX_NAMED: usize = 10;

pub(super) fn symptoms(state: &State) -> Vec<Symptom> {
    let mut found = Vec::new();
    for node in state.nodes() {
        let is_down = matches!(node.status, NodeStatus::Unreachable | NodeStatus::Lost);
        // A drill has none of the real hosts.
        found.extend((is_down && state.drill().is_none()).then(|| down(state, node)));
        found.extend(view::node_problems(state, node, true).into_iter().map(|problem| fault(node, problem)));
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

/// The workers of the node send no alerts of their own, so this one names them.
fn down(state: &State, node: &Node) -> Symptom {
    let deployments =
        state.instances_on(node.id).filter(|one| one.uses_resources()).filter_map(|one| state.deployment(one.deployment));
    let workers: BTreeSet<_> =
        deployments.filter(|one| one.spec.kind == Kind::Worker).map(|one| Subject::of(one).to_string()).collect();
    let named = workers.iter().take(MAX_NAMED).map(String::as_str).collect::<Vec<_>>().join(", ");
    let cause = match workers.len() {
        0 => "its agent sends no heartbeats".to_owned(),
        1..=MAX_NAMED => format!("its agent sends no heartbeats; it ran {named}"),
        count => format!("its agent sends no heartbeats; it ran {named} and {} more", count - MAX_NAMED),
    };
    let (summary, next) = (format!("is {}", node.status), format!("ring node inspect {}", node.name));
    let since = Some(node.unreachable_since().unwrap_or(node.status_since));
    Symptom { since, ..Symptom::new(ProblemKind::NodeDown, subject(node), summary, cause, next) }
}

fn fault(node: &Node, problem: NodeProblem) -> Symptom {
    let kind = match problem.kind.as_str() {
        NodeProblem::RUNTIME_DOWN => ProblemKind::RuntimeDown,
        view::NETWORK_BLOCKED => ProblemKind::NetworkBlocked,
        view::DISK_PRESSURE => ProblemKind::DiskPressure,
        _ => ProblemKind::NodeFault,
    };
    // A host can have several faults in its packet filter, and each needs its own repair.
    let is_filter = node.info.network.iter().flat_map(|network| &network.faults).any(|one| one.cause == problem.message);
    let (part, since) = (if is_filter { &problem.message } else { &problem.summary }.clone(), problem.since);
    Symptom { part, since, ..Symptom::new(kind, subject(node), problem.summary, problem.message, problem.next_step) }
}
