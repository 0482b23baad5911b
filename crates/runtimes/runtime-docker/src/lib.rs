//! The driver for Docker, and for Podman through its Docker-compatible socket.
//!
//! Each instance is one container. The driver finds it by its labels, not by local state:
//!
//! | item of the container | value |
//! |---|---|
//! | label `ring_deployment` | id of the deployment |
//! | label `ring_instance` | id of the instance |
//! | label `ring_generation` | generation of its assignment |
//! | label `ring_node` | id of the node, if configured, because several agents may share one engine |
//! | name | `<namespace>_<name>_<last 8 hex digits of the instance id>` |
//! | network | `ring_<namespace>` with the deployment name as alias, removed with its last container; or the host's network |
//! | network, with a cluster address | `ring-<namespace>-<subnet address>`, removed with its last container |
//!
//! # Exit status
//!
//! An engine reports one number for each exit. It does not distinguish a process that returned 137 from a killed process. This
//! driver reports 128 + n as signal n, if that signal ends a process by default. It reports all other numbers as exit codes.
//! Signal 9 counts as out of memory when the engine reports that. A command that cannot be executed gets exit code 127 (not
//! found) or 126 (not executable), as with `docker run`.
//!
//! # At most one start
//!
//! The engine would restart an exited container. The driver therefore sends a start request only for a container that was never
//! started. It sends only one at a time for each instance. After a timeout, the next call waits for the earlier request instead
//! of sending another one. One gap remains after an engine hangs with an unread start request and the agent is killed. The
//! requests of the next agent can then overtake that start request.

mod anonymous;
mod client;
mod config;
mod containers;
mod create;
mod devices;
mod driver;
mod events;
mod exec;
mod fit;
mod folders;
mod freeze;
mod full_disk;
mod health;
mod http;
mod image;
mod inherit;
mod interruptions;
mod labels;
mod logs;
mod mounts;
mod network;
mod other_nodes;
mod outages;
mod ports;
mod postgres;
mod prepare;
mod probe;
mod process;
mod pulls;
mod rotation;
mod secret_files;
mod shared_reads;
mod sockets;
mod start;
mod state;
mod stats;
mod terminal_log;
mod volumes;

pub use config::{DockerConfig, Engine};
pub use driver::DockerRuntime;
pub use full_disk::disk_guard_main;
pub use sockets::SocketSearch;
