//! The agent of a node: runs each assigned instance once and reports its exit status.
//!
//! - [`next_step()`] decides. It is pure, takes one step at a time, and decides the same after a crash.
//! - The ledger stores the records. One task for each instance executes the steps. A session carries claims, reports and logs.
//! - The agent does not know why, where else or how often an instance runs. The planner decides that.

mod agent;
mod archive;
mod attachment;
mod blobs;
mod config;
mod context;
mod data;
pub mod desired;
mod disk;
mod drain_on_stop;
mod error;
mod export;
mod freezer;
mod gpus;
mod health;
mod history;
mod host_rules;
mod host_shutdown;
mod host_usage;
mod ingress;
mod instances;
mod last_heartbeat;
mod ledger;
mod locks;
mod mailbox;
mod memory_guard;
mod metrics;
mod node_info;
mod outbox;
mod path_resolver;
pub mod record;
mod runtimes;
mod search;
mod session;
mod stats;
pub mod step;
mod stop_marks;
mod task;
mod uploads;
mod usage;
mod volumes;

pub use agent::Agent;
pub use config::{AgentConfig, AgentTiming, ControlConnector, HostProcess};
pub use desired::{Assignment, AssignmentRejected, Desired};
pub use disk::DiskRules;
pub use error::{AgentError, ConnectError};
pub use export::Collector;
pub use gpus::Gpus;
pub use host_rules::HostRules;
pub use ledger::{Ledger, LedgerError};
pub use record::{Phase, Record};
pub use session::Connection;
pub use step::{Claim, Durability, InstanceFacts, RunState, Step, next_step};
pub use stop_marks::Watched;
