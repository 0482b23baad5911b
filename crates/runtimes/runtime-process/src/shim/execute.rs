//! Executes the program of an instance.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use ring_runtime::priority::{Priority, set_oom_score};
use ring_types::{ExitOutcome, StartFailure, without_error_number};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process_group};
use rustix::termios::tcsetpgrp;

use crate::cgroup::Cgroup;
use crate::env::{StartOrder, with_defaults};
use crate::layout::InstanceDir;
use crate::record::Record;

/// Result of the execution.
pub(super) enum ExecuteResult {
    /// The program runs.
    Running(Box<Child>),
    /// The program was never executed.
    Failed {
        /// Outcome for the record.
        outcome: ExitOutcome,
        /// Message for the log.
        message: String,
    },
}

/// Changes the directory of the shim, which its children inherit. A missing directory is not created, because it is on the host.
pub(super) fn enter_working_dir(record: &Record, work: &Path) -> io::Result<()> {
    let Some(path) = &record.working_dir else { return std::env::set_current_dir(work) };
    std::env::set_current_dir(path).map_err(|error| {
        let cause = without_error_number(&error.to_string()).to_lowercase();
        io::Error::new(error.kind(), format!("working_dir '{}': {cause}; create it on the node, or mount it", path.display()))
    })
}

/// Executes the program with the user and the control group of the instance, in its own process group.
pub(super) fn execute(order: &StartOrder, dir: &InstanceDir, cgroup: Option<&Cgroup>) -> ExecuteResult {
    let Some(mut command) = command(&order.command, &order.environment, &order.record, &dir.work()) else {
        return failed(not_started(StartFailure::Create, "the command is empty"), "the command is empty".to_owned());
    };
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    let program = order.record.command[0].as_str();
    let terminal = match crate::attach::redirect(&mut command, dir, &order.record) {
        Ok(terminal) => terminal,
        Err(error) => {
            let message = format!("cannot connect the job to its client: {error}");
            return failed(not_started(StartFailure::Other, &message), message);
        }
    };
    match spawn_inside(&mut command, cgroup, order.record.priority) {
        Ok(child) => {
            if let Some(terminal) = terminal {
                // The terminal has stopped a program that used it before its group was in the foreground. Both calls fail only if
                // the program has exited.
                let group = Pid::from_child(&child);
                let _ = tcsetpgrp(terminal, group).and_then(|()| kill_process_group(group, Signal::CONT));
            }
            ExecuteResult::Running(Box::new(child))
        }
        Err(error) => execute_error(program, &error),
    }
}

/// Builds a command with the user and the environment of an instance. None when `words` is empty.
pub(super) fn command(words: &[String], environment: &BTreeMap<String, String>, record: &Record, work: &Path) -> Option<Command> {
    let (program, arguments) = words.split_first()?;
    let mut command = Command::new(program);
    command.args(arguments).env_clear().envs(with_defaults(environment, &work.to_string_lossy()));
    if let Some(group) = record.group {
        command.gid(group);
    }
    if let Some(user) = record.user {
        command.uid(user);
    }
    Some(command)
}

/// Starts a child in the control group. A child starts in the group of its parent, so this process enters the group for a moment.
pub(super) fn spawn_inside(command: &mut Command, cgroup: Option<&Cgroup>, priority: Priority) -> io::Result<Child> {
    // A process outside its leaf would have the network access of the host.
    cgroup.map_or(Ok(()), Cgroup::enter_leaf)?;
    let entered = cgroup.map(Cgroup::enter);
    // The child also inherits the score, and must not get the protection of ring.
    let own_score = std::fs::read_to_string("/proc/self/oom_score_adj").ok().and_then(|text| text.trim().parse().ok());
    set_oom_score(None, priority.oom_score);
    let child = command.spawn();
    set_oom_score(None, own_score.unwrap_or_default());
    if entered.is_some() {
        // After a failure, this process stays in the group. Only the memory limit then affects it.
        let _ = cgroup.map(Cgroup::move_to_shims);
    }
    child
}

/// Classifies a failed execution. Like a shell, it uses code 127 for a missing program and 126 for one that cannot be executed. A
/// temporary lack of resources is a start failure instead, because a retry can succeed.
fn execute_error(program: &str, error: &io::Error) -> ExecuteResult {
    let message = format!("cannot execute '{program}': {}", without_error_number(&error.to_string()));
    let outcome = match error.raw_os_error().map(Errno::from_raw_os_error) {
        Some(Errno::AGAIN | Errno::NOMEM | Errno::MFILE | Errno::NFILE | Errno::TXTBSY) => {
            not_started(StartFailure::Other, &message)
        }
        Some(Errno::IO | Errno::NOSPC | Errno::STALE) => not_started(StartFailure::FileSystem, &message),
        // The command or the environment contains a zero byte.
        None => not_started(StartFailure::Config, &message),
        _ => ExitOutcome::CommandError { code: exit_code(error).into(), message: message.clone() },
    };
    failed(outcome, message)
}

/// Exit code of a command that cannot be executed.
pub(super) fn exit_code(error: &io::Error) -> u8 {
    match error.raw_os_error().map(Errno::from_raw_os_error) {
        Some(Errno::NOENT | Errno::NOTDIR) => 127,
        _ => 126,
    }
}

fn failed(outcome: ExitOutcome, message: String) -> ExecuteResult {
    ExecuteResult::Failed { outcome, message }
}

fn not_started(cause: StartFailure, message: &str) -> ExitOutcome {
    ExitOutcome::NotStarted { cause, message: message.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(error: &io::Error) -> ExitOutcome {
        match execute_error("app", error) {
            ExecuteResult::Failed { outcome, message } => {
                assert!(message.starts_with("cannot execute 'app': "), "{message}");
                outcome
            }
            ExecuteResult::Running(_) => panic!("the program runs"),
        }
    }

    #[test]
    fn only_a_wrong_command_is_a_command_error() {
        let of = |errno: Errno| outcome(&io::Error::from_raw_os_error(errno.raw_os_error()));
        let commands =
            [(Errno::NOENT, 127), (Errno::NOTDIR, 127), (Errno::ACCESS, 126), (Errno::NOEXEC, 126), (Errno::TOOBIG, 126)];
        for (errno, expected) in commands {
            assert!(matches!(of(errno), ExitOutcome::CommandError { code, .. } if code == expected), "{errno}");
        }
        let cases = [
            (Errno::AGAIN, StartFailure::Other),
            (Errno::NOMEM, StartFailure::Other),
            (Errno::MFILE, StartFailure::Other),
            (Errno::TXTBSY, StartFailure::Other),
            (Errno::IO, StartFailure::FileSystem),
            (Errno::STALE, StartFailure::FileSystem),
        ];
        for (errno, expected) in cases {
            assert!(matches!(of(errno), ExitOutcome::NotStarted { cause, .. } if cause == expected), "{errno}");
        }
        let words = io::Error::new(io::ErrorKind::InvalidInput, "nul byte found in provided data");
        assert!(matches!(outcome(&words), ExitOutcome::NotStarted { cause: StartFailure::Config, .. }));
    }
}
