//! The input and output of an attached job. The agent creates named pipes or a terminal, and the shim finds them in the directory
//! of the instance.

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::Command;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use ring_runtime::{ExecEvent, ExecInput, ExecSession, RuntimeError, TerminalSize};
use rustix::fs::{CWD, Mode, OFlags, fcntl_setfl, mkfifoat};
use tokio::net::unix::pipe::OpenOptions;
use tokio_util::io::ReaderStream;

use crate::layout::InstanceDir;
use crate::record::Record;
use crate::terminal::{self, CommandInput, Terminal};

/// The side of the agent.
pub(crate) fn connect(dir: &InstanceDir, size: Option<TerminalSize>) -> io::Result<ExecSession> {
    for earlier in dir.pipes().into_iter().chain([dir.terminal()]).filter(|path| path.symlink_metadata().is_ok()) {
        std::fs::remove_file(earlier)?;
    }
    if let Some(size) = size {
        let terminal = Terminal::new(size.rows, size.columns)?;
        std::os::unix::fs::symlink(terminal.path()?, dir.terminal())?;
        let read = |terminal: Terminal| async { Some((Ok(ExecEvent::Stdout(terminal.read().await?.into())), terminal)) };
        let events = stream::unfold(terminal.clone(), read).boxed();
        return Ok(ExecSession { events, input: Box::new(Input(CommandInput::Terminal(terminal), CommandInput::None)) });
    }
    let [stdin, stdout, stderr, end] = dir.pipes();
    [&stdin, &stdout, &stderr, &end].into_iter().try_for_each(|path| mkfifoat(CWD, path, Mode::RUSR | Mode::WUSR))?;
    let read = |path: &Path, event: fn(Bytes) -> ExecEvent| {
        let lost = |error| RuntimeError::other(format!("cannot read the output of the job: {error}"));
        io::Result::Ok(
            ReaderStream::new(OpenOptions::new().open_receiver(path)?).map(move |bytes| bytes.map(event).map_err(lost)),
        )
    };
    let events = stream::select(read(&stdout, ExecEvent::Stdout)?, read(&stderr, ExecEvent::Stderr)?).boxed();
    // The pipes have no other reader until the start.
    let write = |path: &Path| OpenOptions::new().read_write(true).open_sender(path).map(CommandInput::Pipe);
    Ok(ExecSession { events, input: Box::new(Input(write(&stdin)?, write(&end)?)) })
}

/// The side of the shim. Replaces the input and output of the command if the agent has connected. Returns the terminal.
pub(crate) fn redirect(command: &mut Command, dir: &InstanceDir, record: &Record) -> io::Result<Option<OwnedFd>> {
    // A pipe without its other end would block the call.
    let open = |path: &Path, access: OFlags| {
        let file = rustix::fs::open(path, access | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC, Mode::empty())?;
        fcntl_setfl(&file, access).map(|()| file)
    };
    let [stdin, stdout, stderr, end] = dir.pipes();
    if dir.terminal().is_symlink() {
        let slave = open(&dir.terminal(), OFlags::RDWR)?;
        terminal::control(&slave, record.user, record.group)?;
        command.stdin(slave.try_clone()?).stdout(slave.try_clone()?).stderr(slave.try_clone()?);
        if command.get_envs().all(|(name, _)| name != "TERM") {
            command.env("TERM", "xterm");
        }
        return Ok(Some(slave));
    }
    if stdin.exists() {
        command
            .stdin(open(&stdin, OFlags::RDONLY)?)
            .stdout(open(&stdout, OFlags::WRONLY)?)
            .stderr(open(&stderr, OFlags::WRONLY)?);
        // The input must not end with the agent, because an import would then commit the part that it has read.
        let (held, end) = (open(&stdin, OFlags::WRONLY)?, open(&end, OFlags::RDWR)?);
        std::thread::Builder::new().spawn(move || {
            let _ = rustix::io::retry_on_intr(|| rustix::io::read(&end, &mut [0]));
            drop(held);
        })?;
    }
    Ok(None)
}

/// The input, and the pipe that tells its end to the shim.
struct Input(CommandInput, CommandInput);

#[async_trait]
impl ExecInput for Input {
    async fn write(&mut self, bytes: Bytes) -> Result<(), RuntimeError> {
        self.0.write(&bytes).await;
        Ok(())
    }

    async fn close(&mut self) -> Result<(), RuntimeError> {
        self.1.write(b"\n").await;
        self.0.close().await;
        Ok(())
    }

    async fn resize(&mut self, size: TerminalSize) -> Result<(), RuntimeError> {
        self.0.resize(size.rows, size.columns);
        Ok(())
    }
}
