//! Runs commands with a deadline and returns their output and exit code.

use std::env;
use std::fs::File;
use std::io::{Read, Seek};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;
use rustix::process::{Pid, PidfdFlags, pidfd_open};

/// The default deadline of a command.
pub const DEADLINE: Duration = Duration::from_mins(1);

/// The result of a finished command.
#[derive(Debug, Clone)]
pub struct Outcome {
    /// The command line, for error messages.
    pub command: String,
    /// The exit code. `None` if a signal ended the command.
    pub code: Option<i32>,
    /// The standard output.
    pub stdout: String,
    /// The standard error.
    pub stderr: String,
}

impl Outcome {
    /// Returns true if the exit code is 0.
    pub fn success(&self) -> bool {
        self.code == Some(0)
    }

    /// Returns the trimmed standard output. If the command failed, the error contains both outputs.
    pub fn ok(self) -> Result<String> {
        if self.success() {
            return Ok(self.stdout.trim().to_owned());
        }
        bail!("`{}` ended with exit code {:?}\nstdout: {}\nstderr: {}", self.command, self.code, self.stdout, self.stderr)
    }

    /// Returns the error of `ring` with its hints. Fails unless the command has failed with exactly one error.
    pub fn error(&self) -> Result<String> {
        let is_error = |line: &&str| line.starts_with("error:");
        if self.success() || self.stderr.lines().filter(is_error).count() != 1 {
            bail!("the command must fail with one error: {self:?}");
        }
        Ok(self.stderr.lines().skip_while(|line| !is_error(line)).collect::<Vec<_>>().join("\n"))
    }

    /// Parses the standard output of a successful command as JSON.
    pub fn json(self) -> Result<serde_json::Value> {
        let command = self.command.clone();
        let text = self.ok()?;
        serde_json::from_str(&text).with_context(|| format!("`{command}` printed no JSON: {text}"))
    }
}

/// Runs `command` until it ends, for at most [`DEADLINE`].
pub fn run(command: Command) -> Result<Outcome> {
    run_within(command, DEADLINE)
}

/// Runs `command` until it ends. Kills it and fails after `deadline`.
pub fn run_within(mut command: Command, deadline: Duration) -> Result<Outcome> {
    let line = describe(&command);
    // Background processes of the command can keep pipes open forever, so the outputs are files.
    let (mut stdout, mut stderr) = (tempfile::tempfile()?, tempfile::tempfile()?);
    let mut child = command
        .stdin(Stdio::null())
        .stdout(stdout.try_clone()?)
        .stderr(stderr.try_clone()?)
        .spawn()
        .with_context(|| format!("cannot run `{line}`"))?;
    let status = wait_for_exit(&mut child, deadline).with_context(|| format!("waited {deadline:?} for `{line}` to end"));
    if status.is_err() {
        let _ = child.kill();
        let _ = child.wait();
    }
    let (stdout, stderr) = (contents(&mut stdout)?, contents(&mut stderr)?);
    let status = status.with_context(|| format!("stdout: {stdout}\nstderr: {stderr}"))?;
    Ok(Outcome { command: line, code: status.code(), stdout, stderr })
}

fn wait_for_exit(child: &mut Child, deadline: Duration) -> Result<ExitStatus> {
    let handle = pidfd_open(Pid::from_child(child), PidfdFlags::empty())?;
    let timeout = Timespec::try_from(deadline)?;
    retry_on_intr(|| poll(&mut [PollFd::new(&handle, PollFlags::IN)], Some(&timeout)))?;
    child.try_wait()?.context("timed out")
}

fn contents(file: &mut File) -> Result<String> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns the command line as a user would type it.
pub fn describe(command: &Command) -> String {
    let mut line = command.get_program().to_string_lossy().into_owned();
    for argument in command.get_args() {
        line.push(' ');
        line.push_str(&argument.to_string_lossy());
    }
    line
}

/// Creates a command with arguments.
pub fn command<I: IntoIterator<Item: AsRef<std::ffi::OsStr>>>(program: &str, arguments: I) -> Command {
    let mut command = Command::new(program);
    command.args(arguments);
    command
}

/// Returns the folder in which `scripts/setup` installs the programs of a tool.
pub fn tool_folder(tool: &str) -> PathBuf {
    let cache = env::var_os("XDG_CACHE_HOME").map_or_else(|| env::home_dir().unwrap_or_default().join(".cache"), PathBuf::from);
    cache.join(format!("ring-tests/{tool}/bin"))
}

/// Finds a program in the `folder` where `scripts/setup` installs it, or in `PATH`. The help of its `subcommand` must name
/// `option`, which excludes old versions.
pub fn find_tool(folder: &str, name: &str, subcommand: &[&str], option: &str) -> Option<PathBuf> {
    [tool_folder(folder).join(name), name.into()].into_iter().find(|program| {
        let mut help = Command::new(program);
        help.args(subcommand).arg("--help");
        run(help).is_ok_and(|help| help.stdout.contains(option))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_and_outputs_are_kept_apart() {
        let outcome = run(command("sh", ["-c", "echo out; echo err >&2; exit 3"])).unwrap();
        assert_eq!((outcome.code, outcome.stdout.as_str(), outcome.stderr.as_str()), (Some(3), "out\n", "err\n"));
        assert!(outcome.ok().unwrap_err().to_string().contains("err"));
    }

    #[test]
    fn background_processes_are_not_awaited() {
        let outcome = run_within(command("sh", ["-c", "sleep 5 & echo done"]), Duration::from_secs(4)).unwrap();
        assert_eq!(outcome.ok().unwrap(), "done");
    }

    #[test]
    fn a_command_that_hangs_is_killed() {
        let error = run_within(command("sleep", ["60"]), Duration::from_millis(50)).unwrap_err();
        assert!(format!("{error:#}").contains("`sleep 60` to end"), "{error:#}");
    }
}
