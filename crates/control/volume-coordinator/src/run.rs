//! The steps that all kinds of transfers share: phases, progress, and the end after a cancellation or a lost node.

use std::sync::Arc;
use std::time::Duration;

use ring_state::{RefusalCode, Transfer, TransferCommand, TransferProgress};
use ring_types::TransferPhase;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::cluster::{Cluster, Result};

/// Each report is a log entry, so that every control node can show it.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// A wait for stopping instances is downtime.
const WAIT_INTERVAL: Duration = Duration::from_millis(20);

/// One transfer on the leader.
pub(crate) struct Run {
    pub(crate) cluster: Cluster,
    /// The record at the start. Only its phase and its progress change.
    pub(crate) transfer: Arc<Transfer>,
    pub(crate) progress: watch::Sender<TransferProgress>,
}

impl Run {
    /// Runs the work, and records its failure.
    pub(crate) async fn supervise(&self, work: impl Future<Output = Result<()>>) {
        let (id, kind) = (self.transfer.id, self.transfer.kind());
        let result = tokio::select! {
            result = work => result,
            result = self.watch() => result,
        };
        if let Err(message) = result {
            tracing::warn!(transfer = %id, %kind, error = message, "a transfer has failed");
            // If this entry is lost, the loop of the leader finds an open transfer without a task.
            let _ = self.cluster.propose(TransferCommand::Fail { id, message }).await;
        }
    }

    /// Returns when the transfer has a result, or when one of its nodes is lost.
    async fn watch(&self) -> Result<()> {
        loop {
            sleep(REPORT_INTERVAL).await;
            let state = self.cluster.store.local_state();
            let Some(stored) = state.transfer(self.transfer.id).filter(|stored| stored.phase.is_open()) else { return Ok(()) };
            if let Some(node) = stored.source().into_iter().chain([stored.node]).find(|node| state.is_lost_or_removed(*node)) {
                // This text outlives the loss. The volume has its own problem with the remedy, as long as that applies.
                return Err(format!("node '{}' was lost meanwhile", self.cluster.node_name(node)));
            }
            if stored.progress != *self.progress.borrow() {
                self.report().await;
            }
        }
    }

    /// A lost report only delays the display.
    pub(crate) async fn report(&self) {
        let progress = self.progress.borrow().clone();
        let _ = self.cluster.propose(TransferCommand::Report { id: self.transfer.id, progress }).await;
    }

    pub(crate) fn set_message(&self, message: String) {
        self.progress.send_modify(|progress| progress.message = message);
    }

    /// Returns false if the phase has to wait.
    pub(crate) async fn try_enter(&self, phase: TransferPhase) -> Result<bool> {
        let wait = self.cluster.store.local_state().transfer_wait(&self.transfer, phase);
        self.set_message(wait.as_ref().map_or_default(ToString::to_string));
        if wait.is_some() {
            return Ok(false);
        }
        match self.cluster.propose(TransferCommand::Advance { id: self.transfer.id, phase }).await? {
            None => Ok(true),
            Some(refusal) if refusal.code == RefusalCode::Stale => Ok(false),
            Some(refusal) => Err(refusal.to_string()),
        }
    }

    pub(crate) async fn enter(&self, phase: TransferPhase) -> Result<()> {
        while !self.try_enter(phase).await? {
            sleep(WAIT_INTERVAL).await;
        }
        Ok(())
    }

    pub(crate) fn check_destination(&self) -> Result<()> {
        ring_planner::transfers::check_destination(&self.cluster.store.local_state(), &self.transfer)
    }
}
