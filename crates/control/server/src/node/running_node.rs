//! A control node that runs, and its stop.

use std::net::SocketAddr;
use std::path::Path;
use std::pin::pin;

use ring_ca::pki::MemberRecord;
use ring_controller::Controllers;
use ring_rest::ApiNotice;
use ring_store::{Store, StoreError};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::cluster_port::DRAIN_TIMEOUT;
use super::leadership::release_leadership;
use super::restart::{Cause, Presence, RecoveryLock, Restart};
use super::threads::Threads;
use super::{AgentHost, NodeError};

/// A running control node.
pub struct ControlNode {
    pub(super) store: Store,
    pub(super) member: MemberRecord,
    pub(super) removed: oneshot::Receiver<String>,
    pub(super) controllers: Controllers,
    pub(super) tasks: JoinSet<&'static str>,
    pub(super) stop: CancellationToken,
    pub(super) agent: Option<AgentHost>,
    pub(super) api: SocketAddr,
    pub(super) api_notice: ApiNotice,
    pub(super) restart: Restart,
    /// The store of this control node and of those that replace it.
    pub(super) stores: watch::Sender<Store>,
    pub(super) _threads: Threads,
}

impl ControlNode {
    /// The data for the agent on this host, or None if this host is not a node.
    pub fn agent_host(&self) -> Option<&AgentHost> {
        self.agent.as_ref()
    }

    /// The listener address of the REST API.
    pub fn api_address(&self) -> SocketAddr {
        self.api
    }

    /// Notes for the operator about the REST API.
    pub fn api_notice(&self) -> &ApiNotice {
        &self.api_notice
    }

    /// The store of this control node.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The store at any later time. [`Self::run`] can open it again.
    pub fn stores(&self) -> watch::Receiver<Store> {
        self.stores.subscribe()
    }

    /// The data directory.
    pub fn data_dir(&self) -> &Path {
        &self.restart.data_dir
    }

    /// Runs `task` until it completes or the control node stops.
    pub(super) fn spawn(&mut self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(run_until_stopped(task, self.stop.clone(), name));
    }

    /// Runs until `shutdown` resolves, then stops all components. Workloads keep running.
    ///
    /// # Errors
    /// [`NodeError`] when the cluster has removed this control node, its store failed, or a component stopped. The process
    /// must then exit.
    pub async fn run(mut self, shutdown: impl Future<Output = ()> + Send) -> Result<(), NodeError> {
        let _presence = Presence::announce(self.data_dir());
        let (mut shutdown, stores) = (pin!(shutdown), self.stores.clone());
        loop {
            let ended = tokio::select! {
                () = &mut shutdown => None,
                ended = self.wait_ended() => Some(ended),
            };
            let (store, restart) = (self.store.clone(), self.restart.clone());
            self.shutdown().await;
            let Some(cause) = ended.transpose()? else { return Ok(()) };
            self = tokio::select! {
                () = &mut shutdown => return Ok(()),
                started = Box::pin(restart.run(store, cause)) => started?,
            };
            stores.send_replace(self.store.clone());
        }
    }

    async fn wait_ended(&mut self) -> Result<Cause, NodeError> {
        tokio::select! {
            // A failed store can also end a task.
            biased;
            error = self.store.wait_failed() => match error {
                StoreError::Diverged { .. } | StoreError::Superseded { .. } => Ok(Cause::OtherHistory(error)),
                _ => Err(NodeError::Store(error)),
            },
            () = RecoveryLock::requested(self.store.clone(), self.restart.data_dir.clone()) => Ok(Cause::Recovery),
            Ok(says) = &mut self.removed => {
                Err(NodeError::Removed { id: self.member.id, name: self.member.name.clone(), says })
            }
            ended = self.tasks.join_next() => Err(match ended {
                Some(Ok(part)) => NodeError::TaskStopped(part),
                _ => NodeError::TaskStopped("an unknown component"),
            }),
        }
    }

    async fn shutdown(mut self) {
        release_leadership(&self.store).await;
        self.stop.cancel();
        self.controllers.shutdown().await;
        let _ = tokio::time::timeout(DRAIN_TIMEOUT * 2, async { while self.tasks.join_next().await.is_some() {} }).await;
        self.tasks.abort_all();
        self.store.shutdown().await;
    }
}

/// Runs a task that may complete early. Returns `name` only when the control node stops.
pub(super) async fn run_until_stopped(
    part: impl Future<Output = ()> + Send,
    stop: CancellationToken,
    name: &'static str,
) -> &'static str {
    let _done = stop.run_until_cancelled(part).await;
    stop.cancelled().await;
    name
}
