//! The built-in process runtime. It runs an instance as a process of the host, supervised by a shim.
//!
//! The runtime needs no daemon. Each instance has a directory (see [`layout`]) and, while it runs, a shim process. The shim is
//! the same binary, started with a hidden subcommand that calls [`shim_main`]. It is the parent of the instance's process and
//! records the exit status, even when the agent is stopped. The agent can therefore be killed and restarted at any time.
//!
//! This runtime is not a sandbox: instances see the files and the network of the host. Processor and memory limits need writable
//! control groups; [`ring_runtime::Runtime::probe`] reports whether the host has them. The output passes through the shim. An
//! instance whose shim was killed keeps running, but its writes fail with EPIPE.
//!
//! # Mounts
//!
//! An instance with mounts gets its own mount namespace, which requires an agent that runs as root. Missing destinations on the
//! host are created as an empty directory or file and are not removed. A writable bind mount with the same source and destination
//! needs neither a namespace nor root.
//!
//! Under systemd, the unit of the agent needs `KillMode=process`. Otherwise systemd kills the shims when it stops the agent.

mod attach;
mod cgroup;
mod driver;
mod env;
mod exec;
mod freeze;
mod layout;
mod live_output;
mod mounts;
mod observe;
mod prepare;
mod record;
mod resolver;
mod secret_files;
mod shim;
mod start;
mod stats;
mod stop;
mod terminal;
mod user;
mod watch;

pub use driver::{ProcessConfig, ProcessRuntime};
pub use ring_runtime_host::thaw_guard::thaw_guard_main;
pub use shim::shim_main;
