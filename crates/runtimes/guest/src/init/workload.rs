//! Runs the workload once and waits for its exit.

use std::io::{self, PipeWriter, pipe};
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};

use ring_guest::{Source, StartError, StartStep, Volumes, WorkloadExit, WorkloadSpec};
use rustix::process::WaitStatus;

use super::as_container::SharedOutputs;
use super::exec_stub::{ExecEnvironment, Input, command, wait_executed};
use super::guest::{Guest, Phase, now};
use super::output::{OutputReader, fill_buffer};
use super::reaper::SpawnedProcess;
use super::{proc, setup, stats};

/// Starts the workload, unless one was started before.
pub(super) fn start(guest: &Arc<Guest>, start: Box<WorkloadSpec>, volumes: Volumes) {
    let first = guest.change(|inner| {
        let first = matches!(inner.phase, Phase::Waiting);
        if first {
            inner.phase = Phase::Starting;
        }
        first
    });
    if !first {
        return;
    }
    let own = Arc::clone(guest);
    let started = Builder::new().name("workload".to_owned()).spawn(move || supervise(&own, &start, &volumes));
    if let Err(error) = started {
        set_failed(
            guest,
            StartError { step: StartStep::Execute, message: format!("cannot create a thread for the workload: {error}") },
        );
    }
}

fn supervise(guest: &Arc<Guest>, start: &WorkloadSpec, volumes: &Volumes) {
    let killed_before = stats::oom_kills();
    let running = match launch(guest, start, volumes) {
        Ok(running) => running,
        Err(failed) => return set_failed(guest, failed),
    };
    let status = running.spawned.exit_status.recv().ok();
    let at = now();
    guest.change(|inner| inner.phase = Phase::Ending);
    proc::kill_all_and_wait();
    drop((running.shared, running.writers));
    let _ = running.pump.join();
    let killed = guest.context.test.is_none() && stats::oom_kills() > killed_before;
    guest.change(|inner| inner.phase = Phase::Ended(workload_exit(status, killed, at)));
}

fn set_failed(guest: &Guest, failed: StartError) {
    guest.change(|inner| inner.phase = Phase::Failed(failed));
}

struct RunningWorkload {
    spawned: SpawnedProcess,
    pump: JoinHandle<()>,
    /// The pipe is closed when all writers were killed.
    writers: PipeWriter,
    shared: SharedOutputs,
}

fn launch(guest: &Arc<Guest>, start: &WorkloadSpec, volumes: &Volumes) -> Result<RunningWorkload, StartError> {
    let failure =
        |what: &str, error: &std::io::Error| StartError { step: StartStep::Execute, message: format!("{what}: {error}") };
    if start.argv.first().is_none_or(String::is_empty) {
        return Err(StartError {
            step: StartStep::Execute,
            message: "no command: set one in the image or in the deployment".to_owned(),
        });
    }
    let environment = Arc::new(setup::apply(&guest.context, start, volumes)?);
    let (reader, writers) = pipe().map_err(|error| failure("pipe", &error))?;
    let [stdout, stderr] = [pipe(), pipe()].map(|pipe| pipe.map_err(|error| failure("pipe", &error)));
    let (stdout, stderr) = (stdout?, stderr?);
    let shared = SharedOutputs::new(&stdout.1, &stderr.1).map_err(|error| failure("outputs", &error))?;
    let spawned = execute(guest, start, &environment, [stdout.1, stderr.1])?;
    let outputs = OutputReader::new([(Source::Stdout, stdout.0.into()), (Source::Stderr, stderr.0.into())], reader);
    let own = Arc::clone(guest);
    let pump = Builder::new().name("output".to_owned()).spawn(move || fill_buffer(&own, outputs));
    let pump = pump.map_err(|error| {
        proc::kill_all_and_wait();
        failure("cannot create a thread for the output", &error)
    })?;
    Ok(RunningWorkload { spawned, pump, writers, shared })
}

/// Starts the process and waits until it has executed the program. Only then the workload counts as started. Earlier signals are
/// queued for it.
fn execute(
    guest: &Guest,
    start: &WorkloadSpec,
    environment: &Arc<ExecEnvironment>,
    [stdout, stderr]: [PipeWriter; 2],
) -> Result<SpawnedProcess, StartError> {
    let refused = |error: io::Error| StartError { step: StartStep::Execute, message: format!("{}: {error}", start.argv[0]) };
    let (report, writer) = pipe().map_err(refused)?;
    let mut command = command(&start.argv, environment, Input::Report);
    command.stdin(writer).stdout(stdout).stderr(stderr);
    let spawned = guest.reaper.spawn(&mut command).map_err(refused)?;
    // The command keeps the pipe open.
    drop(command);
    wait_executed(report)?;
    guest.change(|inner| {
        for signal in inner.pending_signals.drain(..) {
            guest.reaper.signal(spawned.pid(), signal);
        }
        inner.started = Some((spawned.pid(), now()));
        inner.phase = Phase::Running(Arc::clone(environment));
    });
    Ok(spawned)
}

fn workload_exit(status: Option<WaitStatus>, oom_killed: bool, at: u64) -> WorkloadExit {
    let signal = status.and_then(WaitStatus::terminating_signal);
    classify_exit(signal, status.and_then(WaitStatus::exit_status), oom_killed, at)
}

/// If the kernel killed a process because of missing memory, signal 9 and exit code 137 both mean out of memory. A shell turns
/// the signal into this code.
fn classify_exit(signal: Option<i32>, code: Option<i32>, oom_killed: bool, at: u64) -> WorkloadExit {
    match (signal, code) {
        (Some(9), _) | (None, Some(137)) if oom_killed => WorkloadExit::OutOfMemory { at },
        (Some(signal), _) => WorkloadExit::Signaled { signal, at },
        (None, Some(code)) => WorkloadExit::Exited { code, at },
        (None, None) => WorkloadExit::Unknown { at },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_oom_kill_is_reported() {
        assert_eq!(classify_exit(Some(9), None, true, 1), WorkloadExit::OutOfMemory { at: 1 });
        assert_eq!(classify_exit(None, Some(137), true, 1), WorkloadExit::OutOfMemory { at: 1 });
        assert_eq!(classify_exit(None, Some(137), false, 1), WorkloadExit::Exited { code: 137, at: 1 });
        assert_eq!(classify_exit(Some(9), None, false, 1), WorkloadExit::Signaled { signal: 9, at: 1 });
        assert_eq!(classify_exit(Some(15), None, true, 1), WorkloadExit::Signaled { signal: 15, at: 1 });
        assert_eq!(classify_exit(None, Some(3), true, 1), WorkloadExit::Exited { code: 3, at: 1 });
        assert_eq!(classify_exit(None, None, true, 1), WorkloadExit::Unknown { at: 1 });
    }
}
