//! Creates a host for the runtime, with its own directories and a simulated VMM.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::StreamExt;
use ring_guard::Need;
use ring_runtime::{LogRequest, Observed, Runtime, RuntimeError, Workload};
use ring_runtime_vm::shares::SharesConfig;
use ring_runtime_vm::{HostResources, RootImage, RootfsProvider, Timeouts, VmConfig, VmRuntime};
use ring_types::{ExitOutcome, Generation, InstanceId, Kind, Memory, Name, RuntimeKind, Specification};
use uuid::Uuid;

/// Longest wait for any event, even on an emulated processor.
pub(crate) const DEADLINE: Duration = Duration::from_mins(5);

/// Reads the output until its end.
pub(crate) const FOLLOW: LogRequest = LogRequest { tail: None, since: None, follow: true };

/// A workload that runs until it is stopped.
pub(crate) const FOREVER: &str = "trap 'exit 4' TERM; echo ready; while :; do sleep 0.05; done";

const APPLETS: [&str; 20] = [
    "sh", "sleep", "echo", "env", "true", "false", "cat", "id", "seq", "tail", "kill", "ls", "stty", "grep", "stat", "pwd",
    "mkdir", "wc", "setsid", "head",
];

/// Guest for OCI images.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Boots {
    /// The real init.
    Init,
    /// None. The test simulates the guest.
    Nobody,
}

pub(crate) struct World {
    pub(crate) dir: tempfile::TempDir,
    pub(crate) config: VmConfig,
    /// The volumes that the image declares to the next runtime.
    pub(crate) image_volumes: Option<Vec<String>>,
}

/// Uses one root file system for all images.
struct OneRoot(PathBuf, Option<Vec<String>>);

#[async_trait]
impl RootfsProvider for OneRoot {
    async fn ensure(&self, _: &Workload) -> Result<RootImage, RuntimeError> {
        let (digest, volumes) = ("sha256:0000".to_owned(), self.1.clone());
        Ok(RootImage { disk: self.0.clone(), digest, volumes, env: vec!["PATH=/bin".to_owned()], ..RootImage::default() })
    }
}

impl World {
    pub(crate) fn new(boots: Boots) -> Self {
        Self::with(boots, &[])
    }

    /// Creates a host whose simulated VMM has these faults.
    pub(crate) fn with(boots: Boots, faults: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let file = |name: &str| {
            let path = dir.path().join(name);
            fs::write(&path, name).unwrap();
            path
        };
        let config = VmConfig {
            binary: dir.path().join("vmm.sh"),
            kernel: Some(file("vmlinux")),
            kvm: file("kvm"),
            shares: SharesConfig {
                program: Some(dir.path().join("virtiofsd.sh")),
                ..SharesConfig::new(dir.path().join("volumes"))
            },
            socket_dir: dir.path().join("s"),
            host: HostResources { cpus: 64, memory: Memory(1 << 50) },
            network: None,
            log_trimmer_command: vec![env!("CARGO_BIN_EXE_ring-vm-standin").into(), "--standin-keeper".into()],
            timeouts: Timeouts { call: Duration::from_secs(5), boot: Duration::from_secs(5), guest: Duration::from_secs(20) },
            ..VmConfig::new(dir.path().join("data"))
        };
        file("root.ext4");
        let world = Self { dir, config, image_volumes: Some(Vec::new()) };
        world.install(boots, faults);
        let virtiofsd = format!("#!/bin/sh\nexec {} --standin-virtiofsd \"$@\"\n", env!("CARGO_BIN_EXE_ring-vm-standin"));
        world.program("virtiofsd.sh", &virtiofsd);
        world
    }

    fn program(&self, name: &str, script: &str) {
        // The script is renamed, because a running program cannot be overwritten.
        let (fresh, path) = (self.dir.path().join("fresh"), self.dir.path().join(name));
        fs::write(&fresh, script).unwrap();
        fs::set_permissions(&fresh, fs::Permissions::from_mode(0o755)).unwrap();
        fs::rename(fresh, path).unwrap();
    }

