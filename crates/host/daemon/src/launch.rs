//! Starts a daemon in its own session.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{ExitStatus, Stdio};

use process_wrap::tokio::{CommandWrap, ProcessSession, ResetSigmask};
use rustix::process::Pid;
use tokio::process::Command;
use tokio::task::JoinHandle;

use crate::Directory;

const INHERITED: [&str; 3] = ["PATH", "RUST_LOG", "RING_LOG_FORMAT"];

/// Inode, size and modification time of a program.
pub fn program_version(program: &Path) -> io::Result<String> {
    let file = std::fs::metadata(program)?;
    Ok(format!("{}:{}:{}.{}", file.ino(), file.len(), file.mtime(), file.mtime_nsec()))
}

/// The command of a daemon.
pub struct Launch<'a> {
    /// The program file.
    pub program: &'a Path,
    /// The first argument.
    pub subcommand: &'a str,
    /// The existing directory of the daemon. It is the second argument.
    pub dir: &'a Path,
    /// The file in `dir` for standard error.
    pub log: &'a str,
    /// Additional variables of the agent that the daemon receives. Other variables can contain secrets.
    pub inherited: &'a [&'a str],
    /// Name and value of the variable with the settings.
    pub input: (&'a str, &'a str),
}

/// A started daemon. It continues after a drop.
pub struct Child {
    /// Process id.
    pub pid: Option<Pid>,
    /// The task that waits for the exit status.
    pub ended: JoinHandle<io::Result<ExitStatus>>,
}

impl Launch<'_> {
    /// Starts the daemon. The caller must be in a Tokio runtime.
    pub fn spawn(&self) -> io::Result<Child> {
        let dir = Directory::open(self.dir)?;
        dir.trim(self.log);
        let mut command = Command::new(self.program);
        command.arg0("ring").arg(self.subcommand).arg(std::path::absolute(self.dir)?).current_dir("/");
        let names = self.inherited.iter().copied().chain(INHERITED);
        command.env_clear().envs(names.filter_map(|name| Some((name, std::env::var_os(name)?))));
        command.env(self.input.0, self.input.1);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(dir.append(self.log)?);
        let mut child = CommandWrap::from(command).wrap(ProcessSession).wrap(ResetSigmask).spawn()?.into_inner();
        let pid = child.id().and_then(|id| Pid::from_raw(id as i32));
        Ok(Child { pid, ended: tokio::spawn(async move { child.wait().await }) })
    }
}
