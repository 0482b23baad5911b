//! Determines the state of an instance from its records.

use std::io;

use ring_runtime::Observed;

use crate::instance::layout::InstanceDir;
use crate::instance::record::{self, ExitRecord, InstanceRecord, StartRecord, StartedRecord};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum InstanceState {
    /// The instance does not exist or is incomplete.
    Absent,
    /// The workload was never started.
    Created,
    /// The guest has received its workload, or is about to receive it.
    Starting,
    /// The workload is running. Its machine detects the loss of the VM.
    Running(StartedRecord),
    /// The workload has ended.
    Exited(ExitRecord),
}

impl InstanceState {
    /// Converts the state to the type of the runtime interface.
    pub(crate) fn observed(self) -> Observed {
        match self {
            Self::Absent => Observed::Absent,
            Self::Created | Self::Starting => Observed::Created,
            Self::Running(started) => Observed::Running { started_at: started.at, address: started.address },
            Self::Exited(ExitRecord { outcome, started_at, finished_at, .. }) => {
                Observed::Exited { outcome, started_at, finished_at }
            }
        }
    }
}

/// Reads the state from the records.
pub(crate) fn observe(dir: &InstanceDir) -> io::Result<InstanceState> {
    if let Some(exit) = record::read(&dir.exit())? {
        return Ok(InstanceState::Exited(exit));
    }
    if let Some(started) = record::read_volatile(&dir.started())? {
        return Ok(InstanceState::Running(started));
    }
    if record::read::<StartRecord>(&dir.starting())?.is_some() {
        return Ok(InstanceState::Starting);
    }
    let has_record = record::read::<InstanceRecord>(&dir.record())?.is_some();
    Ok(if has_record { InstanceState::Created } else { InstanceState::Absent })
}
