//! All instances of this node, each with its own task. Forwards messages of control nodes and runtimes to these tasks.

mod mounts;
pub(crate) mod shutdown;
mod views;
mod writers;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use futures::FutureExt as _;
use ring_runtime::{FoundInstance, Hint, Runtime};
use ring_types::{Epoch, Generation, Goal, InstanceId, InstanceState, Revision, RuntimeKind, Span};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::context::Context;
use crate::instance::client_request::ClientRequest;
use crate::instance::desired::{Assignment, Desired};
use crate::instance::health::History;
use crate::instance::mailbox::{ClaimAnswer, Mailbox, Presence};
use crate::instance::record::Record;
use crate::instance::task::InstanceTask;
use crate::observation::archive::Origin;
use crate::short_id::short_id;

/// The content of an assignment message.
#[derive(Debug)]
pub(crate) struct AssignmentUpdate {
    pub(crate) revision: Revision,
    /// The message lists all instances of this node. Instances that are missing are not assigned here.
    pub(crate) complete: bool,
    /// All listed instances, including those with unreadable assignments.
    pub(crate) listed: BTreeSet<InstanceId>,
    pub(crate) assignments: Vec<Assignment>,
    /// The origins of the assigned instances.
    pub(crate) origins: Vec<(InstanceId, Origin)>,
    pub(crate) removed: Vec<InstanceId>,
    /// The storage that the slots of this node keep. None when it is unchanged.
    pub(crate) kept_volumes: Option<BTreeSet<String>>,
}

pub(crate) struct Instances {
    context: Arc<Context>,
    state: Mutex<State>,
    tracker: TaskTracker,
    stop: CancellationToken,
    /// Receives the name of a task that panicked.
    panics: mpsc::UnboundedSender<String>,
}

#[derive(Default)]
struct State {
    entries: BTreeMap<InstanceId, InstanceEntry>,
    /// This run has received a complete set of assignments.
    complete: bool,
    /// Epoch of the latest session.
    epoch: Option<Epoch>,
    /// Runtimes that have listed their instances in this run.
    listed: BTreeSet<RuntimeKind>,
}

struct InstanceEntry {
    mailbox: Arc<Mailbox>,
    /// Results of its health checks.
    history: Arc<History>,
    desired: Desired,
    /// Generation in the ledger when this run started.
    recorded: Option<Generation>,
    /// Grace period in the ledger when this run started.
    recorded_grace: Span,
    /// First revision that assigned the instance to this node.
    revision: Option<Revision>,
    /// The instance has to stop when this node loses contact.
    needs_contact: bool,
}

impl Instances {
    /// Starts a task for each instance in the ledger.
    pub(crate) fn new(
        context: Arc<Context>,
        records: BTreeMap<InstanceId, Record>,
        stop: CancellationToken,
        panics: mpsc::UnboundedSender<String>,
    ) -> Arc<Self> {
        let instances = Arc::new(Self { context, state: Mutex::default(), tracker: TaskTracker::new(), stop, panics });
        let mut state = instances.state();
        for (instance, record) in records {
            instances.spawn(&mut state, instance, Some(record));
        }
        drop(state);
        instances
    }

    /// Tells all tasks about a new session and whether its epoch changed.
    pub(crate) fn session_opened(&self, epoch: Epoch) {
        let mut state = self.state();
        let other = state.epoch.replace(epoch).is_some_and(|before| before != epoch);
        for known in state.entries.values() {
            known.mailbox.put(|update| update.epoch_changed = Some(other || update.epoch_changed == Some(true)));
        }
    }

    /// Applies an assignment message.
    pub(crate) fn assign(self: &Arc<Self>, assigned: AssignmentUpdate) {
        let mut state = self.state();
        // This comes first, so that the list is in effect when a task removes its instance.
        if let Some(names) = assigned.kept_volumes {
            self.context.storage.set_kept(assigned.revision, names);
        }
        self.context.disks.archive.add_origins(assigned.origins);
        for assignment in assigned.assignments {
            self.apply_assignment(&mut state, assignment);
        }
        state.complete |= assigned.complete;
        let unassigned: Vec<_> = if assigned.complete {
            state.entries.keys().filter(|instance| !assigned.listed.contains(instance)).copied().collect()
        } else {
            assigned.removed
        };
        for instance in unassigned {
            unassign(&mut state, instance, assigned.revision);
        }
    }

    fn apply_assignment(self: &Arc<Self>, state: &mut State, assignment: Assignment) {
        let instance = assignment.instance;
        if !state.entries.contains_key(&instance) {
            if assignment.state == InstanceState::Removed {
                return;
            }
            self.spawn(state, instance, None);
        }
        let Some(known) = state.entries.get_mut(&instance) else { return };
        let revision = assignment.revision;
        match known.desired.accept(known.recorded, assignment) {
            Ok(desired) if desired == known.desired => {}
            Ok(desired) => {
                known.revision.get_or_insert(revision);
                known.needs_contact |= matches!(&desired, Desired::Assigned(a) if a.spec.stop_on_disconnect.is_some());
                known.desired = desired.clone();
                known.mailbox.put(|update| update.desired = Some(desired));
            }
            Err(rejection) => tracing::error!(instance = short_id(instance), distrust = %rejection, "rejected an assignment"),
        }
    }

