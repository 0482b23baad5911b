//! Prepares an instance: checks the workload, gets its image and creates its directory.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use ring_runtime::{Prepared, RuntimeError, RuntimeErrorKind, Workload, remove_all};
use ring_support::files::sync_parent;
use ring_types::{Memory, StartFailure, VolumeKind};

use super::resources::VmResources;
use crate::config::HostResources;
use crate::host::files::{blocking, make_dir};
use crate::host::memory_budget;
use crate::image::rootfs::RootfsProvider;
use crate::instance::Instances;
use crate::instance::layout::InstanceDir;
use crate::instance::observe::InstanceState;
use crate::instance::record::{self, BootSource, InstanceRecord};
use crate::instance::secret_files::SecretContents;
use crate::storage::disk;
use crate::storage::image_volumes::ImageVolumes;
use crate::storage::shares::{self, SharesConfig};

/// Image names with this prefix are paths of disk images.
const DISK_IMAGE_PREFIX: char = '/';

pub(crate) struct Preparer {
    pub(crate) host: HostResources,
    /// The least memory with which an OCI image boots.
    pub(crate) min_memory: Memory,
    pub(crate) shares: SharesConfig,
    pub(crate) rootfs: Arc<dyn RootfsProvider>,
    pub(crate) instances: Arc<Instances>,
    pub(crate) resources: Arc<VmResources>,
}

impl Preparer {
    /// Creates the instance of a workload if it does not exist. The caller holds its lock.
    pub(crate) async fn prepare(&self, workload: &Workload, state: InstanceState) -> Result<Prepared, RuntimeError> {
        if state != InstanceState::Absent {
            return self.prepared_digest(workload).await;
        }
        let (cpus, memory) = memory_budget::allocation(&workload.spec.resources, self.host);
        let memory = if workload.spec.image.starts_with(DISK_IMAGE_PREFIX) { memory } else { memory.max(self.min_memory) };
        memory_budget::check_capacity(self.host, (cpus, memory))?;
        self.resources.devices.check(workload)?;
        check_files(workload)?;
        let boot = self.resolve_image(workload).await?;
        let prepared = prepared(&boot);
        let image_volumes = match &boot {
            BootSource::Image(image) => ImageVolumes::plan(&self.shares, workload, image).await?,
            BootSource::Disk(_) => ImageVolumes::default(),
        };
        let with_volumes = image_volumes.add_to(workload);
        let record = InstanceRecord::new(&with_volumes, boot, image_volumes, (cpus, memory));
        let dir = self.instances.dir(workload.instance);
        let storage = self.instances.storage();
        blocking(move || create_files(&dir, &record, || storage.link_slot_volumes(&with_volumes)))
            .await
            .map_err(file_system_error)?;
        self.instances.secret_files.store(workload.instance, SecretContents::of(workload));
        Ok(prepared)
    }

    pub(crate) async fn fetch_image(&self, workload: &Workload) -> Result<Prepared, RuntimeError> {
        // An error here stops a move to a host that could not mount the volume.
        if shares::needs_virtiofsd(&workload.spec) {
            shares::check_host(&self.shares).await.map_err(RuntimeError::other)?;
        }
        Ok(prepared(&self.resolve_image(workload).await?))
    }

    async fn resolve_image(&self, workload: &Workload) -> Result<BootSource, RuntimeError> {
        let image = &workload.spec.image;
        if !image.starts_with(DISK_IMAGE_PREFIX) {
            return self.rootfs.ensure(workload).await.map(BootSource::Image);
        }
        let path = PathBuf::from(image);
        let checked = path.clone();
        let refused = blocking(move || Ok(disk::check(&checked).err())).await?;
        refused.map_or(Ok(BootSource::Disk(path)), Err)
    }

    /// Returns the image digest from the record of the instance.
    async fn prepared_digest(&self, workload: &Workload) -> Result<Prepared, RuntimeError> {
        let path = self.instances.dir(workload.instance).record();
        let record = blocking(move || record::read::<InstanceRecord>(&path)).await?;
        Ok(record.map_or_default(|record| prepared(&record.boot)))
    }
}

fn prepared(boot: &BootSource) -> Prepared {
    match boot {
        BootSource::Image(image) => Prepared { image_digest: Some(image.digest.clone()), from_registry: image.from_registry },
        BootSource::Disk(_) => Prepared::default(),
    }
}

/// Checks that the workload contains all mounted configs and secrets, and that its guest can mount them.
fn check_files(workload: &Workload) -> Result<(), RuntimeError> {
    let files = workload.spec.volumes.iter().filter(|volume| matches!(volume.kind, VolumeKind::Config | VolumeKind::Secret));
    for volume in files {
        if volume.mode.is_some() && workload.spec.image.starts_with(DISK_IMAGE_PREFIX) {
            let message = format!("{} '{}': disk images do not support `mode`; remove it", volume.kind, volume.source);
            return Err(RuntimeError::start(StartFailure::Config, message));
        }
        if !workload.files.iter().any(|file| file.destination == volume.destination) {
            let message = format!("{} '{}' for '{}' is missing in the claim", volume.kind, volume.source, volume.destination);
            return Err(RuntimeError::start(StartFailure::Config, message));
        }
    }
    Ok(())
}

/// Creates the directory of an instance. The record is written last, because the instance exists as soon as it has one. All files
/// are synced to disk.
fn create_files(dir: &InstanceDir, record: &InstanceRecord, link_volumes: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    // Deletes the files of an interrupted attempt.
    remove_all(dir.path())?;
    for path in [dir.path(), &dir.logs(), &dir.run()] {
        make_dir(path)?;
    }
    if let BootSource::Disk(image) = &record.boot {
        disk::copy(image, &dir.disk())?;
    }
    link_volumes()?;
    record::reserve(&dir.exit())?;
    record::write(&dir.record(), record)?;
    sync_parent(dir.path())
}

/// Converts the error, so that the user sees why the instance does not start.
fn file_system_error(error: RuntimeError) -> RuntimeError {
    RuntimeError { kind: RuntimeErrorKind::Start(StartFailure::FileSystem), ..error }
}
