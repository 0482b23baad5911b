//! The shim: it executes and supervises one instance until the exit status is on disk.
//!
//! The shim leads its own session and ignores termination signals, so that it survives the agent. It adopts orphaned processes of
//! the instance. When the main process exits, it kills all other processes, as in a container.

mod exec_session;
mod execute;
mod log_copy;
mod orphans;

use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use ring_types::{ExitOutcome, UnknownExit};
use rustix::process::{Pid, WaitOptions, WaitStatus};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::cgroup::Cgroup;
use crate::env::{ShimAnswer, StartOrder};
use crate::exec::EXEC;
use crate::layout::InstanceDir;
use crate::live_output::LiveCopy;
use crate::record::{self, Exit, Started, Starting};
use crate::{mounts, resolver};
use execute::{ExecuteResult, execute};
use log_copy::LogCopier;
use ring_runtime_host::logs::LogWriter;
use ring_runtime_host::proc::{self, ProcessId};

/// Delay before the exit status is written again after a disk error.
const RETRY: Duration = Duration::from_secs(1);

/// A SIGTERM to the shim counts as the cause of an exit within this time. systemd kills the processes after 90 seconds.
const SIGNAL_EFFECT: Duration = Duration::from_mins(2);

/// Runs the shim of an instance, or the shim of a command in an instance. `ring` must call this function first in `main` for its
/// hidden subcommand, with the arguments after that subcommand. No other thread may exist yet.
///
/// The shim reads its order from standard input, executes the instance, and returns after the exit status is on disk.
pub fn shim_main(mut args: impl Iterator<Item = OsString>) -> ExitCode {
    let Some(dir) = args.next() else { return ExitCode::from(2) };
    let dir = InstanceDir::at(Path::new(&dir));
    match args.next() {
        None => supervisor(&dir),
        Some(mode) if mode == EXEC => exec_session::run(&dir),
        Some(_) => ExitCode::from(2),
    }
}

fn supervisor(dir: &InstanceDir) -> ExitCode {
    match begin(dir).and_then(|(order, runtime)| runtime.block_on(supervise(dir, order))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            answer(&ShimAnswer::Refused(error.to_string()));
            ExitCode::FAILURE
        }
    }
}

fn begin(dir: &InstanceDir) -> io::Result<(StartOrder, tokio::runtime::Runtime)> {
    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes)?;
    let order: StartOrder = serde_json::from_slice(&bytes)?;
    lead_session()?;
    mounts::enter(&order, dir)?;
    resolver::install(&order.record, dir)?;
    Ok((order, tokio::runtime::Builder::new_current_thread().enable_all().build()?))
}

/// Starts a new session and adopts orphaned descendants.
fn lead_session() -> io::Result<()> {
    // This fails only for the leader of a process group, for example when a shell started the shim. No new session is needed
    // then.
    let _ = rustix::process::setsid();
    Ok(rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?)
}

async fn supervise(dir: &InstanceDir, order: StartOrder) -> io::Result<()> {
    let _ignored = ignore_signals()?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut children = signal(SignalKind::child())?;
    let mut logs = LogWriter::open(&dir.logs())?;
    execute::enter_working_dir(&order.record, &dir.work())?;
    let cgroup = make_cgroup(dir, &order, &mut logs)?;
    if !dir.starting().exists() {
        record::reserve(&dir.exit())?;
    }
    if !record::write_new(&dir.starting(), &this_supervisor()?)? {
        answer(&ShimAnswer::Already);
        return Ok(());
    }
    let live = LiveCopy::open(dir);
    match execute(&order, dir, cgroup.as_ref()) {
        ExecuteResult::Running(child) => run(dir, *child, (&mut children, &mut terminate), (logs, live), cgroup).await,
        ExecuteResult::Failed { outcome, message } => {
            if let Some(cgroup) = &cgroup {
                cgroup.remove();
            }
            let at = ring_runtime::now();
            logs.write(at, &log_copy::note(at, &message));
            write_exit(dir, &Exit::new(outcome, None, at)).await;
            answer(&ShimAnswer::Done);
        }
    }
    Ok(())
}

