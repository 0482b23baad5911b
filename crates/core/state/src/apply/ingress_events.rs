//! Tells webhooks which ingress nodes work, so that a script can change DNS.

use std::collections::BTreeMap;

use ring_types::{HookKind, Name, NodeStatus, ProblemKind, SubjectKind};

use super::Tx;
use super::webhook_events::WebhookEvent;
use crate::{HookObject, Node, State};

/// The address of each ingress node that works, by its name.
type WorkingIngress = BTreeMap<Name, String>;

impl State {
    /// None if no webhook receives the changes.
    pub(super) fn watched_ingress(&self) -> Option<WorkingIngress> {
        self.webhooks().find(|webhook| webhook.subscribes_to(HookKind::IngressChanged))?;
        let working = self.ingress_nodes().filter(|node| self.serves_routes(node));
        Some(working.map(|node| (node.name.clone(), node.info.address.clone())).collect())
    }

    /// A host that shuts down leaves the list first, so that its clients can move before it is gone.
    fn serves_routes(&self, node: &Node) -> bool {
        let open = self.problems().filter(|problem| problem.ended_at.is_none()).map(|problem| &problem.symptom);
        let mut failed = open.filter(|one| one.kind == ProblemKind::IngressDown && one.subject.kind == SubjectKind::Node);
        node.status == NodeStatus::Ready
            && !node.drain.is_some_and(|drain| drain.shutdown)
            && !failed.any(|one| one.subject.name == node.name.as_str())
    }
}

impl Tx<'_> {
    pub(super) fn emit_ingress_change(&mut self, before: Option<WorkingIngress>) {
        let Some((before, id)) = before.zip(self.state.meta().map(|meta| meta.cluster)) else { return };
        let Some(after) = self.state.watched_ingress().filter(|after| *after != before) else { return };
        let list = |nodes: &WorkingIngress| {
            nodes.iter().map(|(name, address)| format!("{name}={address}")).collect::<Vec<_>>().join(" ")
        };
        let plain = WebhookEvent::new(HookKind::IngressChanged, HookObject::Cluster { id });
        self.emit(WebhookEvent { before: Some(list(&before)), after: Some(list(&after)), ..plain });
    }
}
