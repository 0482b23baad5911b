//! Lets each host look at the folders of targets early, so that it notices a missing mount even at its first backup.

use std::collections::BTreeSet;
use std::time::Duration;

use ring_backup::{Access, KnownFolders, Progress, Target};
use ring_types::{BackupLocation, Name};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::cluster::Cluster;
use crate::marks::keeps_marks;

const INTERVAL: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(20);

/// Runs on each control node. Errors do not matter, because a folder has to exist only on the hosts that use it.
pub(crate) async fn survey(cluster: Cluster, folders: KnownFolders) {
    let (mut seen, mut tasks, leadership) = (BTreeSet::new(), JoinSet::new(), cluster.store.leadership());
    loop {
        sleep(INTERVAL).await;
        while tasks.try_join_next().is_some() {}
        let (state, leads) = (cluster.store.local_state(), leadership.borrow().is_me);
        for target in state.backup_targets() {
            let BackupLocation::Folder { path } = &target.location else { continue };
            if seen.insert((path.clone(), None)) {
                let (folders, folder) = (folders.clone(), Target::Folder(path.into()));
                // The stop of the node would wait for a blocking task on a mount that hangs.
                std::thread::spawn(move || folders.check(&folder, Access::Read, &Progress::default()));
            }
            for node in state.nodes().filter(|node| leads && keeps_marks(&state, node)).map(|node| node.id) {
                if seen.insert((path.clone(), Some(node))) {
                    tasks.spawn(ask(cluster.clone(), node, target.name.clone()));
                }
            }
        }
    }
}

/// The agent checks the folder before each list, so the name of the volume is arbitrary.
async fn ask(cluster: Cluster, node: ring_types::NodeId, target: Name) {
    let _ = timeout(TIMEOUT, Box::pin(cluster.list_backups(node, target.as_str(), &target, &target))).await;
}
