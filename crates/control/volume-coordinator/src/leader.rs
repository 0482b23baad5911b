//! The loop of the leader. It starts a task for each transfer, clean-up, mark and snapshot that the state asks for.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ring_planner::backups::{Backups, backup_work};
use ring_planner::transfers::{CleanUp, clean_up, next_transfers};
use ring_restic::KnownFolders;
use ring_state::{BackupCommand, Node, State, Transfer, TransferCommand, TransferWork, Volume};
use ring_types::{
    ClusterIncarnation, Epoch, Name, NodeId, Revision, Span, Timestamp, TransferId, TransferKind, TransferPhase, VolumeId,
};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};

use crate::cluster::{Cluster, Result};
use crate::run::Run;
use crate::stream::{new_data, old_data};
use crate::{backups, moves, snapshots};

/// The control node with the client of an import reports this often that the import still runs.
pub const IMPORT_REPORT_INTERVAL: Duration = Duration::from_secs(5);
const IMPORT_SILENCE: Span = Span::seconds(30);
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// This check reads the mounts of all volumes.
const SCHEDULE_INTERVAL: Duration = Duration::from_secs(5);
/// The delay after a failed deletion equals the time since the end of the transfer, within these bounds.
const CLEAN_UP_DELAYS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_mins(10));

/// The highest number of new surveys, and of new marks, in each round.
const NEW_MARK_TASKS: usize = 32;
const SURVEY_DELAY: Duration = Duration::from_secs(2);
/// The data of a volume can be missing for good.
const MARK_DELAY: Duration = Duration::from_secs(30);