    /// Forwards the answer to a claim.
    pub(crate) fn claim_answered(&self, instance: InstanceId, answer: ClaimAnswer) {
        if let Some(known) = self.state().entries.get(&instance) {
            known.mailbox.put(|update| update.claim = Some(answer));
        }
    }

    /// Forwards the confirmation that the report of `state` is committed.
    pub(crate) fn report_committed(&self, instance: InstanceId, state: InstanceState) {
        if let Some(known) = self.state().entries.get(&instance) {
            known.mailbox.put(|update| update.acknowledged = update.acknowledged.max(Some(state)));
        }
    }

    pub(crate) fn set_killed_for_memory(&self, instance: InstanceId, is_killed: bool) {
        if let Some(known) = self.state().entries.get(&instance) {
            known.mailbox.killed_for_memory.store(is_killed, Ordering::SeqCst);
        }
    }

    pub(crate) fn report_memory_kills(&self, instance: InstanceId, count: u32) {
        if let Some(known) = self.state().entries.get(&instance) {
            known.mailbox.put(|update| update.memory_kills = count);
        }
    }

    /// Forwards a hint of a runtime.
    pub(crate) fn hint(&self, kind: RuntimeKind, hint: Hint) {
        let state = self.state();
        match hint {
            Hint::Instance(instance) => {
                if let Some(known) = state.entries.get(&instance) {
                    known.mailbox.put(|update| update.inspect = true);
                }
            }
            Hint::Everything => {
                for known in state.entries.values().filter(|known| known.mailbox.runtime().is_none_or(|has| has == kind)) {
                    known.mailbox.put(|update| (update.inspect, update.recovered) = (true, true));
                }
            }
        }
    }

    /// Adds instances that a runtime has but the ledger does not.
    pub(crate) fn adopt(self: &Arc<Self>, kind: RuntimeKind, found: Vec<FoundInstance>) {
        let mut state = self.state();
        state.listed.insert(kind);
        for found in found {
            if state.entries.contains_key(&found.instance) {
                continue;
            }
            tracing::info!(instance = short_id(found.instance), runtime = %found.runtime, "found an instance without a record");
            self.spawn(&mut state, found.instance, None);
            let complete = state.complete;
            if let Some(known) = state.entries.get_mut(&found.instance) {
                known.mailbox.set_runtime(found.runtime);
                if complete {
                    known.desired = Desired::Unassigned;
                    known.mailbox.put(|update| update.desired = Some(Desired::Unassigned));
                }
            }
        }
    }

    /// Deletes the origins of instances without a task. The lock keeps new assignments out meanwhile.
    pub(crate) fn forget_origins(&self) {
        let state = self.state();
        self.context.disks.archive.retain_origins(|instance| state.entries.contains_key(&instance));
    }

    /// Whether an instance has a task.
    pub(crate) fn contains(&self, instance: InstanceId) -> bool {
        self.state().entries.contains_key(&instance)
    }

    /// Whether neither this node nor the cluster has the instance.
    pub(crate) fn is_gone(&self, instance: InstanceId) -> bool {
        let state = self.state();
        state.complete && !state.entries.contains_key(&instance)
    }

    /// Whether any instance uses this runtime.
    pub(crate) fn uses(&self, kind: RuntimeKind) -> bool {
        self.state().entries.values().any(|known| known.mailbox.runtime() == Some(kind))
    }

    /// Whether the task of an instance has removed it, or the instance has no task.
    pub(crate) fn is_removed(&self, instance: InstanceId) -> bool {
        self.state().entries.get(&instance).is_none_or(|known| known.mailbox.presence() == Presence::Removed)
    }

    /// An instance that waits for no client drops the request.
    pub(crate) fn offer_client(&self, instance: InstanceId, request: ClientRequest) {
        if let Some(known) = self.state().entries.get(&instance) {
            known.mailbox.put(|update| update.client = update.client.take().or(Some(request)));
        }
    }

    /// The runtime of an instance.
    pub(crate) fn runtime_of(&self, instance: InstanceId) -> Option<Arc<dyn Runtime>> {
        let kind = self.state().entries.get(&instance)?.mailbox.runtime()?;
        self.context.runtime(kind)
    }

    pub(crate) fn desired(&self, instance: InstanceId) -> Option<Desired> {
        self.state().entries.get(&instance).map(|entry| entry.desired.clone())
    }

