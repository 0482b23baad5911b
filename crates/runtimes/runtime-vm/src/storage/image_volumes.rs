//! Turns each `VOLUME` of an image into an anonymous volume.
//!
//! The instance gets an additional `volume` mount without a source, so shares and storage treat both kinds alike. Only the guest
//! distinguishes them, because it fills the volumes of the image.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use ring_runtime::{RuntimeError, Workload};
use ring_types::{Kind, MountSpec, Permission, StartFailure, VolumeDriver, VolumeKind};
use serde::{Deserialize, Serialize};

use super::shares::{self, SharesConfig};
use crate::image::rootfs::RootImage;

/// The guest mounts its own file systems here. Images with systemd declare `/sys/fs/cgroup`.
const KERNEL_DIRS: [&str; 3] = ["/dev", "/proc", "/sys"];

/// The volumes that an instance has because of its image.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImageVolumes {
    pub(crate) destinations: Vec<String>,
}

impl ImageVolumes {
    /// A worker does not start on a host that would keep its volumes in memory, unless its manifest gives them up.
    pub(crate) async fn plan(config: &SharesConfig, workload: &Workload, image: &RootImage) -> Result<Self, RuntimeError> {
        let declared = image.volumes.iter().flatten();
        // The volumes of the slot count too, because the declarations of a cached image can be unknown.
        let destinations = uncovered(declared.chain(workload.data.slot_volumes.keys()), &workload.spec.volumes);
        let name = &workload.spec.image;
        // The volumes of a job end with its instance anyway.
        let needs_volumes = workload.spec.kind == Kind::Worker && workload.spec.stays_with_data();
        let refuse = |message: String| {
            let cache = "if it has only a cache there, write on_node_loss: reschedule";
            Err(RuntimeError::start(StartFailure::FileSystem, format!("{message}; {cache}")))
        };
        if destinations.is_empty() && image.volumes.is_none() && needs_volumes {
            return refuse(format!(
                "this node has cached image '{name}' without its list of volumes, so a restart could lose the files in a VOLUME; \
                 make the image available to the node again"
            ));
        }
        if destinations.is_empty() {
            return Ok(Self::default());
        }
        let Err(reason) = shares::check_host(config).await else { return Ok(Self { destinations }) };
        if needs_volumes || config.program.is_some() || destinations.iter().any(|path| workload.slot_volume(path).is_some()) {
            return refuse(format!("cannot mount the VOLUME {} of image '{name}': {reason}", destinations.join(", ")));
        }
        Ok(Self::default())
    }

    /// Appends the mounts, so that those of the specification keep their numbers.
    pub(crate) fn add_to(&self, workload: &Workload) -> Workload {
        let mut workload = workload.clone();
        Arc::make_mut(&mut workload.spec).volumes.extend(self.destinations.iter().map(|path| anonymous_mount(path)));
        workload
    }
}

pub(crate) fn anonymous_mount(destination: &str) -> MountSpec {
    MountSpec {
        kind: VolumeKind::Volume,
        source: String::new(),
        destination: destination.to_owned(),
        key: None,
        driver: VolumeDriver::Local,
        permission: Permission::ReadWrite,
        rollout_on_change: false,
        shared: false,
        per_replica: false,
        no_backup: false,
        mode: None,
        upload: None,
        create: false,
        backup: None,
    }
}

/// A mount of a parent directory covers a path too, unlike on Docker. It can hold data at this path, which a new volume would hide.
fn uncovered<'a>(paths: impl Iterator<Item = &'a String>, mounts: &[MountSpec]) -> Vec<String> {
    let mounted = mounts.iter().map(|mount| normalize(&mount.destination));
    let covers: Vec<PathBuf> = mounted.chain(KERNEL_DIRS.map(PathBuf::from)).collect();
    let is_needed = |path: &PathBuf| path.parent().is_some() && !covers.iter().any(|cover| path.starts_with(cover));
    let paths: BTreeSet<PathBuf> = paths.map(|path| normalize(path)).filter(is_needed).collect();
    paths.iter().map(|path| path.to_string_lossy().into_owned()).collect()
}

/// An image can declare any text, such as `data/`.
fn normalize(path: &str) -> PathBuf {
    let mut normal = PathBuf::from("/");
    for part in Path::new(path).components() {
        if let Component::Normal(name) = part {
            normal.push(name);
        } else if part == Component::ParentDir {
            normal.pop();
        }
    }
    normal
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_paths_without_a_mount_get_a_volume() {
        let cases: [(&[&str], &[&str], &[&str]); 6] = [
            (&["/data/", "data", "/x/../data", "/a//b"], &[], &["/a/b", "/data"]),
            (&["/data"], &["/data/"], &[]),
            (&["/var/lib/db/data"], &["/var/lib/db"], &[]),
            (&["/data"], &["/data/logs", "/dat"], &["/data"]),
            (&["/a/b", "/a"], &[], &["/a", "/a/b"]),
            (&["/", "", "/..", "/sys/fs/cgroup", "/dev/shm", "/system"], &[], &["/system"]),
        ];
        for (declared, mounted, expected) in cases {
            let declared: Vec<String> = declared.iter().map(ToString::to_string).collect();
            let mounts: Vec<MountSpec> = mounted.iter().map(|path| anonymous_mount(path)).collect();
            assert_eq!(uncovered(declared.iter(), &mounts), expected, "{declared:?} with {mounted:?}");
        }
    }
}
