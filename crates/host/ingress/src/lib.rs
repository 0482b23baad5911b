//! The ingress process of one host, and its client for the agent.
//!
//! The process runs the proxy without privileges, and outlives the agent. For an upgrade, the agent starts a successor. The
//! successor takes the ports and the view, serves, and then tells all older processes to drain. It forwards each update to them.

mod client;
mod directory;
mod launch;
mod process;
mod protocol;
mod settings;

pub use client::IngressClient;
pub use launch::stop;
pub use process::process_main;
pub use settings::{IngressConfig, Settings};

use ring_support::lock;
