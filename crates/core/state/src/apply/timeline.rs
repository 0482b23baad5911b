//! Adds entries to the timeline, and deletes those above its limits.

use std::sync::Arc;

use ring_types::{DeploymentId, ExitOutcome, Goal, Kind, Name, NodeId, Span, StartFailure, TimelineKind, Timestamp};

use super::Tx;
use crate::observation::timeline::shorten;
use crate::{EventKind, EventLevel, Instance, Row, RowKey, Subject, TimelineEntry, limits};

/// An equal event within this time counts as a repetition.
const REPETITION: Span = Span::seconds(15 * 60);
/// A crash loop alternates between a few messages, so a repetition can belong to any of this many last entries.
const SEARCHED: usize = 8;
/// A subject with this many entries or fewer loses them only by their age.
const SMALL_SUBJECT: usize = 10;

/// An event without its id.
pub(super) struct Happening {
    pub(super) subject: Subject,
    pub(super) kind: TimelineKind,
    pub(super) level: EventLevel,
    pub(super) message: String,
    pub(super) node: Option<NodeId>,
    /// Earlier entries belong to another version, so they take no repetition. None never repeats an entry.
    pub(super) repeats_from: Option<Timestamp>,
}

impl Happening {
    pub(super) const fn new(subject: Subject, kind: TimelineKind, level: EventLevel, message: String) -> Self {
        Self { subject, kind, level, message, node: None, repeats_from: None }
    }

    pub(super) fn repeatable(self) -> Self {
        Self { repeats_from: Some(Timestamp(0)), ..self }
    }
}

impl Tx<'_> {
    pub(super) fn record(&mut self, happening: Happening) {
        self.record_at(happening, self.at);
    }

    pub(super) fn record_at(&mut self, happening: Happening, at: Timestamp) {
        let Happening { subject, kind, level, message, node, repeats_from } = happening;
        let is_orphan = subject.namespace.as_ref().is_some_and(|name| self.state.namespace(name).is_none());
        if is_orphan {
            return;
        }
        let (message, version) = (shorten(message), self.revision);
        let node = node.and_then(|id| self.state.node(id)).map(|node| node.name.clone());
        let is_repeated = |old: &&Arc<TimelineEntry>| {
            let is_recent = repeats_from.is_some_and(|from| from <= old.at) && at <= old.last_at + REPETITION;
            is_recent && (old.kind, &old.message) == (kind, &message)
        };
        let repeated = self.state.timeline_of(&subject).take(SEARCHED).find(is_repeated).cloned();
        let entry = if let Some(old) = repeated {
            TimelineEntry { count: old.count.saturating_add(1), last_at: at, node, version, ..TimelineEntry::clone(&old) }
        } else {
            let id = self.state.timeline.get_max().map_or(1, |(id, _)| id + 1);
            TimelineEntry { id, subject, kind, level, message, node, count: 1, at, last_at: at, version }
        };
        self.put(Row::Timeline(Arc::new(entry)));
        while let Some(id) = self.surplus_entry() {
            self.delete(RowKey::Timeline(id));
        }
    }

    /// The largest subject loses its entries first, so that one loop cannot displace all others.
    fn surplus_entry(&self) -> Option<u64> {
        let index = &self.state.timeline_index;
        let ((oldest_at, oldest), (size, largest)) = (index.by_time.get_min()?, index.by_size.get_max()?);
        let is_full = self.state.timeline.len() > limits::TIMELINE_ENTRIES;
        if *size > limits::TIMELINE_ENTRIES_PER_SUBJECT || (is_full && *size > SMALL_SUBJECT) {
            return index.by_subject.get(largest)?.get_min().copied();
        }
        (is_full || *oldest_at + limits::TIMELINE_AGE < self.at).then_some(*oldest)
    }

    /// A new namespace with the same name must not see these entries.
    pub(super) fn forget_timeline_of(&mut self, namespace: &Name) {
        let own =
            self.state.timeline_index.by_subject.iter().filter(|(subject, _)| subject.namespace.as_ref() == Some(namespace));
        for id in own.flat_map(|(_, ids)| ids.iter().copied()).collect::<Vec<_>>() {
            self.delete(RowKey::Timeline(id));
        }
    }

    /// Copies the events of a version that still matter after its removal.
    pub(super) fn record_event(
        &mut self,
        id: DeploymentId,
        (level, kind): (EventLevel, EventKind),
        node: Option<NodeId>,
        text: &str,
    ) {
        let kind = match kind {
            EventKind::HealthCheckFailed => TimelineKind::CheckFailed,
            EventKind::InstanceLost | EventKind::RunSkipped | EventKind::Autoscaled | EventKind::CertificateFailed => {
                TimelineKind::Deployment
            }
            // The old version gets the same event.
            EventKind::RolloutFailed if self.state.deployment(id).is_some_and(|one| one.has_failed_rollout()) => {
                TimelineKind::Deployment
            }
            _ => return,
        };
        self.record_for(id, (kind, level), node, text);
    }

    /// Records an unrequested end, unless it is a success that the deployment expects.
    pub(super) fn record_exit(&mut self, instance: &Instance, text: &str) {
        let (Some(exit), Some(deployment)) = (&instance.exit, self.state.deployment(instance.deployment)) else { return };
        let may_end =
            deployment.spec.kind == Kind::Job || (instance.finishes_slot(&deployment.spec) && !deployment.is_published());
        let is_stopped = instance.goal > Goal::Run && deployment.spec.kind == Kind::Worker;
        let kind = match exit.outcome {
            _ if deployment.spec.is_attached() => return,
            // An engine also reports the earlier kill of a child process with the signal of a stop.
            ExitOutcome::Signal { .. } if is_stopped && instance.memory_kills > 0 => return,
            ExitOutcome::Signal { oom_killed: true, .. } => TimelineKind::MemoryKill,
            ExitOutcome::NotStarted { cause: StartFailure::Cancelled | StartFailure::NodeGone, .. } => return,
            ExitOutcome::NotStarted { .. } => TimelineKind::StartFailed,
            _ if instance.interruption.is_some() => TimelineKind::Deployment,
            _ if is_stopped || (may_end && exit.success() && !deployment.spec.is_server()) => return,
            _ => TimelineKind::Exit,
        };
        self.record_for(instance.deployment, (kind, EventLevel::Warning), Some(instance.node), text);
    }

    /// A server such as Gunicorn replaces its killed child, so no exit shows the failed requests.
    pub(super) fn record_memory_kill(&mut self, instance: &Instance) {
        let (kind, text) = (TimelineKind::MemoryKill, "a child process was killed: out of memory");
        self.record_for(instance.deployment, (kind, EventLevel::Warning), Some(instance.node), text);
    }

    fn record_for(&mut self, id: DeploymentId, (kind, level): (TimelineKind, EventLevel), node: Option<NodeId>, text: &str) {
        let Some(deployment) = self.state.deployment(id) else { return };
        let repeats_from = Some(if deployment.run.is_some() { Timestamp(0) } else { deployment.created_at });
        let happening = Happening::new(Subject::of(deployment), kind, level, text.to_owned());
        self.record(Happening { node, repeats_from, ..happening });
    }
}