    /// Installs the simulated VMM. Running VMMs do not change.
    pub(crate) fn install(&self, boots: Boots, faults: &[&str]) {
        let mut script = format!("#!/bin/sh\nexec {}", env!("CARGO_BIN_EXE_ring-vm-standin"));
        if boots == Boots::Init {
            let root = self.dir.path().join("root");
            if !root.exists() {
                image(&root);
            }
            script += &[" --standin-root ", &root.display().to_string()].concat();
        }
        for fault in faults {
            script += &[" --standin-fault ", fault].concat();
        }
        script.push_str(" \"$@\"\n");
        self.program("vmm.sh", &script);
    }

    pub(crate) async fn open(&self) -> VmRuntime {
        let roots = Arc::new(OneRoot(self.dir.path().join("root.ext4"), self.image_volumes.clone()));
        VmRuntime::with_roots(self.config.clone(), roots).await.unwrap()
    }

    #[expect(clippy::unused_self, reason = "a method is more readable in the tests")]
    pub(crate) fn workload(&self, command: &[&str]) -> Workload {
        let name = |text| Name::new(text).unwrap();
        let mut spec = Specification::new(name("ns"), name("job"), Kind::Job, RuntimeKind::CloudHypervisor, "test:1");
        spec.command = command.iter().map(ToString::to_string).collect();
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

    pub(crate) fn shell(&self, script: &str) -> Workload {
        self.workload(&["sh", "-c", script])
    }

    /// Returns the path of a file of an instance.
    pub(crate) fn file(&self, instance: InstanceId, name: &str) -> PathBuf {
        self.config.data_dir.join("instances").join(instance.to_string()).join(name)
    }

    /// Returns the path of a socket of an instance.
    pub(crate) fn socket(&self, instance: InstanceId, name: &str) -> PathBuf {
        self.config.socket_dir.join(instance.to_string()).join(name)
    }

    pub(crate) fn record(&self, instance: InstanceId, name: &str) -> serde_json::Value {
        serde_json::from_slice(&fs::read(self.file(instance, name)).unwrap()).unwrap()
    }

    /// Returns the process id of the VMM.
    pub(crate) fn vmm(&self, instance: InstanceId) -> rustix::process::Pid {
        let pid = self.record(instance, "vmm")["process"]["pid"].as_i64().unwrap();
        rustix::process::Pid::from_raw(i32::try_from(pid).unwrap()).unwrap()
    }

    pub(crate) fn kill_vmm(&self, instance: InstanceId, signal: rustix::process::Signal) {
        rustix::process::kill_process(self.vmm(instance), signal).unwrap();
    }

    /// Sends a request to the VMM without waiting for its reply.
    pub(crate) fn call(&self, instance: InstanceId, call: &str) {
        let mut stream = UnixStream::connect(self.socket(instance, "api")).unwrap();
        write!(stream, "PUT /api/v1/{call} HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    }

    /// Sends a request to the VMM and returns its reply.
    pub(crate) fn ask(&self, instance: InstanceId, call: &str) -> String {
        let mut stream = UnixStream::connect(self.socket(instance, "api")).unwrap();
        write!(stream, "PUT /api/v1/{call} HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    }

    /// Returns the command lines of all processes of this host.
    pub(crate) fn processes(&self) -> Vec<String> {
        let mark = self.dir.path().display().to_string();
        let lines = fs::read_dir("/proc").unwrap().flatten().filter_map(|entry| {
            entry.file_name().to_str()?.parse::<u32>().ok()?;
            let line = fs::read(entry.path().join("cmdline")).ok()?;
            Some(String::from_utf8_lossy(&line).replace('\0', " "))
        });
        lines.filter(|line| line.contains(&mark)).collect()
    }

    /// Checks that an instance has no sockets and processes. Its directory may exist.
    pub(crate) fn assert_swept(&self, instance: InstanceId) {
        assert!(!self.socket(instance, "").exists(), "the sockets still exist");
        self.assert_no_process(&instance.to_string());
    }

    /// Retries for a short time, because processes that are killed with their parent end later.
    pub(crate) fn assert_no_process(&self, mark: &str) {
        let begun = std::time::Instant::now();
        loop {
            let left: Vec<String> = self.processes().into_iter().filter(|line| line.contains(mark)).collect();
            if left.is_empty() {
                return;
            }
            assert!(begun.elapsed() < Duration::from_secs(10), "processes still running: {left:?}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

/// Kills remaining VMMs, because a VMM outlives its agent. The path of the test directory in the arguments identifies them.
impl Drop for World {
    fn drop(&mut self) {
        let mark = self.dir.path().display().to_string();
        for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
            let pid = entry.file_name().to_str().and_then(|name| name.parse().ok()).and_then(rustix::process::Pid::from_raw);
            let line = fs::read(entry.path().join("cmdline")).unwrap_or_default();
            if let Some(pid) = pid.filter(|_| String::from_utf8_lossy(&line).contains(&mark)) {
                let _ = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
            }
        }
    }
}

/// Creates a root file system with a shell.
fn image(root: &Path) {
    let (bin, etc) = (root.join("bin"), root.join("etc"));
    fs::create_dir_all(&bin).unwrap();
    fs::create_dir_all(&etc).unwrap();
    let busybox = ["/usr/bin/busybox", "/bin/busybox"].iter().find(|path| Path::new(path).exists());
    fs::copy(busybox.expect("the tests need a static busybox; install the package busybox-static"), bin.join("busybox")).unwrap();
    for applet in APPLETS {
        symlink("busybox", bin.join(applet)).unwrap();
    }
    fs::write(etc.join("passwd"), "root:x:0:0:root:/root:/bin/sh\n").unwrap();
}

/// Whether the simulated VMM can run the real init.
pub(crate) fn can_boot() -> bool {
    ring_guard::has(&[Need::Mounts, Need::Networks, Need::StaticBusybox])
}

pub(crate) async fn launch(runtime: &VmRuntime, workload: &Workload) {
    within(runtime.prepare(workload)).await.unwrap();
    within(runtime.start(workload.instance)).await.unwrap();
}

/// Waits for the exit of an instance. Each hint triggers a check.
pub(crate) async fn outcome(runtime: &VmRuntime, instance: InstanceId) -> ExitOutcome {
    within(async {
        let mut hints = runtime.hints();
        while hints.next().await.is_some() {
            if let Observed::Exited { outcome, .. } = runtime.inspect(instance).await.unwrap() {
                return outcome;
            }
        }
        unreachable!("the stream of hints must not end")
    })
    .await
}

/// Waits until a condition is true. Each hint triggers a check.
pub(crate) async fn until(runtime: &VmRuntime, instance: InstanceId, wanted: impl Fn(&Observed) -> bool) {
    within(async {
        let mut hints = runtime.hints();
        while hints.next().await.is_some() {
            if wanted(&runtime.inspect(instance).await.unwrap()) {
                return;
            }
        }
    })
    .await;
}

/// Waits until the resources of an instance are removed. This happens after its exit.
pub(crate) async fn swept(world: &World, runtime: &VmRuntime, instance: InstanceId) {
    within(async {
        let mut hints = runtime.hints();
        while world.socket(instance, "").exists() {
            hints.next().await;
        }
    })
    .await;
    world.assert_swept(instance);
}

pub(crate) async fn texts(runtime: &VmRuntime, instance: InstanceId, request: LogRequest) -> Vec<String> {
    let lines = runtime.logs(instance, request).await.unwrap().map(Result::unwrap);
    let lines: Vec<_> = within(lines.collect()).await;
    lines.into_iter().map(|line| String::from_utf8_lossy(&line.line).into_owned()).collect()
}

pub(crate) async fn printed(runtime: &VmRuntime, instance: InstanceId, wanted: &str) {
    ring_runtime::conformance::printed(runtime, instance, wanted).await;
}

pub(crate) async fn within<T>(waiting: impl Future<Output = T>) -> T {
    tokio::time::timeout(DEADLINE, waiting).await.expect("timeout in a test")
}
