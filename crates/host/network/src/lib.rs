//! The cluster network of one host.
//!
//! The network process owns the tunnel, the routes, the packet filter and the name server. It outlives the agent, so a restart of
//! the agent interrupts no traffic. The agent controls the process through a [`NetworkClient`].

mod check;
mod client;
mod data_plane;
mod directory;
mod dns;
mod filter;
mod host;
mod launch;
mod netlink;
mod ownership;
mod peer;
mod probes;
mod process;
mod protocol;
mod routes;
mod server;
mod settings;
mod unavailable;
mod unreachable;

pub use client::NetworkClient;
pub use launch::{remove, stop};
pub use process::process_main;
pub use protocol::{check_paths, test_tunnels};
pub use settings::{Device, NetworkConfig, Settings};
pub use unavailable::Unavailable;

use ring_support::lock;
