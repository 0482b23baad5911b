//! Freezes an instance with its control group, or else with signals.

use std::path::{Path, PathBuf};
use std::{fs, io};

use ring_runtime::ThawPlan;
use ring_runtime_host::proc::{self, ProcessId, Stat};
use ring_runtime_host::suspend;
use ring_support::files::missing_ok;

use crate::driver::Shared;
use crate::exec::EXEC;
use crate::layout::InstanceDir;
use crate::observe::{State, observe};

impl Shared {
    pub(crate) fn freeze(&self, dir: &InstanceDir, process: ProcessId) -> io::Result<()> {
        fs::write(dir.frozen(), "")?;
        // An instance also starts if it cannot enter the group for its limits.
        let has_process = |group: &PathBuf| has_line(&group.join("cgroup.procs"), &process.pid.to_string()).unwrap_or(false);
        if let Some(group) = self.freezer(dir).filter(has_process) {
            fs::write(group.join("cgroup.freeze"), "1")?;
            return suspend::wait_until(|| has_line(&group.join("cgroup.events"), "frozen 1"));
        }
        let shims = shims(dir)?;
        suspend::stop_all(|| members(&shims))
    }

    pub(crate) fn thaw(&self, dir: &InstanceDir) -> io::Result<()> {
        if let Some(group) = self.freezer(dir) {
            fs::write(group.join("cgroup.freeze"), "0")?;
        }
        suspend::continue_all(members(&shims(dir)?));
        missing_ok(fs::remove_file(dir.frozen()))
    }

    pub(crate) fn thaw_plan(&self, dir: &InstanceDir) -> io::Result<ThawPlan> {
        Ok(ThawPlan::Processes { group: self.freezer(dir), supervisors: shims(dir)?.iter().map(|shim| shim.pid).collect() })
    }

    fn freezer(&self, dir: &InstanceDir) -> Option<PathBuf> {
        self.cgroups.of_stored(dir)?.freezer()
    }
}

fn has_line(file: &Path, wanted: &str) -> io::Result<bool> {
    Ok(fs::read_to_string(file)?.lines().any(|line| line == wanted))
}

/// The shims of the instance and of the commands in it.
fn shims(dir: &InstanceDir) -> io::Result<Vec<ProcessId>> {
    let (mut shims, commands) = (proc::with_argument(dir.path().as_os_str()), proc::with_argument(EXEC.as_ref()));
    shims.retain(|shim| commands.contains(shim));
    if let State::Running(starting, _) = observe(dir)? {
        shims.push(starting.shim);
    }
    Ok(shims)
}

fn members(shims: &[ProcessId]) -> Vec<Stat> {
    let all: Vec<Stat> = proc::all().collect();
    shims.iter().flat_map(|shim| proc::descendants(&all, shim.pid)).collect()
}