/// Acts while this control node leads. Returns when the store has stopped.
pub async fn run(cluster: Cluster, data_dir: PathBuf) {
    let (folders, mut survey) = (KnownFolders::in_data_dir(&data_dir), JoinSet::new());
    survey.spawn(crate::target_folders::survey(cluster.clone(), folders.clone()));
    let mut leadership = cluster.store.leadership();
    while let Ok(term) = leadership.wait_for(|now| now.is_me).await.map(|now| now.term) {
        // A panic must not stop the control node, so the loop has its own task. Dropping the set ends it with all transfers.
        let mut task = JoinSet::new();
        task.spawn(
            Leader {
                cluster: cluster.clone(),
                folders: folders.clone(),
                tasks: JoinSet::new(),
                running: BTreeMap::new(),
                surveyed: Arc::default(),
            }
            .run(),
        );
        let term_end = async { leadership.wait_for(|now| !now.is_me || now.term != term).await.is_ok() };
        tokio::select! {
            _ = term_end => {}
            _ = task.join_next() => sleep(CHECK_INTERVAL).await,
        }
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Transfer(TransferId),
    Snapshot(Name),
    Mark(VolumeId, Revision),
    Survey(NodeId),
}

struct Leader {
    cluster: Cluster,
    folders: KnownFolders,
    tasks: JoinSet<()>,
    running: BTreeMap<Subject, AbortHandle>,
    /// The registrations whose hosts this leader has searched for later copies.
    surveyed: Arc<Mutex<BTreeMap<NodeId, Epoch>>>,
}

impl Leader {
    async fn run(mut self) {
        // The last entries of the former leader can end transfers.
        if self.cluster.store.read().await.is_err() {
            return;
        }
        let mut next_schedule = Instant::now();
        loop {
            while self.tasks.try_join_next().is_some() {}
            // The state is read afterwards, so it has the last entry of each ended task.
            self.running.retain(|_, task| !task.is_finished());
            let (state, now) = (self.cluster.store.local_state(), self.cluster.store.now());
            // The retention of an old state could delete newer backups. The recovery starts this loop again.
            if state.halt().is_some() {
                self.tasks.abort_all();
                return std::future::pending().await;
            }
            self.start_marks(&state);
            let mut result = self.continue_transfers(&state, now).await;
            let checks_schedules = next_schedule <= Instant::now();
            self.start_snapshots(&state, checks_schedules.then_some(now));
            if checks_schedules {
                next_schedule = Instant::now() + SCHEDULE_INTERVAL;
                result = result.and(self.follow_schedules(&state, now).await);
            }
            if let Err(error) = result {
                tracing::warn!(error, "could not commit a step of a transfer; retrying");
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    fn spawn(&mut self, subject: Subject, task: impl Future<Output = ()> + Send + 'static) {
        self.running.entry(subject).or_insert_with(|| self.tasks.spawn(task));
    }

    async fn continue_transfers(&mut self, state: &State, now: Timestamp) -> Result<()> {
        for transfer in next_transfers(state, now) {
            self.spawn(Subject::Transfer(transfer.id), execute(self.cluster.clone(), transfer.clone()));
        }
        for transfer in state.transfers().filter(|one| one.phase != TransferPhase::Queued) {
            let (id, subject) = (transfer.id, Subject::Transfer(transfer.id));
            let fail = |message: &str| TransferCommand::Fail { id, message: message.to_owned() };
            let command = match (clean_up(state, transfer, now), transfer.kind()) {
                _ if self.running.contains_key(&subject) => continue,
                (Some(CleanUp::Forget), _) => TransferCommand::Forget { id },
                // A later incarnation can have made the leftover the current copy.
                (Some(CleanUp::Old(node)), _) if state.node(node).is_some_and(|node| self.needs_survey(state, node)) => continue,
                (Some(step), _) => {
                    self.spawn(subject, delete_leftovers(self.cluster.clone(), transfer.clone(), step));
                    continue;
                }
                _ if !transfer.phase.is_open() => continue,
                (_, TransferKind::Backup) if state.waits_for_upgrade(transfer) => continue,
                (_, TransferKind::Backup) => {
                    self.spawn(subject, execute(self.cluster.clone(), transfer.clone()));
                    continue;
                }
                (_, TransferKind::Import) if now < transfer.updated_at + IMPORT_SILENCE => continue,
                (_, TransferKind::Import) => fail("the control node of the upload has stopped; start the import again"),
                // The streams have ended with the former leader, and only their ends knew what was copied.
                _ => fail("the leader has changed; start it again"),
            };
            self.cluster.propose(command).await?;
        }
        Ok(())
    }

    fn needs_survey(&self, state: &State, node: &Node) -> bool {
        state.incarnation() != ClusterIncarnation::FIRST
            && node.is_in_service()
            && ring_support::lock(&self.surveyed).get(&node.id) != Some(&node.epoch)
    }

    /// Searches the hosts of a restored cluster, and writes the marks that have changed.
    fn start_marks(&mut self, state: &State) {
        let has_volumes = state.volumes().next().is_some();
        let nodes = state.nodes().filter(|node| has_volumes && self.needs_survey(state, node));
        let nodes = nodes.filter(|node| !self.running.contains_key(&Subject::Survey(node.id)));
        for (node, epoch) in nodes.map(|node| (node.id, node.epoch)).take(NEW_MARK_TASKS).collect::<Vec<_>>() {
            let (cluster, surveyed) = (self.cluster.clone(), Arc::clone(&self.surveyed));
            self.spawn(Subject::Survey(node), async move {
                match cluster.survey(node).await {
                    Ok(()) => drop(ring_support::lock(&surveyed).insert(node, epoch)),
                    Err(error) => retry_later(&error, SURVEY_DELAY).await,
                }
            });
        }
        let subject = |volume: &Volume| Subject::Mark(volume.id, volume.version);
        let unmarked =
            state.volumes().filter(|one| one.used && !one.lineage.is_marked && !self.running.contains_key(&subject(one)));
        // A transfer writes the marks of its sources itself.
        let is_replaced =
            |one: &Volume| state.open_transfer(&one.namespace, &one.name).is_some_and(|open| open.kind() != TransferKind::Backup);
        let reachable = unmarked
            .filter(|one| !is_replaced(one))
            .filter_map(|one| state.node(one.node?).filter(|node| node.is_in_service()).map(|node| (node.id, one.clone())));
        for (node, volume) in reachable.take(NEW_MARK_TASKS).collect::<Vec<_>>() {
            let cluster = self.cluster.clone();
            self.spawn(subject(&volume), async move {
                if let Err(error) = cluster.write_mark(node, &volume).await {
                    retry_later(&error, MARK_DELAY).await;
                }
            });
        }
    }

    /// Without `now`, it starts only the snapshots that users have requested.
    fn start_snapshots(&mut self, state: &State, now: Option<Timestamp>) {
        for target in state.backup_targets().filter(|target| !target.suspended) {
            let is_due = |now| Backups::of_cluster(target).is_some_and(|backups| backups.is_due(now));
            if target.snapshot_requested.is_some() || now.is_some_and(is_due) {
                self.spawn(
                    Subject::Snapshot(target.name.clone()),
                    snapshots::run(self.cluster.clone(), target.clone(), self.folders.clone()),
                );
            }
        }
    }

    async fn follow_schedules(&self, state: &State, now: Timestamp) -> Result<()> {
        for target in state.backup_targets() {
            if let Some(backups) = Backups::of_cluster(target) {
                self.note_lateness(&backups, None, now).await?;
            }
        }
        let has_targets = state.backup_targets().next().is_some();
        for volume in state.volumes() {
            let may_have_policy = has_targets || volume.backups.is_some();
            let Some(backups) = may_have_policy.then(|| Backups::of_volume(state, volume)).flatten() else { continue };
            self.note_lateness(&backups, Some(volume.id), now).await?;
            let (namespace, name) = (volume.namespace.clone(), volume.name.clone());
            if backups.is_due(now)
                && !volume.lineage.is_outdated
                && state.writable_target(&backups.target).is_ok()
                && state.open_transfer(&namespace, &name).is_none()
                && let Some((node, policy)) = volume.node.zip(state.policy_in_effect(volume))
            {
                let (id, work) = (TransferId(uuid::Uuid::now_v7()), backup_work(state, volume, policy, now));
                self.cluster.propose(TransferCommand::Start { id, namespace, name, node, work }).await?;
            }
        }
        Ok(())
    }

    async fn note_lateness(&self, backups: &Backups<'_>, volume: Option<VolumeId>, now: Timestamp) -> Result<()> {
        if backups.record.is_none_or(|record| !record.is_late)
            && backups.is_late(now)
            && let Ok(name) = Name::new(&backups.target)
        {
            self.cluster.propose(BackupCommand::NoteLate { name, volume }).await?;
        }
        Ok(())
    }
}

async fn execute(cluster: Cluster, transfer: Arc<Transfer>) {
    let run = Run { cluster, transfer, progress: Default::default() };
    let work = async {
        if run.transfer.phase == TransferPhase::Queued {
            run.enter(TransferPhase::Copying).await?;
        }
        match &run.transfer.work {
            TransferWork::Move { source, max_downtime } => moves::run(&run, *source, *max_downtime).await,
            TransferWork::Backup { policy, deployment, check_part, origin } => {
                backups::back_up(&run, (policy, *origin), deployment, *check_part).await
            }
            TransferWork::Restore { target, origin, origin_namespace, backup, runtime, .. } => {
                let namespace = origin_namespace.as_ref().unwrap_or(&run.transfer.namespace);
                backups::restore(&run, target, (namespace, origin), backup, *runtime).await
            }
            TransferWork::Adopt { .. } => backups::adopt(&run).await,
            TransferWork::Import => Ok(()),
        }
    };
    run.supervise(Box::pin(work)).await;
}

/// The running task keeps the loop from starting another one.
async fn retry_later(error: &str, delay: Duration) {
    tracing::debug!(error, "cannot read or write the marks of volumes; retrying");
    sleep(delay).await;
}

async fn delete_leftovers(cluster: Cluster, transfer: Arc<Transfer>, step: CleanUp) {
    let deleting = async {
        for copy in &transfer.volumes {
            let (node, data) = match step {
                CleanUp::New(node) => (node, new_data(&transfer, copy)),
                CleanUp::Old(node) => (node, old_data(&cluster.store.local_state(), &transfer, copy)),
                CleanUp::Forget => continue,
            };
            cluster.agents.delete_volume(node, data).await.map_err(|error| error.to_string())?;
        }
        cluster.commit(TransferCommand::NoteClean { id: transfer.id }).await
    };
    if let Err(error) = deleting.await {
        tracing::info!(transfer = %transfer.id, error, "cannot delete the data that a transfer has left; retrying");
        sleep(cluster.store.now().since(transfer.updated_at).duration().clamp(CLEAN_UP_DELAYS.0, CLEAN_UP_DELAYS.1)).await;
    }
}
