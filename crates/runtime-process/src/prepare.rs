//! Checks a workload and creates the directory of its instance.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt, chown};
use std::path::Path;

use ring_runtime::{RuntimeError, RuntimeErrorKind, Workload};
use ring_types::{StartFailure, UserConfig};

use crate::layout::InstanceDir;
use crate::mounts::make_volumes;
use crate::record::{self, Limits, Mount, Network, Record};

/// Rejects workloads that cannot run as a process of the host.
pub(crate) fn check(workload: &Workload) -> Result<(), RuntimeError> {
    if workload.spec.command.is_empty() {
        return Err(refuse(StartFailure::Create, "the process runtime needs a command, because it has no image with a default"));
    }
    if workload.network.as_ref().is_some_and(|attachment| attachment.cgroup.is_none()) {
        return Err(refuse(StartFailure::Network, "a process in the cluster network needs cgroup v2; mount it on this host"));
    }
    check_user(workload.spec.config.user)
}

fn check_user(user: UserConfig) -> Result<(), RuntimeError> {
    let (own_user, own_group) = (rustix::process::geteuid(), rustix::process::getegid());
    let other = user.id.is_some_and(|id| id != own_user.as_raw()) || user.group.is_some_and(|id| id != own_group.as_raw());
    if other && !own_user.is_root() {
        return Err(refuse(StartFailure::Create, "config.user selects another user, which requires an agent that runs as root"));
    }
    Ok(())
}

fn refuse(cause: StartFailure, message: &str) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::Start(cause), message)
}

/// The primary group of a user of this host. None for users without an entry in `/etc/passwd`.
fn primary_group(user: u32, passwd: &str) -> Option<u32> {
    passwd.lines().find_map(|line| {
        let mut fields = line.split(':').skip(2);
        (fields.next()?.parse() == Ok(user)).then(|| fields.next()?.parse().ok()).flatten()
    })
}

/// The group of an instance. A user without a group gets the user's primary group, not the group of the agent.
fn group(user: UserConfig) -> Option<u32> {
    let own = || {
        let id = user.id.filter(|_| rustix::process::geteuid().is_root())?;
        primary_group(id, &fs::read_to_string("/etc/passwd").unwrap_or_default())
    };
    user.group.or_else(own)
}

pub(crate) fn record(workload: &Workload, mounts: Vec<Mount>) -> Record {
    let spec = &workload.spec;
    Record {
        deployment: workload.deployment,
        generation: workload.generation,
        command: spec.command.clone(),
        user: spec.config.user.id,
        group: group(spec.config.user),
        limits: Limits::new(spec.resources.limits.cpu, spec.resources.limits.memory),
        mounts,
        network: workload.network.as_ref().and_then(|attachment| {
            Some(Network { cgroup: attachment.cgroup.clone()?, dns: attachment.dns, search: attachment.search(&spec.namespace) })
        }),
    }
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
    dir.path().parent().map_or(Ok(()), record::sync_dir)
}

/// Creates a directory with this mode, regardless of the umask. An existing directory stays unchanged.
pub(crate) fn make_dir(path: &Path, mode: u32) -> io::Result<()> {
    match DirBuilder::new().mode(mode).create(path) {
        Ok(()) => fs::set_permissions(path, Permissions::from_mode(mode)),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_has_the_primary_group_unless_another_is_given() {
        let passwd = "root:x:0:0:root:/root:/bin/sh\nbroken\nann:x:1000:100:Ann:/home/ann:/bin/sh\n";
        let found = [0, 1000, 7].map(|user| primary_group(user, passwd));
        assert_eq!(found, [Some(0), Some(100), None]);
        assert_eq!(group(UserConfig { id: Some(0), group: Some(9), ..UserConfig::default() }), Some(9));
        assert_eq!(group(UserConfig::default()), None);
    }
}
