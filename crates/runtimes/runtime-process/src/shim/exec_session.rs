//! The shim of a command in an instance.
//!
//! The command uses the standard output and error directly. The standard input carries [`Frame`]s. The shim kills all descendants
//! of the command and then exits with its exit code.

use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::{Child, ExitCode, Stdio};
use std::time::Duration;

use rustix::process::{Pid, WaitStatus};
use tokio::net::unix::pipe::{Receiver, Sender};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::timeout;

use super::execute::{command, enter_working_dir, exit_code, spawn_inside};
use super::{ignore_signals, lead_session, orphans, wait_for};
use crate::cgroup::Cgroup;
use crate::exec::ExecOrder;
use crate::exec::frame::{self, Frame};
use crate::layout::InstanceDir;
use crate::mounts;
use crate::terminal::{self, CommandInput, Terminal};

/// Exit code when the command could not run. The reason is on standard error.
const NOT_RUN: u8 = 126;

/// Exit code of a killed command: 128 plus the signal.
const KILLED: u8 = 137;

/// Time limit for the remaining output of a terminal after all its processes have exited.
const DRAIN: Duration = Duration::from_secs(2);

/// Job control signals of a terminal: SIGTSTP, SIGTTIN and SIGTTOU. They are for the command, not for the shim.
const STOPS: [i32; 3] = [20, 21, 22];

/// Runs the shim of one command.
pub(super) fn run(dir: &InstanceDir) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let code = runtime.and_then(|runtime| runtime.block_on(run_command(dir)));
    ExitCode::from(code.unwrap_or_else(|error| {
        print_error(&error.to_string());
        NOT_RUN
    }))
}

/// Runs the command. No other thread may exist until the order was received.
async fn run_command(dir: &InstanceDir) -> io::Result<u8> {
    let mut frames = Receiver::from_owned_fd(io::stdin().as_fd().try_clone_to_owned()?)?;
    let Some(Frame::Order(order)) = frame::read(&mut frames).await? else { return Ok(NOT_RUN) };
    let order: ExecOrder = serde_json::from_slice(&order)?;
    lead_session()?;
    if order.record.has_mount_namespace() {
        mounts::join(order.process)?;
    }
    enter_working_dir(&order.record, &dir.work())?;
    let _caught = (ignore_signals()?, STOPS.map(|number| signal(SignalKind::from_raw(number))));
    // The default action of SIGTERM would end the shim and leave the command, so the handler must exist before the command.
    let signals = (signal(SignalKind::child())?, signal(SignalKind::terminate())?);
    let terminal = order.terminal.map(|size| terminal::open(size, order.record.user, order.record.group)).transpose()?;
    match start(dir, &order, terminal.as_ref().map(|(_, slave)| slave)) {
        Ok(child) => watch(child, terminal.map(|(terminal, _)| terminal), frames, signals).await,
        Err(error) => {
            print_error(&format!("cannot execute '{}': {error}", order.command.first().map_or("", String::as_str)));
            Ok(exit_code(&error))
        }
    }
}

/// Starts the command, with the terminal if there is one. The shim leads the session, and both are in the foreground.
fn start(dir: &InstanceDir, order: &ExecOrder, terminal: Option<&OwnedFd>) -> io::Result<Child> {
    let none = || io::Error::from(io::ErrorKind::NotFound);
    let mut command = command(&order.command, &order.environment, &order.record, &dir.work()).ok_or_else(none)?;
    if let Some(slave) = terminal {
        let own = || slave.try_clone().map(Stdio::from);
        command.stdin(own()?).stdout(own()?).stderr(own()?);
        if !order.environment.contains_key("TERM") {
            command.env("TERM", "xterm");
        }
    } else {
        command.stdin(if order.stdin { Stdio::piped() } else { Stdio::null() }).process_group(0);
    }
    let cgroup = Cgroup::detect(dir, &order.record);
    spawn_inside(&mut command, cgroup.as_ref(), order.record.priority)
}

async fn watch(
    mut child: Child,
    terminal: Option<Terminal>,
    frames: Receiver,
    (mut children, mut end): (Signal, Signal),
) -> io::Result<u8> {
    let pid = Pid::from_child(&child);
    let (keys, printing) = match terminal {
        Some(terminal) => (CommandInput::Terminal(terminal.clone()), Some(tokio::spawn(terminal.print()))),
        None => (pipe(&mut child)?, None),
    };
    let status = tokio::select! {
        status = wait_for(pid, &mut children) => status,
        _ = end.recv() => None,
        // The agent has stopped, or the client has disconnected.
        () = forward_input(frames, keys) => None,
    };
    orphans::kill_all(pid, None, &mut children).await;
    if let Some(printing) = printing {
        let _ = timeout(DRAIN, printing).await;
    }
    Ok(status.map_or(KILLED, status_code))
}

fn pipe(child: &mut Child) -> io::Result<CommandInput> {
    let pipe = child.stdin.take().map(|pipe| Sender::from_owned_fd(pipe.into())).transpose()?;
    Ok(pipe.map_or(CommandInput::None, CommandInput::Pipe))
}

/// Forwards input until the agent closes the pipe.
async fn forward_input(mut frames: Receiver, mut keys: CommandInput) {
    while let Ok(Some(frame)) = frame::read(&mut frames).await {
        match frame {
            Frame::Input(bytes) => keys.write(&bytes).await,
            Frame::Close => keys.close().await,
            Frame::Resize(rows, columns) => keys.resize(rows, columns),
            Frame::Order(_) | Frame::Output(..) => return,
        }
    }
}

fn status_code(status: WaitStatus) -> u8 {
    let signal = status.terminating_signal().map(|signal| 128 + signal);
    signal.or_else(|| status.exit_status()).and_then(|code| u8::try_from(code).ok()).unwrap_or(KILLED)
}

fn print_error(message: &str) {
    let _ = writeln!(io::stderr(), "{message}");
}