    /// Instances that have to run and use autoscaling, with their runtimes.
    pub(crate) fn autoscaled(&self) -> Vec<(InstanceId, Arc<dyn Runtime>)> {
        let state = self.state();
        let scales = |(id, known): (&InstanceId, &InstanceEntry)| {
            let Desired::Assigned(assignment) = &known.desired else { return None };
            let is_autoscaled = assignment.goal == Goal::Run && assignment.spec.autoscale.is_some();
            is_autoscaled.then(|| self.context.runtime(assignment.spec.runtime).map(|runtime| (*id, runtime))).flatten()
        };
        state.entries.iter().filter_map(scales).collect()
    }

    /// The assigned instances whose process may run, with their specifications.
    pub(crate) fn that_may_run(&self) -> Vec<(InstanceId, Arc<ring_types::Specification>)> {
        let with_spec = |(id, known): (&InstanceId, &InstanceEntry)| match &known.desired {
            Desired::Assigned(assignment) if known.mailbox.presence() == Presence::MayRun => {
                Some((*id, Arc::clone(&assignment.spec)))
            }
            _ => None,
        };
        self.state().entries.iter().filter_map(with_spec).collect()
    }

    /// The images that the assignments need.
    pub(crate) fn assigned_images(&self) -> crate::host::disk::Assigned {
        let image = |known: &InstanceEntry| match &known.desired {
            Desired::Assigned(assignment) => Some((Arc::clone(&assignment.spec), assignment.image_digest.clone())),
            Desired::Unknown | Desired::Unassigned => None,
        };
        self.state().entries.values().filter(|known| known.mailbox.presence() != Presence::Cleared).filter_map(image).collect()
    }

    /// Whether any instance has to stop when this node loses contact.
    pub(crate) fn needs_contact(&self) -> bool {
        self.state().entries.values().any(|known| known.needs_contact)
    }

    /// The probe results of an instance.
    pub(crate) fn history_of(&self, instance: InstanceId) -> Option<Arc<History>> {
        self.state().entries.get(&instance).map(|known| Arc::clone(&known.history))
    }

    /// The number of instances with a task.
    pub(crate) fn count(&self) -> usize {
        self.state().entries.len()
    }

    /// Stops all tasks. The instances keep running.
    pub(crate) async fn stop(&self) {
        self.stop.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }

    fn spawn(self: &Arc<Self>, state: &mut State, instance: InstanceId, record: Option<Record>) {
        let mailbox = Arc::new(Mailbox::default());
        if let Some(record) = &record {
            mailbox.set_runtime(record.runtime);
            self.context.storage.add(instance, record.runtime, &record.volumes);
        }
        let history = Arc::<History>::default();
        let known = InstanceEntry {
            mailbox: Arc::clone(&mailbox),
            history: Arc::clone(&history),
            desired: Desired::Unknown,
            recorded: record.as_ref().map(|record| record.generation),
            recorded_grace: record.as_ref().map_or(Span::ZERO, |record| record.stop_grace),
            revision: record.as_ref().map(|record| record.revision),
            needs_contact: record.as_ref().is_some_and(|record| record.stop_on_disconnect.is_some()),
        };
        state.entries.insert(instance, known);
        // Without the boxes, each of the nested futures below reserves room for its own copy.
        let task = Box::new(InstanceTask::new(
            (Arc::clone(&self.context), Arc::<Self>::downgrade(self)),
            instance,
            (mailbox, history),
            record,
        ));
        let (all, stop, panics) = (Arc::downgrade(self), self.stop.clone(), self.panics.clone());
        self.tracker.spawn(async move {
            let run = AssertUnwindSafe(Box::pin(task.run(|| remove_if_idle(&all, instance)))).catch_unwind();
            if let Some(Err(_)) = stop.run_until_cancelled(run).await {
                // The agent then stops. Its next run continues from the ledger.
                let _ = panics.send(format!("the task of instance {instance}"));
            }
        });
    }

    fn state(&self) -> MutexGuard<'_, State> {
        ring_support::lock(&self.state)
    }
}

/// Removes the assignment of an instance, unless `revision` is older than that assignment.
fn unassign(state: &mut State, instance: InstanceId, revision: Revision) {
    let Some(known) = state.entries.get_mut(&instance) else { return };
    if known.revision.is_some_and(|first| revision < first) {
        tracing::warn!(instance = short_id(instance), %revision, "ignored an outdated assignment list");
        return;
    }
    if known.desired != Desired::Unassigned {
        known.desired = Desired::Unassigned;
        known.mailbox.put(|update| update.desired = Some(Desired::Unassigned));
    }
}

/// Removes an instance whose task has finished. Returns false when the task has received new updates.
fn remove_if_idle(all: &Weak<Instances>, instance: InstanceId) -> bool {
    let Some(all) = all.upgrade() else { return true };
    let mut state = all.state();
    let is_idle =
        state.entries.get(&instance).is_none_or(|known| known.mailbox.is_empty() && known.desired == Desired::Unassigned);
    if is_idle {
        state.entries.remove(&instance);
        all.context.stats.forget(instance);
        all.context.storage.check_soon();
    }
    is_idle
}
