//! Protocol between the init of a micro-VM and the driver on its host.
//!
//! The guest connects to the host. There is one connection at a time. Both sides send frames: the length as four bytes in
//! little-endian order, and one [`ToHost`] or [`ToGuest`] in postcard format.
//!
//! On each connection, the guest sends [`Hello`] first, and the host replies with [`Welcome`]. The guest then repeats all
//! unacknowledged messages: the start of the workload, its output from the offset of the host, and its exit.
//!
//! Guarantees for the host:
//! - A workload is executed once. A second [`WorkloadSpec`] has no effect, even on a later connection. The guest repeats the
//!   current state.
//! - Output arrives in order and without gaps. Each chunk has its offset. The guest keeps up to [`OUTPUT_BUFFER`] unacknowledged
//!   bytes; then the workload blocks. The exit follows after all output.
//! - The guest repeats the exit on each connection until [`ToGuest::ExitAck`], and then powers off.
//! - A command of [`Exec`] ends with its connection and with the workload.

mod codec;
mod to_guest;
mod to_host;

pub use codec::{Decoder, FrameError, encode, read_frame, write_frame};
pub use to_guest::{Address, Exec, Mount, Network, SecretFile, TerminalSize, Tmpfs, ToGuest, Volumes, Welcome, WorkloadSpec};
pub use to_host::{GuestStats, Hello, Source, StartError, StartStep, ToHost, WorkloadExit, WorkloadState};

/// Version of all messages except [`Hello`], whose encoding never changes.
pub const VERSION: u32 = 1;

/// Vsock port of the host.
pub const VSOCK_PORT: u32 = 1024;

/// Maximum size of a frame without its length field. A [`WorkloadSpec`] contains environment variables and files.
pub const MAX_FRAME: usize = 16 << 20;

/// Maximum number of output or input bytes in one frame.
pub const MAX_CHUNK: usize = 32 << 10;

/// Maximum number of unacknowledged output bytes that a guest keeps.
pub const OUTPUT_BUFFER: usize = 1 << 20;

/// Maximum number of unacknowledged bytes for the output, and for the input, of a command. [`ToGuest::ExecTaken`] and
/// [`ToHost::ExecTaken`] acknowledge them.
pub const EXEC_WINDOW: usize = 256 << 10;

/// Longest time between two [`ToHost::Heartbeat`] on a connection.
pub const HEARTBEAT_INTERVAL: std::time::Duration = std::time::Duration::from_secs(5);

/// Maximum number of concurrent commands in one guest.
pub const MAX_EXECS: usize = 64;

/// With this argument, a copy of the init exits with 0. So a guest without any other program can show that it works.
pub const TRIAL_ARGUMENT: &str = "--ring-trial";
