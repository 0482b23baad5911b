//! Records the runtimes that do not answer.

use std::sync::Arc;

use ring_types::{NodeInfo, RuntimeKind};

use super::{CommandResult, Tx};
use crate::{LostRuntime, Node, Reply, Row, RuntimeOutage};

impl Tx<'_> {
    /// The outages of a node after its agent has sent `info`. A runtime that never worked there has none.
    pub(super) fn outages_after(&self, node: &Node, info: &NodeInfo) -> Vec<RuntimeOutage> {
        let works = |info: &NodeInfo, kind| info.runtimes.iter().any(|report| report.kind == kind && report.problem.is_none());
        let has_instances = |kind| {
            let live = self.state.instances_on(node.id).filter(|i| i.uses_resources());
            live.filter_map(|i| self.state.deployment(i.deployment)).any(|d| d.spec.runtime == kind)
        };
        // An operator may remove a runtime without instances. The agent then no longer lists it.
        let is_listed = |kind| info.runtimes.iter().any(|report| report.kind == kind);
        let has_worked = |kind| works(&node.info, kind) || node.outage(kind).is_some();
        let is_out = |&kind: &RuntimeKind| !works(info, kind) && ((is_listed(kind) && has_worked(kind)) || has_instances(kind));
        let kinds = RuntimeKind::ALL.iter().copied().filter(is_out);
        kinds
            .map(|runtime| node.outage(runtime).copied().unwrap_or(RuntimeOutage { runtime, since: self.at, lost: false }))
            .collect()
    }

    pub(super) fn lose_runtime(&mut self, request: &LostRuntime) -> CommandResult {
        let Some(mut node) = self.state.node(request.node).map(|node| Node::clone(node)) else { return Ok(Reply::Done) };
        let is_meant = |outage: &&mut RuntimeOutage| (outage.runtime, outage.since) == (request.runtime, request.since);
        if let Some(outage) = node.outages.iter_mut().find(is_meant) {
            outage.lost = true;
            node.version = self.revision;
            self.put(Row::Node(Arc::new(node)));
        }
        Ok(Reply::Done)
    }
}
