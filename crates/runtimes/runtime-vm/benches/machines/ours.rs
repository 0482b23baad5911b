//! Starts the same machines with the runtime.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use ring_runtime::{Observed, Runtime, RuntimeError, Workload};
use ring_runtime_vm::{HostResources, RootImage, RootfsProvider, VmConfig, VmRuntime};
use ring_types::{ExitOutcome, Generation, InstanceId, Kind, Memory, Name, RuntimeKind, Span, Specification};
use uuid::Uuid;

use crate::{CMDLINE, MEMORY};

/// A runtime that uses one root file system for all images.
pub(crate) struct RingRuntime {
    runtime: VmRuntime,
    config: VmConfig,
    _dir: tempfile::TempDir,
}

struct OneRoot(PathBuf);

#[async_trait]
impl RootfsProvider for OneRoot {
    async fn ensure(&self, _: &Workload) -> Result<RootImage, RuntimeError> {
        Ok(RootImage { disk: self.0.clone(), digest: "sha256:0000".to_owned(), ..RootImage::default() })
    }
}

impl RingRuntime {
    pub(crate) async fn open(program: &Path, kernel: &Path, disk: &Path) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let config = VmConfig {
            binary: program.to_owned(),
            kernel: Some(kernel.to_owned()),
            cmdline: CMDLINE.to_owned(),
            host: HostResources { cpus: 64, memory: Memory(1 << 50) },
            network: None,
            socket_dir: dir.path().join("s"),
            ..VmConfig::new(dir.path().join("data"))
        };
        let roots = Arc::new(OneRoot(disk.to_owned()));
        let runtime = VmRuntime::with_roots(config.clone(), roots).await.unwrap();
        Self { runtime, config, _dir: dir }
    }

    /// Returns the file with the init, which the first start writes.
    pub(crate) async fn initramfs(&self) -> PathBuf {
        self.stop(&self.start().await.1).await;
        std::fs::read_dir(self.config.data_dir.join("boot")).unwrap().next().unwrap().unwrap().path()
    }

    /// Starts a prepared machine. Returns the time until the runtime has recorded the start.
    pub(crate) async fn start(&self) -> (Duration, Workload) {
        let job = workload();
        self.runtime.prepare(&job).await.unwrap();
        let begun = Instant::now();
        self.runtime.start(job.instance).await.unwrap();
        let taken = begun.elapsed();
        assert!(matches!(self.runtime.inspect(job.instance).await.unwrap(), Observed::Running { .. }));
        (taken, job)
    }

    /// Stops a machine. Returns the time until its VMM and sockets are removed and its exit is recorded.
    pub(crate) async fn stop(&self, job: &Workload) -> Duration {
        let begun = Instant::now();
        self.runtime.stop(job.instance, Span::seconds(60)).await.unwrap();
        let sockets = self.config.socket_dir.join(job.instance.to_string());
        while sockets.exists() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let taken = begun.elapsed();
        let Observed::Exited { outcome, .. } = self.runtime.inspect(job.instance).await.unwrap() else {
            panic!("the instance is still running")
        };
        assert_eq!(outcome, ExitOutcome::Code(0));
        self.runtime.remove(job.instance).await.unwrap();
        taken
    }

    /// Returns the process id of the VMM.
    pub(crate) fn pid(&self, job: &Workload) -> u32 {
        let path = self.config.data_dir.join("instances").join(job.instance.to_string()).join("vmm");
        let record: serde_json::Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
        u32::try_from(record["process"]["pid"].as_u64().unwrap()).unwrap()
    }
}

fn workload() -> Workload {
    let name = |text| Name::new(text).unwrap();
    let mut spec = Specification::new(name("ns"), name("job"), Kind::Job, RuntimeKind::CloudHypervisor, "test:1");
    spec.command = vec!["app".to_owned()];
    spec.resources.limits.memory = Some(Memory(MEMORY));
    Workload {
        instance: InstanceId(Uuid::new_v4()),
        deployment: "00000000-0000-0000-0000-000000000001".parse().unwrap(),
        generation: Generation(1),
        spec: Arc::new(spec),
        environment: BTreeMap::new(),
        files: Vec::new(),
        registry: None,
        image_digest: None,
        network: None,
        volume_ids: BTreeMap::new(),
        data: ring_runtime::ExistingData::default(),
        gpus: Vec::new(),
        hostname: None,
        exact_image: false,
        stored_image: None,
        image_copy: None,
    }
}
