//! What programs expect from a container engine: process 1 stands for the workload, and some limits of the kernel are lifted.

use std::fs::{self, File};
use std::io::{self, PipeWriter, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Arc, Mutex, PoisonError};

use rustix::process::Signal;
use rustix::stdio::{dup2_stderr, dup2_stdout};
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH};
use signal_hook::iterator::Signals;

use super::guest::Guest;
use super::root::InitContext;

/// Any user may bind each port and send pings, as with Docker.
const NETWORK_SETTINGS: [(&str, &str); 2] = [("ip_unprivileged_port_start", "0"), ("ping_group_range", "0 2147483647")];

/// By default, the host sees a write to a mapped file only after 30 seconds.
const WRITEBACK_SETTINGS: [(&str, &str); 2] = [("dirty_expire_centisecs", "200"), ("dirty_writeback_centisecs", "100")];

/// The own outputs of the init, while its descriptors 1 and 2 belong to the workload.
static CONSOLE: Mutex<Option<[OwnedFd; 2]>> = Mutex::new(None);

/// A small kernel or a read-only path only lacks the convenience.
pub(super) fn lift_limits(world: &InitContext) {
    // These belong to no namespace, so a test init would change its host.
    for (name, value) in WRITEBACK_SETTINGS.iter().filter(|_| world.test.is_none()) {
        let _ = fs::write(format!("/proc/sys/vm/{name}"), value);
    }
    for (name, value) in NETWORK_SETTINGS {
        let _ = fs::write(format!("/proc/sys/net/ipv4/{name}"), value);
    }
    let _ = std::os::unix::fs::symlink("/proc/mounts", "/etc/mtab");
}

/// Lets `kill -HUP 1` reach the workload.
pub(super) fn forward_signals(guest: &Arc<Guest>) -> io::Result<()> {
    let (guest, mut signals) = (Arc::clone(guest), Signals::new([SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH])?);
    let forward =
        move || signals.forever().filter_map(Signal::from_named_raw).for_each(|signal| super::session::stop(&guest, signal));
    std::thread::Builder::new().name("signals".to_owned()).spawn(forward).map(drop)
}

/// Makes `/proc/1/fd/1` and `/proc/1/fd/2` the outputs of the workload, until it is dropped.
pub(super) struct SharedOutputs(());

impl SharedOutputs {
    pub(super) fn new(stdout: &PipeWriter, stderr: &PipeWriter) -> io::Result<Self> {
        let own = [io::stdout().as_fd().try_clone_to_owned()?, io::stderr().as_fd().try_clone_to_owned()?];
        *CONSOLE.lock().unwrap_or_else(PoisonError::into_inner) = Some(own);
        let shared = Self(());
        dup2_stdout(stdout).and_then(|()| dup2_stderr(stderr))?;
        Ok(shared)
    }
}

impl Drop for SharedOutputs {
    fn drop(&mut self) {
        if let Some([stdout, stderr]) = CONSOLE.lock().unwrap_or_else(PoisonError::into_inner).take() {
            let _ = dup2_stdout(stdout).and(dup2_stderr(stderr));
        }
    }
}

/// Writes a line to the console, and never to the output of the workload.
pub(super) fn write_console(line: &str) -> io::Result<()> {
    match &*CONSOLE.lock().unwrap_or_else(PoisonError::into_inner) {
        Some([_, stderr]) => writeln!(File::from(stderr.try_clone()?), "{line}"),
        None => writeln!(io::stderr(), "{line}"),
    }
}
