//! Checks a workload and creates the directory of its instance.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt, chown};
use std::path::Path;

use ring_runtime::priority::Priority;
use ring_runtime::{RuntimeError, Workload, file_mode};
use ring_support::files::sync_parent;
use ring_types::StartFailure;
use rustix::process::Signal;

use crate::layout::InstanceDir;
use crate::mounts::make_volumes;
use crate::record::{self, Limits, Mount, Network, Record};
use crate::user;

/// Rejects workloads that cannot run as a process of the host.
pub(crate) fn check(workload: &Workload) -> Result<(), RuntimeError> {
    if workload.spec.command.is_empty() {
        return Err(RuntimeError::start(
            StartFailure::Create,
            "the process runtime needs a command, because it has no image with a default",
        ));
    }
    if workload.network.as_ref().is_some_and(|attachment| attachment.cgroup.is_none()) {
        return Err(RuntimeError::start(
            StartFailure::Network,
            "a process in the cluster network needs cgroup v2; mount it on this host",
        ));
    }
    Ok(())
}

fn stop_signal(name: &str) -> Result<i32, RuntimeError> {
    ring_types::signal(name).map(|(number, _)| number).filter(|number| Signal::from_named_raw(*number).is_some()).ok_or_else(
        || {
            RuntimeError::start(
                StartFailure::Create,
                format!("stop_signal: the process runtime cannot send {name}; choose a standard signal"),
            )
        },
    )
}

pub(crate) fn record(workload: &Workload, mounts: Vec<Mount>) -> Result<Record, RuntimeError> {
    let spec = &workload.spec;
    let (user, group) = user::resolve(spec)
        .map_err(|error| RuntimeError::start(StartFailure::Create, error.message).with_obstacle(error.obstacle))?;
    Ok(Record {
        deployment: workload.deployment,
        generation: workload.generation,
        command: spec.without_private().command,
        user,
        group,
        working_dir: spec.process.working_dir.as_ref().map(Into::into),
        stop_signal: spec.process.stop_signal.as_deref().map(stop_signal).transpose()?,
        file_modes: workload.files.iter().map(|file| file_mode(spec, &file.destination)).collect(),
        limits: Limits::new(spec.resources.limits.cpu, spec.resources.limits.memory),
        priority: Priority::of(&spec.resources),
        mounts,
        network: workload.network.as_ref().and_then(|attachment| {
            Some(Network { cgroup: attachment.cgroup.clone()?, dns: attachment.dns, search: attachment.search(&spec.namespace) })
        }),
    })
}

/// Creates the directory. The record is written last and marks the instance as complete. All files are on disk on return.
/// `link_volumes` adds the existing volumes before the missing ones are created.
pub(crate) fn make(dir: &InstanceDir, record: &Record, link_volumes: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    make_dir(dir.path(), 0o711)?;
    make_dir(&dir.logs(), 0o700)?;
    make_dir(&dir.work(), 0o700)?;
    if record.user.is_some() || record.group.is_some() {
        chown(dir.work(), record.user, record.group)?;
    }
    link_volumes()?;
    make_volumes(record)?;
    record::write(&dir.record(), record)?;
    sync_parent(dir.path())
}

/// Creates a directory with this mode, regardless of the umask. An existing directory stays unchanged.
pub(crate) fn make_dir(path: &Path, mode: u32) -> io::Result<()> {
    match DirBuilder::new().mode(mode).create(path) {
        Ok(()) => fs::set_permissions(path, Permissions::from_mode(mode)),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(error),
    }
}
