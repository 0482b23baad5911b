//! Record files of an instance.

use std::collections::BTreeMap;
use std::path::PathBuf;

use ring_guest::{Mount, Network};
use ring_runtime::Workload;
use ring_runtime_host::proc::ProcessId;
pub(crate) use ring_runtime_host::record::{read, read_volatile, reserve, write, write_new, write_reserved, write_volatile};
use ring_types::{DeploymentId, ExitOutcome, Generation, ImageConfig, Memory, Specification, Timestamp, VolumeId};
use serde::{Deserialize, Serialize};

use crate::image::rootfs::RootImage;
use crate::net::ClusterGuest;
use crate::storage::image_volumes::ImageVolumes;
use crate::vmm::ExitBehaviour;

/// Data of a prepared instance, without secrets, which must never be on disk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct InstanceRecord {
    pub(crate) deployment: DeploymentId,
    pub(crate) generation: Generation,
    /// Does not contain the environment and registry credentials. Its last mounts are those of `image_volumes`.
    pub(crate) spec: Specification,
    pub(crate) boot: BootSource,
    /// Number of virtual processors.
    pub(crate) cpus: u32,
    pub(crate) memory: Memory,
    /// Ids of the volumes whose data is stored under their ids.
    #[serde(default)]
    pub(crate) volume_ids: BTreeMap<String, VolumeId>,
    /// None for an instance outside of the cluster network.
    #[serde(default)]
    pub(crate) cluster: Option<ClusterGuest>,
    #[serde(default)]
    pub(crate) image_volumes: ImageVolumes,
    #[serde(default)]
    pub(crate) hostname: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BootSource {
    /// Root file system of an OCI image, which boots with the init of ring.
    Image(RootImage),
    /// Path of a disk image.
    Disk(PathBuf),
}

impl InstanceRecord {
    pub(crate) fn new(workload: &Workload, boot: BootSource, image_volumes: ImageVolumes, (cpus, memory): (u32, Memory)) -> Self {
        let mut spec = workload.spec.without_private();
        spec.environment.clear();
        spec.config = ImageConfig { user: spec.config.user, ..ImageConfig::default() };
        let volume_ids = workload.volume_ids.clone();
        let cluster = workload.network.as_ref().map(|attachment| ClusterGuest::new(attachment, &spec.namespace));
        Self {
            deployment: workload.deployment,
            generation: workload.generation,
            spec,
            boot,
            cpus,
            memory,
            volume_ids,
            cluster,
            image_volumes,
            hostname: workload.hostname.clone(),
        }
    }
}

/// The VMM of an instance. Without a [`StartRecord`], it has executed nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VmmRecord {
    /// Boot id of the host.
    pub(crate) boot: String,
    pub(crate) process: ProcessId,
    pub(crate) at: Timestamp,
    pub(crate) afterwards: ExitBehaviour,
    pub(crate) wiring: GuestDevices,
    /// False for a guest that an earlier release has booted.
    #[serde(default)]
    pub(crate) accepts_time: bool,
}

/// Devices of the guest, and the data that the guest needs for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GuestDevices {
    pub(crate) network: Option<Network>,
    pub(crate) mounts: Vec<Mount>,
    /// Name of the tap on the host, and address of the guest.
    pub(crate) tap: Option<String>,
    pub(crate) address: Option<String>,
}

/// Written just before the only execution. Only the creator of this file may start the workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StartRecord {
    /// Boot id of the host.
    pub(crate) boot: String,
    /// Boot id of the guest that may receive the workload. None for a disk image.
    pub(crate) guest: Option<String>,
    pub(crate) at: Timestamp,
}

/// The workload is running, or a disk image was booted. It is volatile, because after a power cut the [`StartRecord`] alone
/// gives the same outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StartedRecord {
    pub(crate) at: Timestamp,
    /// Address of the guest, if it has a network.
    pub(crate) address: Option<String>,
}

/// ring is about to kill the VM.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KillRecord {
    pub(crate) at: Timestamp,
}

/// The workload has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExitRecord {
    pub(crate) outcome: ExitOutcome,
    pub(crate) started_at: Option<Timestamp>,
    pub(crate) finished_at: Timestamp,
    /// Observed cause without an exit status, for users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) detail: Option<String>,
}
