//! Determines the state of an instance from its records and the processes of the host.

use std::io;

use ring_runtime::Observed;
use ring_types::{ExitOutcome, UnknownExit};

use crate::layout::InstanceDir;
use crate::record::{self, Exit, Record, Started, Starting};
use ring_runtime_host::proc;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// There are no complete records.
    Absent,
    /// The instance was certainly not executed.
    Created,
    /// The shim is about to execute the instance, or has just done so.
    Starting(Starting),
    /// A process of the instance is alive, or its shim is alive and will record the exit.
    Running(Starting, Option<Started>),
    /// The instance has exited.
    Exited(Exit),
}

impl State {
    /// Converts the state to the type of the runtime interface.
    pub(crate) fn observed(self) -> Observed {
        match self {
            Self::Absent => Observed::Absent,
            Self::Created | Self::Starting(_) => Observed::Created,
            Self::Running(starting, started) => {
                Observed::Running { started_at: started.map_or(starting.at, |started| started.at), address: None }
            }
            Self::Exited(Exit { outcome, started_at, finished_at, .. }) => Observed::Exited { outcome, started_at, finished_at },
        }
    }
}

/// Reads the state. If no shim can record the exit any more, this function records it as unknown, so that the result never
/// changes.
pub(crate) fn observe(dir: &InstanceDir) -> io::Result<State> {
    if let Some(exit) = record::read(&dir.exit())? {
        return Ok(State::Exited(exit));
    }
    let Some(starting) = record::read::<Starting>(&dir.starting())? else {
        let has_record = record::read::<Record>(&dir.record())?.is_some();
        return Ok(if has_record { State::Created } else { State::Absent });
    };
    if starting.boot != proc::boot_id() {
        return record_unknown_exit(dir, UnknownExit::HostRestarted);
    }
    let supervised = starting.shim.alive();
    let started = record::read::<Started>(&dir.started())?;
    match started {
        None if supervised => Ok(State::Starting(starting)),
        // The shim was killed between the execution and its record. The process is then in the session of the shim.
        None if !proc::session_of(starting.shim).is_empty() => Ok(State::Running(starting, None)),
        Some(started) if supervised || started.process.alive() => Ok(State::Running(starting, Some(started))),
        _ => record_unknown_exit(dir, UnknownExit::InstanceVanished),
    }
}

/// Records an unknown exit, unless the exit was recorded in the meantime.
fn record_unknown_exit(dir: &InstanceDir, reason: UnknownExit) -> io::Result<State> {
    let started = record::read::<Started>(&dir.started())?;
    let exit = Exit::new(ExitOutcome::Unknown(reason), started.map(|started| started.at), ring_runtime::now());
    record::write_new(&dir.exit(), &exit)?;
    let recorded = record::read(&dir.exit())?;
    Ok(State::Exited(recorded.unwrap_or(exit)))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use ring_types::Timestamp;

    use super::*;
    use ring_runtime_host::proc::ProcessId;

    fn dir() -> (tempfile::TempDir, InstanceDir) {
        let temp = tempfile::tempdir().unwrap();
        let dir = InstanceDir::at(temp.path());
        (temp, dir)
    }

    fn starting(boot: String, shim: ProcessId) -> Starting {
        Starting { boot, shim, at: Timestamp(1) }
    }

    fn me() -> ProcessId {
        ProcessId::from_pid(i32::try_from(std::process::id()).unwrap()).unwrap()
    }

    const NOBODY: ProcessId = ProcessId { pid: i32::MAX, start: u64::MAX };

    #[test]
    fn an_instance_without_records_is_absent() {
        let (_temp, dir) = dir();
        assert_eq!(observe(&dir).unwrap(), State::Absent);
    }

    #[test]
    fn a_living_supervisor_without_a_start_is_starting() {
        let (_temp, dir) = dir();
        let record = starting(proc::boot_id(), me());
        record::write(&dir.starting(), &record).unwrap();
        assert_eq!(observe(&dir).unwrap(), State::Starting(record));
    }

    #[test]
    fn another_boot_means_the_host_was_restarted() {
        let (_temp, dir) = dir();
        record::write(&dir.starting(), &starting("before".to_owned(), me())).unwrap();
        record::write(&dir.started(), &Started { process: me(), at: Timestamp(2) }).unwrap();
        let State::Exited(exit) = observe(&dir).unwrap() else { panic!("the instance has not exited") };
        assert_eq!(exit.outcome, ExitOutcome::Unknown(UnknownExit::HostRestarted));
        assert_eq!(exit.started_at, Some(Timestamp(2)));
    }

    #[test]
    fn an_unknown_exit_is_stable_after_detection() {
        let (_temp, dir) = dir();
        record::write(&dir.starting(), &starting(proc::boot_id(), NOBODY)).unwrap();
        let first = observe(&dir).unwrap();
        assert!(matches!(&first, State::Exited(Exit { outcome: ExitOutcome::Unknown(UnknownExit::InstanceVanished), .. })));
        fs::remove_file(dir.starting()).unwrap();
        assert_eq!(observe(&dir).unwrap(), first);
    }

    #[test]
    fn a_workload_without_its_supervisor_still_runs() {
        let (_temp, dir) = dir();
        record::write(&dir.starting(), &starting(proc::boot_id(), NOBODY)).unwrap();
        record::write(&dir.started(), &Started { process: me(), at: Timestamp(2) }).unwrap();
        assert!(matches!(observe(&dir).unwrap(), State::Running(..)));
    }
}
