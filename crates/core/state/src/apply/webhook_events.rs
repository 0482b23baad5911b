//! Events for webhooks. Without a subscribed webhook, no event is created and no number is used.

use std::sync::Arc;

use ring_types::{DeploymentStatus, HookKind, InstanceId, MemberId, NodeId, NodeStatus, Reason, Span, SubjectKind, TimelineKind};

use super::Tx;
use super::timeline::Happening;
use crate::{Deployment, EventLevel, HookObject, Instance, Node, Subject, Webhook};

/// An event without a number.
pub(super) struct WebhookEvent {
    pub(super) kind: HookKind,
    pub(super) object: HookObject,
    pub(super) before: Option<String>,
    pub(super) after: Option<String>,
    pub(super) reason: String,
    pub(super) message: String,
    pub(super) instance: Option<InstanceId>,
    pub(super) node: Option<NodeId>,
}

impl WebhookEvent {
    pub(super) fn new(kind: HookKind, object: HookObject) -> Self {
        let (reason, message) = (String::new(), String::new());
        Self { kind, object, before: None, after: None, reason, message, instance: None, node: None }
    }
}

impl Tx<'_> {
    /// Sends an event to all webhooks that subscribe to its kind.
    pub(super) fn emit(&mut self, event: WebhookEvent) {
        let wants = |webhook: &&Arc<Webhook>| webhook.subscribes_to(event.kind) && webhook.channel.covers(&event.object);
        let subscribers: Vec<_> = self.state.webhooks().filter(wants).cloned().collect();
        if !subscribers.is_empty() && self.state.drill().is_none() {
            self.enqueue(&subscribers, event);
        }
    }

    /// Emits a status change. `before` is None for a new deployment.
    pub(super) fn emit_status(&mut self, after: &Deployment, before: Option<DeploymentStatus>) {
        if self.state.webhooks.is_empty() || before == Some(after.status) {
            return;
        }
        let new_event = |kind| WebhookEvent {
            before: before.map(|status| status.to_string()),
            after: Some(after.status.to_string()),
            reason: Reason::word(after.reason).to_owned(),
            message: after.message.clone(),
            ..WebhookEvent::new(kind, object(after))
        };
        let (changed, error) = (new_event(HookKind::StatusChanged), new_event(HookKind::Error));
        self.emit(changed);
        // The user of a console has seen its result.
        if is_error(after.status) && !after.spec.is_attached() {
            self.emit(error);
        }
    }

    /// Emits the error of a worker whose status shows none, as in a crash loop without a limit of restarts.
    pub(super) fn emit_failing_worker(&mut self, worker: &Deployment, reason: &str, message: &str) {
        if !is_error(worker.status) {
            let (status, reason, message) = (Some(worker.status.to_string()), reason.to_owned(), message.to_owned());
            let event = WebhookEvent::new(HookKind::Error, object(worker));
            self.emit(WebhookEvent { before: status.clone(), after: status, reason, message, ..event });
        }
    }

    /// Emits a change of the requested number of instances.
    pub(super) fn emit_scaled(&mut self, deployment: &Deployment, (from, to): (u32, u32), reason: &str, message: &str) {
        if self.state.webhooks.is_empty() {
            return;
        }
        self.emit(WebhookEvent {
            before: Some(from.to_string()),
            after: Some(to.to_string()),
            reason: reason.to_owned(),
            message: message.to_owned(),
            ..WebhookEvent::new(HookKind::Scaled, object(deployment))
        });
    }

    /// Emits a step of a rolling update: `started`, `completed`, `failed` or `called_off`.
    pub(super) fn emit_rollout(&mut self, child: &Deployment, before: Option<&str>, after: &str, message: &str) {
        if self.state.webhooks.is_empty() {
            return;
        }
        self.emit(WebhookEvent {
            before: before.map(str::to_owned),
            after: Some(after.to_owned()),
            reason: if after == "failed" { Reason::word(child.reason).to_owned() } else { String::new() },
            message: message.to_owned(),
            ..WebhookEvent::new(HookKind::RollingUpdate, object(child))
        });
    }

    /// Emits a failed health check.
    pub(super) fn emit_failed_check(&mut self, instance: &Instance, message: &str) {
        if self.state.webhooks.is_empty() {
            return;
        }
        let Some(deployment) = self.state.deployment(instance.deployment).cloned() else { return };
        self.emit(WebhookEvent {
            message: message.to_owned(),
            instance: Some(instance.id),
            node: Some(instance.node),
            ..WebhookEvent::new(HookKind::HealthCheckFailed, object(&deployment))
        });
    }

    /// Emits a status change of a node. None stands for a node that did not exist before or no longer exists.
    pub(super) fn emit_node_status(&mut self, node: &Node, before: Option<NodeStatus>, after: Option<NodeStatus>) {
        if before == after {
            return;
        }
        self.record_node_status(node, before, after);
        let reason = match (before, after) {
            (None, _) => "joined",
            (_, None) => "removed",
            _ => "",
        };
        self.emit(WebhookEvent {
            before: before.map(|status| status.to_string()),
            after: after.map(|status| status.to_string()),
            reason: reason.to_owned(),
            node: Some(node.id),
            ..WebhookEvent::new(HookKind::NodeStatusChanged, HookObject::Node { id: node.id, name: node.name.clone() })
        });
    }

    fn record_node_status(&mut self, node: &Node, before: Option<NodeStatus>, after: Option<NodeStatus>) {
        let absence = Span::seconds(self.at.since(node.status_since).0 / 1000);
        let (level, message) = match (before, after) {
            (None, _) => return,
            (_, None) => (EventLevel::Info, "removed".to_owned()),
            (Some(NodeStatus::Joining), Some(NodeStatus::Ready)) => (EventLevel::Info, "joined".to_owned()),
            (Some(before), Some(NodeStatus::Ready)) => (EventLevel::Info, format!("ready again, after {absence} as {before}")),
            (_, Some(NodeStatus::Lost)) => (EventLevel::Error, "lost".to_owned()),
            (_, Some(status)) => (EventLevel::Warning, status.to_string()),
        };
        self.record(Happening::new(Subject::global(SubjectKind::Node, &node.name), TimelineKind::Cluster, level, message));
    }

    /// Emits a change of the leader.
    pub(super) fn emit_leader(&mut self, before: Option<MemberId>, after: MemberId) {
        let Some(id) = self.state.meta().map(|meta| meta.cluster) else { return };
        let name = |id: MemberId| self.state.member(id).map_or_else(|| id.to_string(), |member| member.name.to_string());
        let (before, after) = (before.map(name), Some(name(after)));
        if let Some((before, after)) = before.as_ref().zip(after.as_ref()) {
            let message = format!("{after} leads in place of {before}");
            self.record(Happening::new(Subject::CLUSTER, TimelineKind::Cluster, EventLevel::Info, message));
        }
        self.emit(WebhookEvent { before, after, ..WebhookEvent::new(HookKind::LeaderChanged, HookObject::Cluster { id }) });
    }

    /// Like [`Tx::emit_status`], for a deployment that was just changed.
    pub(super) fn emit_status_change(&mut self, before: &Arc<Deployment>) {
        if let Some(after) = self.state.deployment(before.id).cloned() {
            self.emit_status(&after, Some(before.status));
        }
    }
}

fn object(deployment: &Deployment) -> HookObject {
    let spec = &deployment.spec;
    HookObject::Deployment { id: deployment.id, namespace: spec.namespace.clone(), name: spec.name.clone() }
}

/// The status is a failure.
const fn is_error(status: DeploymentStatus) -> bool {
    use DeploymentStatus::{Completed, Creating, Deleted, Pending, Restarting, Running};
    !matches!(status, Pending | Creating | Restarting | Running | Completed | Deleted)
}
