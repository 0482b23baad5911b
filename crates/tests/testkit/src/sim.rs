//! Simulates a complete cluster in one thread, with the real state machine, planner and agent logic.
//!
//! Time, network, disks and processes are simulated. All random decisions come from the seed, so the same seed gives the same
//! history. The simulation includes:
//!
//! * leaders that crash, and proposals that are lost, repeated or applied without a reply
//! * control nodes that lag behind the log
//! * agents that crash at any step, with a ledger that keeps only its synced entries after a crash of the host
//! * messages that are lost, repeated, reordered and delayed
//! * nodes that are disconnected for longer than their grace period
//! * failing health checks, and processor loads that change the number of instances
//! * clients that apply, scale, update, roll back and delete deployments with dependencies
//! * schedules, parallel jobs and concurrency groups, in separate histories with long outages and clock jumps
//! * releases with canaries, in separate histories with an election at each step
//! * `replicas: all` and placement groups, in separate histories with joins and changes of labels
//! * databases on hosts with broken engines and disks, and hosts that are cloned, wiped, restored or pruned, in separate histories
//!
//! Each step compares the invariants with the real executions on the simulated hosts. At the end there are no more faults, and
//! the cluster must recover completely.

mod agent;
mod broken;
mod check;
mod clients;
mod control;
mod data;
mod dependencies;
mod disconnected;
mod drains;
mod faults;
mod host;
mod jobs;
mod mutate;
mod network;
mod placement;
mod readiness;
mod recovery;
mod releases;
mod rng;
mod rollouts;
mod run;
mod scaling;
mod secrets;
mod texts;
mod verdicts;

pub use broken::{HostHistory, run_broken_hosts};
pub use jobs::{Delivery, JobHistory, Scenario, run_jobs};
pub use placement::run_placement;
pub use releases::{Course, ReleaseHistory, ReleaseScenario, run_releases};
pub use run::{Mutation, Options, Summary, Violation, run};
