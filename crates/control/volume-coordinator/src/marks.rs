//! Keeps the marks on the hosts equal to the state, and finds the volumes that a restored snapshot names wrongly.

use std::sync::Arc;
use std::time::Duration;

use ring_state::{Command, HostCommand, State, Volume};
use ring_types::{ClusterIncarnation, CopyMark, NodeId};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::cluster::{Cluster, Result};
use crate::run::Run;
use crate::stream::volume_data;

pub(crate) const SURVEY_TIMEOUT: Duration = Duration::from_secs(4);

impl Cluster {
    /// The marks of this cluster on a host.
    pub async fn marks_on(&self, node: NodeId) -> Result<Vec<CopyMark>> {
        let mut marks = self.agents.volume_marks(node).await.map_err(|error| error.to_string())?;
        let own = self.store.local_state().meta().map(|meta| meta.cluster);
        marks.retain(|mark| Some(mark.cluster) == own);
        Ok(marks)
    }

    pub(crate) async fn write_mark(&self, node: NodeId, volume: &Volume) -> Result<()> {
        let state = self.store.local_state();
        let mark = state.copy_mark(volume).ok_or("the cluster is not initialised")?;
        let stored = self.agents.mark_volume(node, volume_data(volume), &mark).await.map_err(|error| error.to_string())?;
        let is_outdated = volume.is_outdated_by(&state, &stored.ok_or("the data is missing")?) || volume.lineage.is_outdated;
        self.commit(Command::Host(HostCommand::NoteMark { id: volume.id, version: volume.version, is_outdated })).await
    }

    /// Searches all hosts of a restored cluster at once, before a user gives up data that one of them can have.
    pub async fn survey_all(&self) {
        let state = self.store.local_state();
        let nodes = state.nodes().filter(|node| state.incarnation() != ClusterIncarnation::FIRST && node.is_in_service());
        let mut tasks = JoinSet::new();
        for (cluster, node) in nodes.map(|node| (self.clone(), node.id)) {
            tasks.spawn(async move { cluster.survey(node).await });
        }
        // The leader asks a silent node again.
        let _ = timeout(SURVEY_TIMEOUT, tasks.join_all()).await;
    }

    /// Records each volume that a mark on this host proves to be outdated.
    pub(crate) async fn survey(&self, node: NodeId) -> Result<()> {
        let marks = self.marks_on(node).await?;
        // A volume can change before the entry that marks it, so each round reads the state again.
        while let Some(volume) = first_outdated(&self.store.local_state(), &marks) {
            self.commit(Command::Host(HostCommand::NoteMark { id: volume.id, version: volume.version, is_outdated: true }))
                .await?;
        }
        Ok(())
    }
}

fn first_outdated(state: &State, marks: &[CopyMark]) -> Option<Arc<Volume>> {
    marks.iter().find_map(|mark| {
        let volumes = [state.volume(mark.id), state.volume_named(&mark.namespace, &mark.name)].into_iter().flatten();
        let mut open = volumes.filter(|volume| !volume.lineage.is_outdated && !state.is_being_replaced(volume));
        open.find(|volume| volume.is_outdated_by(state, mark)).cloned()
    })
}

impl Run {
    /// Marks the volumes that the transfer is about to replace. The marks of nodes that do not answer follow later.
    pub(crate) async fn mark_sources(&self) -> Result<()> {
        let state = self.cluster.store.local_state();
        for (old, new) in
            self.transfer.volumes.iter().filter_map(|copy| Some((state.volume(copy.old?)?, self.transfer.successor(copy))))
        {
            let node = old.node.and_then(|id| state.node(id)).filter(|node| node.is_in_service());
            let Some((node, mark)) = node.zip(state.copy_mark(old)) else { continue };
            let marked =
                self.cluster.agents.mark_volume(node.id, volume_data(old), &CopyMark { replaced_by: Some(new), ..mark }).await;
            // The source of a move has no record afterwards, so nothing could repeat its mark.
            if let Err(error) = marked
                && self.transfer.source().is_some()
            {
                return Err(format!("node '{}' cannot mark its copy as replaced: {error}; check its disk", node.name));
            }
        }
        Ok(())
    }
}
