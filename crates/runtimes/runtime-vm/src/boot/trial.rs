//! Boots one guest in a temporary directory, for `ring doctor`.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use futures::StreamExt;
use ring_runtime::{Observed, Runtime, RuntimeError, Workload};
use ring_types::{DeploymentId, ExitOutcome, Generation, InstanceId, Kind, Name, RuntimeKind, Span, Specification};
use tokio::time::timeout;
use uuid::Uuid;

use super::kernel::Kernel;
use crate::VmRuntime;
use crate::config::{Timeouts, VmConfig};
use crate::image::disk::create_ext4;
use crate::image::rootfs::{RootImage, RootfsProvider};
use crate::storage::image_volumes::anonymous_mount;
use crate::storage::shares::{self, SharesConfig};

/// A guest that has not started by then hangs.
const TIME_LIMIT: Duration = Duration::from_mins(1);

struct EmptyRoot(RootImage);

#[async_trait]
impl RootfsProvider for EmptyRoot {
    async fn ensure(&self, _: &Workload) -> Result<RootImage, RuntimeError> {
        Ok(self.0.clone())
    }
}

/// Runs a program in a guest without a network, and with a volume if the host can share one. Returns the time until the start of
/// the program, or the cause of the failure. It does not touch the files of the agent.
pub async fn trial_boot(config: &VmConfig) -> Result<Duration, String> {
    let dir = tempfile::Builder::new().prefix("ring-vm").tempdir_in("/tmp").map_err(|error| format!("/tmp: {error}"))?;
    let (empty, disk) = (dir.path().join("empty"), dir.path().join("root.ext4"));
    fs::create_dir(&empty).map_err(|error| error.to_string())?;
    create_ext4(empty, &disk).await.map_err(|error| error.to_string())?;
    let config = isolated(config, dir.path())?;
    let workload = workload(shares::check_host(&config.shares).await.is_ok());
    let root = EmptyRoot(RootImage { disk, volumes: Some(Vec::new()), ..RootImage::default() });
    let runtime = VmRuntime::with_roots(config, Arc::new(root)).await.map_err(|error| error.message)?;
    let result = run(&runtime, &workload).await;
    let _ = runtime.stop(workload.instance, Span::ZERO).await;
    let _ = runtime.remove(workload.instance).await;
    result.map_err(|error| error.message.replace(&format!("instance {}: ", workload.instance), ""))
}

fn isolated(config: &VmConfig, dir: &Path) -> Result<VmConfig, String> {
    let found = Kernel::find(config)?;
    let kernel = if config.kernel.is_some() { found } else { found.copy_to(dir).map_err(|error| error.to_string())? };
    Ok(VmConfig {
        kernel: Some(kernel.image),
        modules: kernel.modules,
        data_dir: dir.join("data"),
        socket_dir: dir.join("sockets"),
        shares: SharesConfig { volumes: dir.join("volumes"), ..config.shares.clone() },
        network: None,
        timeouts: Timeouts { guest: TIME_LIMIT, ..config.timeouts },
        ..config.clone()
    })
}

async fn run(runtime: &VmRuntime, workload: &Workload) -> Result<Duration, RuntimeError> {
    runtime.prepare(workload).await?;
    let (mut hints, begun) = (runtime.hints(), Instant::now());
    runtime.start(workload.instance).await?;
    let taken = begun.elapsed();
    loop {
        match runtime.inspect(workload.instance).await? {
            Observed::Exited { outcome: ExitOutcome::Code(0), .. } => return Ok(taken),
            Observed::Exited { outcome: ExitOutcome::NotStarted { message, .. }, .. } => {
                return Err(RuntimeError::other(message));
            }
            Observed::Exited { outcome, .. } => {
                return Err(RuntimeError::other(format!("the program of the guest ended: {outcome:?}")));
            }
            _ => {}
        }
        timeout(TIME_LIMIT, hints.next()).await.map_err(|_| RuntimeError::other("the program of the guest hangs"))?;
    }
}

fn workload(has_volume: bool) -> Workload {
    let mut spec = Specification::new(Name::least(), Name::least(), Kind::Job, RuntimeKind::CloudHypervisor, "trial");
    // The root is empty, so the init is the only program.
    spec.command = vec!["/proc/1/exe".to_owned(), ring_guest::TRIAL_ARGUMENT.to_owned()];
    spec.resources.limits.memory = Some(ring_types::Memory::MIN_GUEST);
    spec.volumes.extend(has_volume.then(|| anonymous_mount("/volume")));
    Workload {
        instance: InstanceId(Uuid::new_v4()),
        deployment: DeploymentId(Uuid::nil()),
        generation: Generation(1),
        spec: Arc::new(spec),
        environment: Default::default(),
        files: Vec::new(),
        registry: None,
        image_digest: None,
        network: None,
        volume_ids: Default::default(),
        data: ring_runtime::ExistingData::default(),
        gpus: Vec::new(),
        hostname: None,
        exact_image: false,
        stored_image: None,
        image_copy: None,
    }
}
