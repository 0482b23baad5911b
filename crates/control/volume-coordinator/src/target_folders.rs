//! Lets each host look at the folders of targets early, and records their mounts, so that even a first backup notices a missing one.

use std::collections::BTreeSet;
use std::time::Duration;

use ring_restic::{Access, KnownFolders, Progress, Target};
use ring_state::BackupCommand;
use ring_support::threads;
use ring_types::{BackupLocation, Name};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::cluster::Cluster;
use crate::marks::SURVEY_TIMEOUT;

const INTERVAL: Duration = Duration::from_secs(1);
/// A user can mount the disk later, so the hosts look again after this many intervals, until one of them has a mount.
const REPETITION: u64 = 60;
const TIMEOUT: Duration = Duration::from_secs(20);

/// Runs on each control node. Errors do not matter, because a folder has to exist only on the hosts that use it.
pub(crate) async fn survey(cluster: Cluster, folders: KnownFolders) {
    let (mut seen, mut tasks, leadership) = (BTreeSet::new(), JoinSet::new(), cluster.store.leadership());
    for round in 1..u64::MAX {
        sleep(INTERVAL).await;
        while tasks.try_join_next().is_some() {}
        // Each look at a mount that hangs would cost a further thread.
        let is_idle = tasks.is_empty();
        let (state, leads) = (cluster.store.local_state(), leadership.borrow().is_me);
        for target in state.backup_targets() {
            let BackupLocation::Folder { path } = &target.location else { continue };
            if round % REPETITION == 0 && target.mount_depth == 0 && is_idle {
                seen.retain(|(other, _, _)| other != path);
            }
            if seen.insert((path.clone(), target.created_at, None)) {
                tasks.spawn(look(cluster.clone(), folders.clone(), path.clone()));
            }
            for node in state.nodes().filter(|node| leads && node.is_in_service()).map(|node| node.id) {
                if seen.insert((path.clone(), target.created_at, Some(node))) {
                    tasks.spawn(ask(cluster.clone(), node, target.name.clone()));
                }
            }
        }
    }
}

async fn look(cluster: Cluster, folders: KnownFolders, path: String) {
    let folder = Target::Folder(path.clone().into());
    let checking = threads::start("backup-folder", move || folders.check(&folder, Access::Read, 0, &Progress::default()).ok());
    if let Ok(checking) = checking
        && let Ok(Some(depth)) = checking.await
    {
        cluster.note_mount(&BackupLocation::Folder { path }, depth).await;
    }
}

/// The agent checks the folder before each list, so the name of the volume is arbitrary.
async fn ask(cluster: Cluster, node: ring_types::NodeId, target: Name) {
    let _ = timeout(TIMEOUT, Box::pin(cluster.list_backups(node, target.as_str(), &target, &target))).await;
}

impl Cluster {
    /// Asks all agents for their mounts of a folder, so that a backup that follows at once knows them.
    pub async fn survey_folder(&self, target: &Name) {
        let state = self.store.local_state();
        let nodes = state.nodes().filter(|node| node.is_in_service());
        let tasks: JoinSet<()> = nodes.map(|node| ask(self.clone(), node.id, target.clone())).collect();
        // The leader asks a slow node again.
        let _ = timeout(SURVEY_TIMEOUT, tasks.join_all()).await;
    }

    /// Errors do not matter, because a host reports its mount at each use of the folder until the state has it.
    pub(crate) async fn note_mount(&self, location: &BackupLocation, depth: u32) {
        let state = self.store.local_state();
        for target in state.backup_targets() {
            if target.location == *location && target.mount_depth < depth {
                let _ =
                    self.propose(BackupCommand::NoteMount { name: target.name.clone(), location: location.clone(), depth }).await;
            }
        }
    }
}
