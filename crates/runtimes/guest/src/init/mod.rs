//! Runs as process 1 of a micro-VM.
//!
//! The init uses threads and blocking calls. One thread serves the connection to the host ([`session`]), and one reaps processes
//! ([`reaper`]). One supervises the workload ([`workload`]), and one reads its output ([`output`]). Each exec session has its own
//! threads ([`exec`]).
//!
//! All threads share the state in [`guest`]. The init executes programs through a copy of itself ([`exec_stub`]).

mod as_container;
mod copy_tree;
mod exec;
mod exec_stub;
mod files;
mod fill;
mod guest;
mod hosts_file;
mod image_volumes;
mod mounts;
mod network;
mod options;
mod output;
mod proc;
mod reaper;
mod root;
mod session;
mod setup;
mod stats;
mod terminal;
mod users;
mod vsock;
mod workload;

use std::io;
use std::process::ExitCode;
use std::sync::Arc;

use guest::Guest;
use options::TestOptions;
use root::InitContext;

/// Runs as process 1, as a test init, or as the stub that executes a program.
pub(crate) fn main() -> ExitCode {
    let mut arguments = std::env::args_os();
    if arguments.next().is_some_and(|name| name == exec_stub::NAME) {
        return exec_stub::run(arguments);
    }
    if std::env::args_os().nth(1).is_some_and(|argument| argument == ring_guest::TRIAL_ARGUMENT) {
        return ExitCode::SUCCESS;
    }
    let options = match TestOptions::parse(arguments) {
        Ok(options) => options,
        Err(message) => {
            log(&message);
            return ExitCode::from(2);
        }
    };
    let (world, failed) = root::enter(options);
    // If the host cannot be reached, the console is the only place for the error.
    match &failed {
        Some(failed) => log(&format!("cannot set up the root file system: {}", failed.message)),
        None if world.test.is_none() => log("root file system is ready"),
        None => {}
    }
    let guest = Arc::new(Guest::new(world, failed));
    let forwarded = if guest.context.isolated { as_container::forward_signals(&guest) } else { Ok(()) };
    if let Err(error) = forwarded.and_then(|()| reaper::start(&guest)) {
        return fail_startup(&error);
    }
    session::serve(&guest);
    power_off(&guest.context)
}

/// Powers the machine off. The host has stored the exit status.
fn power_off(world: &InitContext) -> ExitCode {
    if world.test.is_some() {
        return ExitCode::SUCCESS;
    }
    rustix::fs::sync();
    loop {
        if let Err(error) = rustix::system::reboot(rustix::system::RebootCommand::PowerOff) {
            log(&format!("cannot power off the machine: {error}"));
        }
        std::thread::sleep(std::time::Duration::from_secs(1));
    }
}

/// Exits after a fatal error. The kernel then panics, and the host detects this.
fn fail_startup(error: &io::Error) -> ExitCode {
    log(&format!("init failed to start: {error}"));
    ExitCode::FAILURE
}

/// Writes a message to the console.
fn log(message: &str) {
    let _ = as_container::write_console(&format!("[ring-guest] {message}"));
}
