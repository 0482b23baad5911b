//! The parts of the control node that agent sessions use.

use std::sync::Arc;

use ring_ca::pki::SecretKey;
use ring_store::Store;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::{
    AgentClient, ChangeNotifier, ClaimWindow, ForeignReports, HeartbeatForwarder, PeerAuthorizer, Removals, SecurityPolicy,
    SessionRegistry,
};

/// Highest number of sessions between their hello and their first assignments. Together they fill a batch of the log.
const MAX_REGISTRATIONS: usize = 128;

/// The parts of the control node that agent sessions use.
pub struct SessionContext {
    /// Commits commands and provides the state.
    pub store: Store,
    /// Reports changes of the state.
    pub notifier: ChangeNotifier,
    /// Limits the agents that receive new instances at the same time.
    pub claim_window: ClaimWindow,
    /// Decrypts secrets.
    pub secret: SecretKey,
    /// Limits the access of instances to the host.
    pub security: SecurityPolicy,
    /// Forwards heartbeats and knows the leader contact.
    pub heartbeats: HeartbeatForwarder,
    /// The open agent sessions.
    pub sessions: SessionRegistry,
    /// Asks the registered agent of a node whether it is alive.
    pub agents: AgentClient,
    /// Finds out when a stopping instance has no clients.
    pub removals: Arc<Removals>,
    /// See [`Self::registration_turns`].
    pub registrations: Semaphore,
    /// Authorises agents.
    pub peer_auth: PeerAuthorizer,
    /// Cancelled when the control node stops.
    pub stop: CancellationToken,
    /// Counts reports about instances of other nodes.
    pub foreign_reports: Arc<ForeignReports>,
}

impl SessionContext {
    /// Limits the work for new sessions, so that the heartbeats of the open ones are answered in time.
    pub fn registration_turns() -> Semaphore {
        Semaphore::new(MAX_REGISTRATIONS)
    }
}
