//! Starts the service of a node, and proves that it runs the installed program.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use ring_server::pki::HostRecord;

/// A unit of the user may not wait for the start of ring, so a broken program needs this time to end.
const START_TIME: Duration = Duration::from_secs(3);
const SHOWN_LINES: usize = 6;

pub(super) struct Service(&'static str);

impl Service {
    pub(super) const fn of(record: &HostRecord) -> Self {
        Self(if record.member.is_some() { "ring-server" } else { "ring-agent" })
    }

    pub(super) const fn unit(&self) -> &'static str {
        self.0
    }

    fn systemctl(&self, arguments: &[&str]) -> Result<String> {
        output(Command::new("systemctl").args(arguments).arg(self.0))
    }

    fn property(&self, name: &str) -> String {
        self.systemctl(&["show", "--value", "--property", name]).unwrap_or_default()
    }

    pub(super) fn pid(&self) -> Option<u32> {
        self.property("MainPID").parse().ok().filter(|_| self.property("ActiveState") == "active")
    }

    pub(super) fn stop(&self) -> Result<()> {
        self.systemctl(&["stop"]).map(drop)
    }

    pub(super) fn disable(&self) -> Result<()> {
        self.systemctl(&["disable", "--now"]).map(drop)
    }

    fn runs(&self, program: &Path) -> bool {
        let id = |path: &Path| path.metadata().ok().map(|found| (found.dev(), found.ino()));
        self.pid().and_then(|pid| id(Path::new(&format!("/proc/{pid}/exe")))).is_some_and(|running| Some(running) == id(program))
    }

    /// The program of the running service, if it is not this file.
    pub(super) fn other_program(&self, program: &Path) -> Option<PathBuf> {
        self.pid().filter(|_| !self.runs(program)).map(|pid| format!("/proc/{pid}/exe").into())
    }

    pub(super) fn ensure_running(&self, program: &Path, has_new_files: bool) -> Result<()> {
        output(Command::new("systemctl").arg("daemon-reload"))?;
        // The link of an enabled unit can lead to a file that is gone.
        self.systemctl(&["--quiet", "reenable"])?;
        if !has_new_files && self.runs(program) {
            return Ok(());
        }
        let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        // After many failed starts, systemd refuses the next one.
        let _ = self.systemctl(&["reset-failed"]);
        let mut has_started = self.systemctl(&["restart"]).is_ok();
        if has_started && self.property("Type") != "notify" {
            let first = self.pid();
            std::thread::sleep(START_TIME);
            has_started = first.is_some() && self.pid() == first;
        }
        if !has_started {
            let mut journal = Command::new("journalctl");
            journal.args(["--quiet", "--output=cat", &format!("--since=@{since}"), &format!("_SYSTEMD_UNIT={}.service", self.0)]);
            let text = output(&mut journal).unwrap_or_default();
            let lines: Vec<_> = text.lines().filter(|line| !line.starts_with('{')).collect();
            let last = lines[lines.len().saturating_sub(SHOWN_LINES)..]
                .iter()
                .map(|line| format!("\n  {line}"))
                .collect::<Vec<_>>()
                .concat();
            bail!("the service {0} does not start; see: journalctl -u {0}{last}", self.0);
        }
        ensure!(self.runs(program), "the service {0} does not run {1}; see: systemctl cat {0}", self.0, program.display());
        Ok(())
    }
}

/// The error has the last lines of the program.
pub(super) fn output(command: &mut Command) -> Result<String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let done = command.stdin(Stdio::null()).output().with_context(|| format!("cannot start {program}"))?;
    let errors = String::from_utf8_lossy(&done.stderr);
    let lines: Vec<_> = errors.lines().collect();
    let failure = || anyhow!("{}", lines[lines.len().saturating_sub(SHOWN_LINES)..].join("\n"));
    done.status.success().then(|| String::from_utf8_lossy(&done.stdout).trim().to_owned()).ok_or_else(failure)
}
