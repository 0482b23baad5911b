//! Commands in an instance. They run with its user, environment, working directory, control group and mounts.
//!
//! Each command has a separate shim as parent, started with [`EXEC`]. The shim runs the command in its own session, with a
//! terminal if requested. It kills all descendants when the command exits, when its client disconnects, or when the agent stops.
//! A command never outlives its instance.

pub(crate) mod frame;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use ring_runtime::{ExecEvent, ExecInput, ExecRequest, ExecSession, RuntimeError, RuntimeErrorKind, TerminalSize};
use ring_types::InstanceId;
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};
use tokio::io::AsyncRead;
use tokio::process::{Child, ChildStdin};
use tokio::runtime::Handle;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::io::ReaderStream;

use crate::driver::{Shared, not_found};
use crate::mounts;
use crate::observe::State;
use crate::record::{self, Record};
use frame::Frame;
use ring_runtime_host::proc::{ProcessId, wait_exit};

/// Last argument of a shim that runs a command in an instance.
pub(crate) const EXEC: &str = "exec";

/// Time limit for a shim to end its command.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum size of an input frame.
const MAX_INPUT_FRAME: usize = 64 * 1024;

/// Order for the shim of a command.
#[derive(Serialize, Deserialize)]
pub(crate) struct ExecOrder {
    pub(crate) record: Record,
    pub(crate) environment: BTreeMap<String, String>,
    /// Main process of the instance.
    pub(crate) process: ProcessId,
    pub(crate) command: Vec<String>,
    pub(crate) stdin: bool,
    /// Rows and columns of the terminal.
    pub(crate) terminal: Option<(u16, u16)>,
}

impl Shared {
    pub(crate) async fn exec(self: &Arc<Self>, instance: InstanceId, request: ExecRequest) -> Result<ExecSession, RuntimeError> {
        if request.command.is_empty() {
            return Err(failed(instance, "the command is empty"));
        }
        let process = self.running(instance).await?;
        let order = self.exec_order(instance, process, request).await?;
        if let Some(reason) = mounts::obstacle().filter(|_| order.record.has_mount_namespace()) {
            return Err(failed(instance, &format!("it has a mount namespace, but {reason}; {}", mounts::REMEDY)));
        }
        let (stdin, terminal) = (order.stdin, order.terminal.is_some());
        let broken = |error: std::io::Error| failed(instance, &error.to_string());
        let order = serde_json::to_vec(&order).map_err(|error| failed(instance, &error.to_string()))?;
        let mut parent = self.spawn(&self.dir(instance), Some(EXEC)).map_err(broken)?;
        let (Some(mut pipe), Some(out), Some(err)) = (parent.stdin.take(), parent.stdout.take(), parent.stderr.take()) else {
            return Err(failed(instance, "its shim has no pipes"));
        };
        let running = ShimProcess::new(parent, process);
        frame::write(&mut pipe, &Frame::Order(order.into())).await.map_err(broken)?;
        let pipe = Arc::new(Mutex::new(pipe));
        let input = Input { pipe: Arc::clone(&pipe), open: stdin, terminal };
        Ok(ExecSession { events: events(out, err, running, pipe), input: Box::new(input) })
    }

    /// The main process of a running instance.
    pub(crate) async fn running(self: &Arc<Self>, instance: InstanceId) -> Result<ProcessId, RuntimeError> {
        match self.observe(instance).await? {
            State::Running(_, Some(started)) if started.process.alive() => Ok(started.process),
            _ => Err(RuntimeError::new(RuntimeErrorKind::NotFound, format!("instance {instance} is not running"))),
        }
    }

    async fn exec_order(
        self: &Arc<Self>,
        instance: InstanceId,
        process: ProcessId,
        request: ExecRequest,
    ) -> Result<ExecOrder, RuntimeError> {
        let path = self.dir(instance).record();
        let found = self.blocking(move |shared| {
            let contents = shared.secret_files.get(instance).map(|contents| contents.environment);
            Ok((record::read::<Record>(&path)?, contents.unwrap_or_else(|| environment_of(process))))
        });
        let (record, environment) = found.await?;
        Ok(ExecOrder {
            record: record.ok_or_else(|| not_found(instance))?,
            environment,
            process,
            command: request.command,
            stdin: request.stdin,
            terminal: request.terminal.map(|size| (size.rows, size.columns)),
        })
    }
}

