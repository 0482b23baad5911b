//! Executes a program through a copy of the init.
//!
//! The copy sets the user and the working directory, and then executes the program. So the init, which has threads, does nothing
//! between fork and exec.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, PipeReader, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode, Stdio};

use ring_guest::{StartError, StartStep};
use rustix::fs::{FileType, Gid, Mode, Uid, fchown, fstat};
use rustix::io::Errno;
use rustix::process::{ioctl_tiocsctty, setsid, umask};
use rustix::termios::isatty;
use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};

use super::users::Ids;

/// Process name of the copy.
pub(super) const NAME: &str = "ring-stage";

/// Use of standard input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Input {
    /// Standard input of the program.
    Pipe,
    /// A terminal that becomes the controlling terminal of the session.
    Terminal,
    /// A pipe for the result of the execution, see [`wait_executed`]. The program gets an empty input.
    Report,
}

impl Input {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Pipe => "pipe",
            Self::Terminal => "terminal",
            Self::Report => "report",
        }
    }
}

/// Waits until the program is executed, or returns the error. Only the new process may have the pipe open.
pub(super) fn wait_executed(mut report: PipeReader) -> Result<(), StartError> {
    let mut text = String::new();
    if let Err(error) = report.read_to_string(&mut text) {
        text = error.to_string();
    }
    let (code, message) = text.split_once(' ').unwrap_or(("", &text));
    let step = match code {
        "127" => StartStep::NotFound,
        "126" => StartStep::NotExecutable,
        _ => StartStep::Execute,
    };
    if text.is_empty() { Ok(()) } else { Err(StartError { step, message: message.to_owned() }) }
}

/// Environment, working directory and user of a program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ExecEnvironment {
    /// All environment variables.
    pub(super) env: Vec<(String, String)>,
    pub(super) cwd: String,
    /// User and groups. None keeps those of the init.
    pub(super) ids: Option<Ids>,
}

/// Returns a command that executes a program in this environment. The caller sets its outputs.
pub(super) fn command(argv: &[String], environment: &ExecEnvironment, input: Input) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.arg0(NAME).env_clear().envs(environment.env.iter().map(|(name, value)| (name, value)));
    command.arg(input.as_str());
    command.arg(environment.ids.as_ref().map_or_else(String::new, Ids::to_string));
    command.arg(&environment.cwd).args(argv);
    command
}

/// Executes the program. Returns the exit code of a shell if this fails.
pub(super) fn run(mut arguments: impl Iterator<Item = OsString>) -> ExitCode {
    let [input, ids, cwd] = [(); 3].map(|()| arguments.next().unwrap_or_default());
    let program = arguments.next().unwrap_or_default();
    // The descriptor closes when the program is executed.
    let report = (input == Input::Report.as_str()).then(|| io::stdin().as_fd().try_clone_to_owned().map(File::from));
    let report = report.and_then(Result::ok);
    if let Err(error) = prepare(&input, &ids, &cwd) {
        return report_failure(report, None, &format!("cannot prepare '{}': {error}", program.display()));
    }
    let mut command = Command::new(&program);
    command.args(arguments);
    if report.is_some() {
        command.stdin(Stdio::null());
    }
    let error = command.exec();
    report_failure(report, shell_exit_code(&error), &format!("cannot execute '{}': {error}", program.display()))
}

/// Returns the exit code of a shell. Returns None for temporary errors of the machine, because a retry can succeed.
fn shell_exit_code(error: &io::Error) -> Option<u8> {
    match error.raw_os_error().map(Errno::from_raw_os_error) {
        Some(Errno::NOENT | Errno::NOTDIR) => Some(127),
        Some(Errno::AGAIN | Errno::NOMEM | Errno::MFILE | Errno::NFILE | Errno::IO | Errno::NOSPC | Errno::TXTBSY) => None,
        _ => Some(126),
    }
}

fn report_failure(report: Option<File>, code: Option<u8>, message: &str) -> ExitCode {
    match report {
        // The init outlives this process, so the pipe has a reader.
        Some(mut report) => drop(write!(report, "{} {message}", code.unwrap_or_default())),
        None => print_error(message),
    }
    ExitCode::from(code.unwrap_or(126))
}

fn prepare(input: &OsStr, ids: &OsStr, cwd: &OsStr) -> io::Result<()> {
    setsid()?;
    if input == Input::Terminal.as_str() {
        ioctl_tiocsctty(io::stdin())?;
    }
    umask(Mode::from_raw_mode(0o022));
    // The directory is set as root, because the user may not have access to its parent directories.
    std::env::set_current_dir(cwd)?;
    let ids = ids.to_str().filter(|ids| !ids.is_empty());
    if let Some(ids) = ids.map(str::parse::<Ids>) {
        let ids = ids.map_err(io::Error::other)?;
        let groups: Vec<Gid> = ids.groups.iter().copied().map(Gid::from_raw).collect();
        // `/dev/stdout` opens the pipe or the terminal again, which needs the permission.
        for descriptor in [io::stdin().as_fd(), io::stdout().as_fd(), io::stderr().as_fd()] {
            let is_own = isatty(descriptor)
                || fstat(descriptor).is_ok_and(|found| FileType::from_raw_mode(found.st_mode) == FileType::Fifo);
            let _ = is_own.then(|| fchown(descriptor, Some(Uid::from_raw(ids.uid)), None));
        }
        // These calls change only one thread, and this process has only one.
        set_thread_groups(&groups)?;
        set_thread_gid(Gid::from_raw(ids.gid))?;
        set_thread_uid(Uid::from_raw(ids.uid))?;
    }
    Ok(())
}

fn print_error(message: &str) {
    let _ = writeln!(io::stderr(), "{message}");
}