/// Supervises a started instance.
async fn run(
    dir: &InstanceDir,
    mut child: std::process::Child,
    (children, terminate): (&mut Signal, &mut Signal),
    (logs, live): (LogWriter, LiveCopy),
    cgroup: Option<Cgroup>,
) {
    let started_at = ring_runtime::now();
    let pid = i32::try_from(child.id()).unwrap_or_default();
    // The process is still in /proc, even if it has exited, because it was not reaped yet.
    let process = ProcessId::from_pid(pid).unwrap_or(ProcessId { pid, start: 0 });
    // Without this record, the start only appears slow to the agent. The exit is recorded in any case.
    let _ = record::write(&dir.started(), &Started { process, at: started_at });
    answer(&ShimAnswer::Done);
    let pumps = LogCopier::start(&mut child, logs, live);
    let mut signalled_at = None;
    let status = loop {
        tokio::select! {
            status = wait_for(Pid::from_child(&child), children) => break status,
            Some(()) = terminate.recv() => signalled_at = Some(Instant::now()),
        }
    };
    let finished_at = ring_runtime::now();
    orphans::kill_all(Pid::from_child(&child), cgroup.as_ref(), children).await;
    pumps.finish().await;
    let oom = cgroup.as_ref().is_some_and(|cgroup| cgroup.memory_kills() > 0);
    let host_memory = cgroup.as_ref().is_some_and(Cgroup::lacked_host_memory);
    // Both signals can arrive together, and the runtime learns of them only when this task yields.
    tokio::task::yield_now().await;
    let is_pending = futures::FutureExt::now_or_never(terminate.recv()).is_some();
    let signalled = Some(is_pending || signalled_at.is_some_and(|at| at.elapsed() < SIGNAL_EFFECT));
    // A remaining leaf would prevent the removal of the group of the address.
    if let Some(cgroup) = &cgroup {
        cgroup.remove();
    }
    write_exit(dir, &Exit { signalled, host_memory, ..Exit::new(outcome(status, oom), Some(started_at), finished_at) }).await;
}

/// Reaps all adopted processes until `main` exits, and returns its status. None when the kernel does not report it.
async fn wait_for(main: Pid, children: &mut Signal) -> Option<WaitStatus> {
    loop {
        match rustix::process::wait(WaitOptions::NOHANG) {
            Ok(Some((pid, status))) if pid == main => return Some(status),
            Ok(Some(_)) | Err(rustix::io::Errno::INTR) => {}
            Ok(None) => {
                children.recv().await;
            }
            Err(_) => return None,
        }
    }
}

/// Converts the status. An out-of-memory kill appears as signal 9, or as exit code 137 from a shell in between.
fn outcome(status: Option<WaitStatus>, oom_killed: bool) -> ExitOutcome {
    let signal = status.and_then(WaitStatus::terminating_signal);
    let code = status.and_then(WaitStatus::exit_status);
    match (signal, code) {
        (Some(9), _) | (None, Some(137)) if oom_killed => ExitOutcome::Signal { signal: 9, oom_killed: true },
        (Some(signal), _) => ExitOutcome::Signal { signal, oom_killed: false },
        (None, Some(code)) => ExitOutcome::Code(code),
        (None, None) => ExitOutcome::Unknown(UnknownExit::InstanceVanished),
    }
}

/// Retries until the exit status is on disk. Replaces an unknown exit that an agent may have recorded.
async fn write_exit(dir: &InstanceDir, exit: &Exit) {
    while record::write_reserved(&dir.exit(), exit).is_err() && dir.path().exists() {
        tokio::time::sleep(RETRY).await;
    }
}

fn this_supervisor() -> io::Result<Starting> {
    let pid = rustix::process::getpid().as_raw_nonzero().get();
    let shim = ProcessId::from_pid(pid).ok_or_else(|| io::Error::other("/proc does not contain the shim"))?;
    Ok(Starting { boot: proc::boot_id(), shim, at: ring_runtime::now() })
}

fn make_cgroup(dir: &InstanceDir, order: &StartOrder, logs: &mut LogWriter) -> io::Result<Option<Cgroup>> {
    let limits = order.record.limits;
    let Some(cgroup) = Cgroup::detect(dir, &order.record) else { return Ok(None) };
    cgroup.make_leaf()?;
    if let Err(error) = cgroup.make(limits) {
        let at = ring_runtime::now();
        logs.write(at, &log_copy::note(at, &format!("cannot enforce the limits: {error}")));
    }
    cgroup.set_priority(order.record.priority);
    Ok(Some(cgroup))
}

fn ignore_signals() -> io::Result<[Signal; 3]> {
    Ok([signal(SignalKind::interrupt())?, signal(SignalKind::hangup())?, signal(SignalKind::quit())?])
}

/// Sends the answer to the agent. The agent may have stopped, so errors are ignored. The records are authoritative.
fn answer(answer: &ShimAnswer) {
    if let Ok(mut line) = serde_json::to_vec(answer) {
        line.push(b'\n');
        let mut out = io::stdout();
        let _ = out.write_all(&line).and_then(|()| out.flush());
    }
}