/// The initial environment of a process, as the kernel reports it. The process may have overwritten it.
fn environment_of(process: ProcessId) -> BTreeMap<String, String> {
    let bytes = std::fs::read(format!("/proc/{}/environ", process.pid)).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let pairs = text.split('\0').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn failed(instance: InstanceId, what: &str) -> RuntimeError {
    RuntimeError::other(format!("cannot run a command in instance {instance}: {what}"))
}

/// Both outputs, followed by the exit code. The pipe stays open while the stream is in use, because the shim ends the command
/// when the pipe closes.
fn events(
    out: impl AsyncRead + Send + 'static,
    err: impl AsyncRead + Send + 'static,
    running: ShimProcess,
    pipe: Arc<Mutex<ChildStdin>>,
) -> BoxStream<'static, Result<ExecEvent, RuntimeError>> {
    let lost = |error: std::io::Error| RuntimeError::other(format!("cannot read command output: {error}"));
    let out = ReaderStream::new(out).map(move |bytes| bytes.map(ExecEvent::Stdout).map_err(lost));
    let err = ReaderStream::new(err).map(move |bytes| bytes.map(ExecEvent::Stderr).map_err(lost));
    let end = stream::once(async move {
        let code = running.exit_code().await;
        drop(pipe);
        code
    });
    stream::select(out, err).chain(end).boxed()
}

/// The shim of a command. Dropping it ends the command.
struct ShimProcess {
    parent: Option<Child>,
    /// Ends the command when the instance exits.
    guard: JoinHandle<()>,
}

impl ShimProcess {
    fn new(parent: Child, process: ProcessId) -> Self {
        let pid = pid(&parent);
        let guard = tokio::spawn(async move {
            wait_exit(process).await;
            terminate(pid);
        });
        Self { parent: Some(parent), guard }
    }

    async fn exit_code(mut self) -> Result<ExecEvent, RuntimeError> {
        // After the shim is reaped, its process id can belong to another process.
        self.guard.abort();
        let _ = (&mut self.guard).await;
        let lost = || RuntimeError::other("the exit code of a command is unknown");
        let status = self.parent.as_mut().ok_or_else(lost)?.wait().await.map_err(|_| lost())?;
        self.parent = None;
        let signal = std::os::unix::process::ExitStatusExt::signal(&status);
        status.code().or(signal.map(|signal| 128 + signal)).map(ExecEvent::Exited).ok_or_else(lost)
    }
}

impl Drop for ShimProcess {
    fn drop(&mut self) {
        self.guard.abort();
        let Some(mut parent) = self.parent.take() else { return };
        terminate(pid(&parent));
        // Without a Tokio runtime, the agent itself is stopping, and the shim detects that.
        if let Ok(handle) = Handle::try_current() {
            handle.spawn(async move {
                if timeout(END_TIMEOUT, parent.wait()).await.is_err() {
                    let _ = parent.kill().await;
                }
            });
        }
    }
}

fn pid(child: &Child) -> Option<Pid> {
    child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw)
}

fn terminate(parent: Option<Pid>) {
    let _ = parent.map(|pid| kill_process(pid, Signal::TERM));
}

/// Sends input to a command.
struct Input {
    pipe: Arc<Mutex<ChildStdin>>,
    open: bool,
    terminal: bool,
}

impl Input {
    async fn send(&mut self, frame: Frame) -> Result<(), RuntimeError> {
        let mut pipe = self.pipe.lock().await;
        let sent = frame::write(&mut *pipe, &frame).await;
        sent.map_err(|error| RuntimeError::other(format!("the command accepts no input: {error}")))
    }
}

#[async_trait]
impl ExecInput for Input {
    async fn write(&mut self, bytes: Bytes) -> Result<(), RuntimeError> {
        if !self.open {
            let message = "the command accepts no input: its input is closed or was not requested";
            return Err(RuntimeError::other(message));
        }
        let mut rest = bytes;
        while !rest.is_empty() {
            let piece = rest.split_to(rest.len().min(MAX_INPUT_FRAME));
            self.send(Frame::Input(piece)).await?;
        }
        Ok(())
    }

    async fn close(&mut self) -> Result<(), RuntimeError> {
        if std::mem::take(&mut self.open) {
            // The command may already have exited.
            let _ = self.send(Frame::Close).await;
        }
        Ok(())
    }

    async fn resize(&mut self, size: TerminalSize) -> Result<(), RuntimeError> {
        if self.terminal { self.send(Frame::Resize(size.rows, size.columns)).await } else { Ok(()) }
    }
}
