//! The agent of a node: runs each assigned instance once and reports its exit status.
//!
//! - [`next_step()`] decides. It is pure, takes one step at a time, and decides the same after a crash.
//! - The ledger stores the records. One task for each instance executes the steps. A session carries claims, reports and logs.
//! - The agent does not know why, where else or how often an instance runs. The planner decides that.

mod agent;
mod blocking;
mod config;
mod context;
mod data;
mod error;
mod host;
mod instance;
mod observation;
mod session;
mod short_id;

pub use agent::Agent;
pub use config::{AgentConfig, AgentTiming, ControlConnector, HostProcess};
pub use error::{AgentError, ConnectError};
pub use host::disk::DiskRules;
pub use host::gpus::Gpus;
pub use host::rules::HostRules;
pub use host::stop_marks::Watched;
pub use instance::desired;
pub use instance::desired::{Assignment, AssignmentRejected, Desired};
pub use instance::ledger::{Ledger, LedgerError};
pub use instance::record;
pub use instance::record::{Phase, Record};
pub use instance::step;
pub use instance::step::{Claim, Durability, InstanceFacts, RunState, Step, next_step};
pub use observation::export::Collector;
pub use session::Connection;
