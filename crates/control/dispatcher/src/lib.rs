//! The dispatcher: serves agent sessions. Each agent has one session with any control node.
//!
//! Control nodes forward heartbeats to the leader, and requests to the control node that has the session of an agent.

// The futures of agent sessions have deeply nested types.
#![recursion_limit = "256"]

mod admission;
mod agent_request;
mod agent_session;
mod applied;
mod assignments;
mod change_notifier;
mod claim_window;
mod claims;
mod control;
mod drain_on_stop;
mod exec;
#[cfg(test)]
mod fixtures;
mod foreign_reports;
mod halt;
mod heartbeat;
mod ingress;
mod log_search;
mod logs;
mod members;
mod network;
mod password_reset;
mod paused_session;
mod peer_auth;
mod peers;
mod pending_requests;
mod provision;
mod removals;
mod request_error;
mod roster;
mod security;
mod service;
mod session_context;
mod session_end;
mod session_locator;
mod session_registry;
mod traffic;

pub use admission::note_copy;
pub use agent_request::AgentClient;
pub use applied::wait_applied;
pub use change_notifier::{ChangeNotifier, ChangeSet, Subscription, Topic};
pub use claim_window::ClaimWindow;
pub use control::ControlApi;
pub use exec::{ExecClient, ExecEvents, ExecSender, RunningExec};
pub use foreign_reports::ForeignReports;
pub use heartbeat::{HeartbeatForwarder, HeartbeatSink};
pub use log_search::{check_pattern, namespace_key};
pub use logs::{LogClient, LogError, LogRequest, LogStream};
pub use members::{control_addresses, current_members};
pub use peer_auth::{PeerAuthorizer, is_removal_of, new_incarnation};
pub use peers::Peers;
pub use provision::stored_images;
pub use removals::{Readers, Removals};
pub use request_error::AgentRequestError;
pub use security::{Clearance, SecurityPolicy};
pub use service::AgentApi;
pub use session_context::SessionContext;
pub use session_registry::SessionRegistry;
pub use traffic::TrafficError;
