//! Shared code of daemons: processes that an agent starts, and that outlive it. These are the network and ingress processes.

mod connection;
mod directory;
mod feed;
mod launch;
mod watchdog;

pub use connection::{Connection, encode};
pub use directory::Directory;
pub use feed::{Feed, View};
pub use launch::{Child, Launch, program_version};
pub use watchdog::Watchdog;
