//! Data that an instance expects on its host, and the errors when it is missing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use ring_types::{DataPaths, ImageSettings, MountSpec, Name, Obstacle, StartFailure, VolumeDriver, VolumeId, VolumeKind};

use crate::{RuntimeError, Workload};

/// The storage names of writable anonymous volumes, by destination. Only the driver that returned a name can interpret it.
pub type AnonymousVolumes = BTreeMap<String, String>;

/// The data of earlier instances. A driver never creates it again, because the program would start empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExistingData {
    /// The instance mounts this storage instead of new anonymous volumes.
    pub slot_volumes: AnonymousVolumes,
    /// Destinations whose named volume or host folder was used before.
    pub used: BTreeSet<String>,
    /// Where the last version has looked for its data.
    pub paths: DataPaths,
    /// See [`ring_types::CopyMark::unknown_successor`].
    pub known_successors: Vec<VolumeId>,
    /// Name of this node, for messages.
    pub node: String,
}

impl Workload {
    /// The storage for the anonymous volume at `destination`. None: the instance gets a new volume.
    pub fn slot_volume(&self, destination: &str) -> Option<&str> {
        // Engines report a destination without its last slash, and paths compare equal without it.
        let found = self.data.slot_volumes.iter().find(|(at, _)| Path::new(at) == Path::new(destination));
        found.map(|(_, name)| name.as_str())
    }

    /// The mounts of named volumes that must exist on this host.
    pub fn used_volumes(&self) -> impl Iterator<Item = &MountSpec> {
        let is_named = |v: &&MountSpec| (v.kind, v.driver) == (VolumeKind::Volume, VolumeDriver::Local) && !v.source.is_empty();
        self.spec.volumes.iter().filter(is_named).filter(|volume| self.data.used.contains(&volume.destination))
    }

    /// Checks that each of [`Self::used_volumes`] has its directory below `volumes`.
    pub fn check_volume_dirs(&self, volumes: &Path) -> Result<(), RuntimeError> {
        let is_missing =
            |volume: &&MountSpec| Name::new(&volume.source).is_ok_and(|name| !self.stored_volume(name).dir(volumes).is_dir());
        let cause = || format!("its directory below {} was deleted, or its disk is not mounted", volumes.display());
        self.used_volumes().find(is_missing).map_or(Ok(()), |volume| Err(self.missing_volume(volume, &cause())))
    }

    /// Whether [`Self::check_data_paths`] can fail.
    pub fn has_paths_to_check(&self) -> bool {
        !self.data.paths.is_empty()
            || (self.written_destinations().is_empty() && self.spec.volumes.iter().any(MountSpec::holds_data))
    }

    fn written_destinations(&self) -> Vec<String> {
        self.data.used.iter().chain(self.data.slot_volumes.keys()).cloned().collect()
    }

    /// Fails if the program would start empty beside its files, or if its first start would not write to the mount for them.
    pub fn check_data_paths(&self, image: &ImageSettings) -> Result<(), RuntimeError> {
        let (spec, written, paths) = (&self.spec, self.written_destinations(), self.spec.data_paths(image));
        let explain = |cause| {
            format!(
                "{cause}, so image '{}' would not find the data; keep the image and the settings that have written it, or make a \
                 dump with those, and repeat the command with `--accept data-hidden:{}/{}`",
                spec.image, spec.namespace, spec.name
            )
        };
        let fault = if written.is_empty() {
            spec.misplaced_mount(&paths)
        } else {
            spec.moved_data((&self.data.paths, &paths), &written).map(explain)
        };
        fault.map_or(Ok(()), |message| {
            Err(RuntimeError::start(StartFailure::FileSystem, message).with_obstacle(Obstacle::DataMoved))
        })
    }

    /// The error for one of [`Self::used_volumes`].
    pub fn missing_volume(&self, volume: &MountSpec, cause: &str) -> RuntimeError {
        self.missing_data(&format!("volume '{}' at '{}'", volume.source, volume.destination), cause)
    }

    /// The error for one of [`Self::used_volumes`] that a later copy has replaced.
    pub fn outdated_volume(&self, volume: &MountSpec) -> RuntimeError {
        let (name, namespace) = (&volume.source, &self.spec.namespace);
        let message = format!(
            "the copy of volume '{name}' on node '{}' was replaced after the snapshot from which the cluster was restored; get the \
             current one with `ring volume adopt {namespace}/{name}`",
            self.data.node
        );
        RuntimeError::start(StartFailure::FileSystem, message).with_obstacle(Obstacle::DataMissing)
    }

    /// The error for one of [`ExistingData::slot_volumes`].
    pub fn missing_slot_volume(&self, destination: &str, name: &str, cause: &str) -> RuntimeError {
        self.missing_data(&format!("the anonymous volume '{name}' at '{destination}'"), cause)
    }

    /// The error that blocks a start without the data of `what`.
    pub fn missing_data(&self, what: &str, cause: &str) -> RuntimeError {
        let message = format!(
            "the data of {what} is missing on node '{}': probably {cause}; restore the data, for a named volume with \
             `ring volume restore`, or start without it: \
             `ring start {}/{} --empty`",
            self.data.node, self.spec.namespace, self.spec.name
        );
        RuntimeError::start(StartFailure::FileSystem, message).with_obstacle(Obstacle::DataMissing)
    }
}
