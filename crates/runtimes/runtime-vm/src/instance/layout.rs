//! Paths of the files of an instance.
//!
//! ```text
//! <data>/instances/<instance id>/
//!     record      boot configuration without the environment, from prepare
//!     vmm         process of the VMM, written before the first request to it
//!     starting    boot ids of host and guest, created exclusively just before the only execution
//!     started     the workload is running, or a disk image was booted
//!     killed      ring is about to kill the VM
//!     frozen      the instance may be frozen
//!     exit        exit status, written before it is reported
//!     disk.raw    copy of the disk image
//!     lock        held by the machine that supervises the instance
//!     run/        events and log of the VMM, serial console
//!     logs/       output in numbered files
//!     shares/     files of the virtiofsd processes
//!     volumes/    anonymous volumes, or links to those that outlive the instance
//! <sockets>/<instance id>/
//!     api         REST API of the VMM
//!     vsock       vsock of the guest; the driver listens on vsock_1024
//! ```

use std::path::{Path, PathBuf};

use ring_types::InstanceId;

/// Prefix of directories that are being deleted.
pub(crate) const REMOVING: &str = ".removing-";

#[derive(Clone, Debug)]
pub(crate) struct InstanceDir {
    files: PathBuf,
    sockets: PathBuf,
}

impl InstanceDir {
    pub(crate) fn new(instances: &Path, sockets: &Path, instance: InstanceId) -> Self {
        let name = instance.to_string();
        Self { files: instances.join(&name), sockets: sockets.join(name) }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.files
    }

    pub(crate) fn record(&self) -> PathBuf {
        self.files.join("record")
    }

    pub(crate) fn vmm(&self) -> PathBuf {
        self.files.join("vmm")
    }

    pub(crate) fn starting(&self) -> PathBuf {
        self.files.join("starting")
    }

    pub(crate) fn started(&self) -> PathBuf {
        self.files.join("started")
    }

    pub(crate) fn killed(&self) -> PathBuf {
        self.files.join("killed")
    }

    pub(crate) fn exit(&self) -> PathBuf {
        self.files.join("exit")
    }

    /// Exists while the instance may be frozen.
    pub(crate) fn frozen(&self) -> PathBuf {
        self.path().join("frozen")
    }

    /// The machine that supervises the instance holds this lock.
    pub(crate) fn lock(&self) -> PathBuf {
        self.files.join("lock")
    }

    /// The writable copy of the disk image.
    pub(crate) fn disk(&self) -> PathBuf {
        self.files.join("disk.raw")
    }

    pub(crate) fn logs(&self) -> PathBuf {
        self.files.join("logs")
    }

    /// Files of one VMM process.
    pub(crate) fn run(&self) -> PathBuf {
        self.files.join("run")
    }

    pub(crate) fn events(&self) -> PathBuf {
        Self::events_in(&self.run())
    }

    pub(crate) fn events_in(run: &Path) -> PathBuf {
        run.join("events")
    }

    pub(crate) fn vmm_log(&self) -> PathBuf {
        Self::vmm_log_in(&self.run())
    }

    pub(crate) fn vmm_log_in(run: &Path) -> PathBuf {
        run.join("vmm.log")
    }

    pub(crate) fn console(&self) -> PathBuf {
        Self::console_in(&self.run())
    }

    pub(crate) fn console_in(run: &Path) -> PathBuf {
        run.join("console")
    }

    pub(crate) fn sockets(&self) -> &Path {
        &self.sockets
    }

    pub(crate) fn api(&self) -> PathBuf {
        self.sockets.join("api")
    }

    pub(crate) fn vsock(&self) -> PathBuf {
        self.sockets.join("vsock")
    }
}

/// Parses the instance id in a directory name.
pub(crate) fn parse_instance_dir(path: &Path) -> Option<InstanceId> {
    path.file_name()?.to_str()?.parse().ok()
}
