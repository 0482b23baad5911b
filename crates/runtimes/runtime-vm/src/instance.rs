//! The files, secrets and locks of instances.

pub(crate) mod layout;
pub(crate) mod observe;
pub(crate) mod record;
pub(crate) mod secret_files;

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use ring_runtime::{AnonymousVolumes, FoundInstance, Observed, RuntimeError, RuntimeErrorKind, remove_all};
use ring_runtime_host::storage::{Storage, anonymous_mounts};
use ring_support::files::missing_ok;
use ring_support::locks::Locks;
use ring_types::{ImageSettings, InstanceId, RuntimeKind};

use crate::config::VmConfig;
use crate::storage::shares::create_volume_dir;
use layout::{InstanceDir, REMOVING, parse_instance_dir};
use observe::observe;
use record::{BootSource, InstanceRecord};
use secret_files::SecretFiles;

/// The instances on this host.
pub(crate) struct Instances {
    root: PathBuf,
    sockets: PathBuf,
    pub(crate) secret_files: SecretFiles,
    locks: Locks<InstanceId>,
}

impl Instances {
    pub(crate) fn new(config: &VmConfig) -> Self {
        Self {
            root: config.instances(),
            sockets: config.socket_dir.clone(),
            secret_files: SecretFiles::open(secret_files::NAME),
            locks: Locks::default(),
        }
    }

    /// Creates the directories, and deletes the remains of interrupted removals and preparations.
    pub(crate) fn prepare_dirs(&self) -> io::Result<()> {
        for dir in [&self.root, &self.sockets] {
            fs::create_dir_all(dir)?;
        }
        for entry in fs::read_dir(&self.root)?.flatten() {
            let path = entry.path();
            let removing = entry.file_name().to_string_lossy().starts_with(REMOVING);
            let is_incomplete = parse_instance_dir(&path).is_some() && !path.join("record").exists();
            if removing || is_incomplete {
                remove_all(&path)?;
            }
        }
        Ok(())
    }

    pub(crate) fn dir(&self, instance: InstanceId) -> InstanceDir {
        InstanceDir::new(&self.root, &self.sockets, instance)
    }

    /// Returns the lock for operations that change an instance.
    pub(crate) fn lock(&self, instance: InstanceId) -> Arc<tokio::sync::Mutex<()>> {
        self.locks.get(instance)
    }

    pub(crate) fn ids(&self) -> io::Result<Vec<InstanceId>> {
        Ok(fs::read_dir(&self.root)?.flatten().filter_map(|entry| parse_instance_dir(&entry.path())).collect())
    }

    pub(crate) fn list(&self) -> io::Result<Vec<FoundInstance>> {
        let mut all = Vec::new();
        for instance in self.ids()? {
            let dir = self.dir(instance);
            let Some(record) = record::read::<InstanceRecord>(&dir.record())? else { continue };
            let observed = observe(&dir)?.observed();
            if observed != Observed::Absent {
                let (deployment, runtime) = (record.deployment, RuntimeKind::CloudHypervisor);
                all.push(FoundInstance { instance, deployment, runtime, observed });
            }
        }
        all.sort_unstable_by_key(|found| found.instance);
        Ok(all)
    }

    pub(crate) fn storage(&self) -> Storage {
        Storage::new(&self.root)
    }

    /// Moves the writable anonymous volumes of an instance to the storage, and returns their names.
    pub(crate) fn keep_volumes(&self, instance: InstanceId) -> io::Result<AnonymousVolumes> {
        let mut volumes = AnonymousVolumes::new();
        let Some(record) = record::read::<InstanceRecord>(&self.dir(instance).record())? else { return Ok(volumes) };
        for (number, volume) in anonymous_mounts(&record.spec) {
            let name = self.storage().keep(instance, number, |path| create_volume_dir(path, &record.spec))?;
            volumes.insert(volume.destination.clone(), name);
        }
        Ok(volumes)
    }

    pub(crate) fn image_settings(&self, instance: InstanceId) -> io::Result<ImageSettings> {
        Ok(match record::read::<InstanceRecord>(&self.dir(instance).record())?.map(|record| record.boot) {
            Some(BootSource::Image(image)) => ImageSettings {
                working_dir: image.working_dir,
                environment: image.env,
                volumes: image.volumes.unwrap_or_default(),
            },
            Some(BootSource::Disk(_)) | None => ImageSettings::default(),
        })
    }

    /// Returns the root file systems of all instances.
    pub(crate) fn disks_in_use(&self) -> io::Result<HashSet<PathBuf>> {
        let mut all = HashSet::new();
        for entry in fs::read_dir(&self.root)? {
            if let Some(InstanceRecord { boot: BootSource::Image(image), .. }) =
                record::read::<InstanceRecord>(&entry?.path().join("record"))?
            {
                all.insert(image.disk);
            }
        }
        Ok(all)
    }

    /// Deletes the files of an instance. The directory is renamed first, so that an interrupted removal leaves no incomplete
    /// instance.
    pub(crate) fn remove_files(&self, instance: InstanceId) -> io::Result<()> {
        self.secret_files.forget(instance);
        let trash_dir = self.root.join(format!("{REMOVING}{instance}"));
        missing_ok(fs::rename(self.dir(instance).path(), &trash_dir))?;
        remove_all(&trash_dir)
    }
}

pub(crate) fn not_found(instance: InstanceId) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::NotFound, format!("instance {instance} not found"))
}

pub(crate) fn not_running(instance: InstanceId) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::NotFound, format!("instance {instance} is not running"))
}
