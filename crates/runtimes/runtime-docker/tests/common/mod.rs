//! Docker and Podman daemons for the tests. `RING_TEST_DOCKER_HOST` selects an existing Docker daemon.
#![allow(
    dead_code,
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "this file contains only test code, which clippy recognizes only in test functions; not every test uses all helpers"
)]

pub(crate) mod silent;

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use ring_guard::Need;
use ring_runtime::conformance::{launch as launch_instance, outcome, texts};
use ring_runtime::{AnonymousVolumes, LogRequest, Runtime as _, Workload};
use ring_runtime_docker::{DockerConfig, DockerRuntime, Engine};
use ring_types::{Generation, InstanceId, Kind, Name, PullPolicy, RuntimeKind, Specification};

/// Image of the tests. It contains only busybox.
pub(crate) const IMAGE: &str = "ring-test/busybox:1";

const APPLETS: [&str; 14] =
    ["sh", "sleep", "echo", "env", "true", "false", "cat", "id", "seq", "tail", "kill", "ls", "stty", "grep"];

/// A daemon. Dropping it stops the daemon if the test started it.
pub(crate) struct Daemon {
    pub(crate) host: String,
    engine: Engine,
    own: Option<Own>,
}

struct Own {
    child: Child,
    dir: tempfile::TempDir,
}

impl Daemon {
    /// Connects to a daemon or starts one. Prints the reason and returns None when that is not possible.
    pub(crate) fn get() -> Option<Self> {
        let daemon = match std::env::var("RING_TEST_DOCKER_HOST") {
            Ok(host) => Self { host, engine: Engine::Docker, own: None },
            Err(_) => Self::start()?,
        };
        daemon.import();
        Some(daemon)
    }

    fn start() -> Option<Self> {
        if !ring_guard::has(ring_guard::DOCKER) {
            return None;
        }
        let dir = tempfile::Builder::new().prefix("ring-docker").tempdir().unwrap();
        let host = format!("unix://{}", dir.path().join("docker.sock").display());
        let child = launch(dir.path(), &host);
        let daemon = Self { host, engine: Engine::Docker, own: Some(Own { child, dir }) };
        daemon.wait();
        Some(daemon)
    }

    /// Starts a separate Podman service. Prints the reason and returns None when that is not possible.
    pub(crate) fn podman() -> Option<Self> {
        if !ring_guard::has(ring_guard::DOCKER) || !ring_guard::has(&[Need::Program("podman")]) {
            return None;
        }
        let dir = tempfile::Builder::new().prefix("ring-podman").tempdir().unwrap();
        let host = format!("unix://{}", dir.path().join("podman.sock").display());
        let child = launch_podman(dir.path(), &host);
        let daemon = Self { host, engine: Engine::Podman, own: Some(Own { child, dir }) };
        daemon.wait();
        daemon.import();
        Some(daemon)
    }

    /// Stops the daemon with a signal and starts it again with the same data.
    pub(crate) fn restart(&mut self, signal: rustix::process::Signal) -> bool {
        let Some(own) = &mut self.own else { return false };
        let pid: i32 = std::fs::read_to_string(own.dir.path().join("pid")).unwrap().trim().parse().unwrap();
        rustix::process::kill_process(rustix::process::Pid::from_raw(pid).unwrap(), signal).unwrap();
        own.child.wait().unwrap();
        let _ = std::fs::remove_file(own.dir.path().join("pid"));
        own.child = launch(own.dir.path(), &self.host);
        self.wait();
        true
    }

    /// Sends a signal to a daemon that the test started. Returns false for other daemons.
    pub(crate) fn signal(&self, signal: rustix::process::Signal) -> bool {
        let Some(own) = &self.own else { return false };
        let pid: i32 = std::fs::read_to_string(own.dir.path().join("pid")).unwrap().trim().parse().unwrap();
        rustix::process::kill_process(rustix::process::Pid::from_raw(pid).unwrap(), signal).unwrap();
        if signal == rustix::process::Signal::STOP {
            // Some threads may answer a request until all of them have stopped.
            while !all_threads_stopped(pid) {
                std::thread::yield_now();
            }
        }
        true
    }

    pub(crate) fn docker(&self, arguments: &[&str]) -> String {
        let output = Command::new("docker").arg("-H").arg(&self.host).args(arguments).output().unwrap();
        assert!(output.status.success(), "docker {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    /// Process id of a daemon that the test started.
    pub(crate) fn pid(&self) -> Option<String> {
        let own = self.own.as_ref()?;
        Some(std::fs::read_to_string(own.dir.path().join("pid")).unwrap().trim().to_owned())
    }

    /// Data directory of a daemon that the test started.
    pub(crate) fn data(&self) -> Option<PathBuf> {
        self.own.as_ref().map(|own| own.dir.path().join("data"))
    }

    /// Creates a driver with changed settings.
    pub(crate) fn runtime_with(&self, change: impl FnOnce(&mut DockerConfig)) -> DockerRuntime {
        let host = Some(self.host.clone());
        let mut config = DockerConfig { host, engine: self.engine, ..DockerConfig::default() };
        change(&mut config);
        DockerRuntime::new(config)
    }

    pub(crate) fn runtime(&self) -> DockerRuntime {
        self.runtime_with(|_| ())
    }

    fn wait(&self) {
        let begun = Instant::now();
        let answers = || Command::new("docker").args(["-H", &self.host, "version"]).output().is_ok_and(|o| o.status.success());
        while !answers() {
            assert!(begun.elapsed() < Duration::from_mins(1), "the Docker daemon did not start:\n{}", self.log());
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    fn log(&self) -> String {
        let path = self.own.as_ref().map_or_default(|own| own.dir.path().join("log"));
        std::fs::read_to_string(path).unwrap_or_default()
    }

    /// An instance on an image with `VOLUME` passes its data to the next one, and a deleted volume blocks the start.
    pub(crate) async fn check_image_volumes(&self) {
        const DECLARING: &str = "ring-test/volume:1";
        self.import_as(DECLARING, &["--change", "VOLUME /data"]);
        let runtime = self.runtime();
        let worker = |volumes: &AnonymousVolumes| {
            let mut worker = workload(&["sh", "-c", "echo line >> /data/page; cat /data/page"]);
            DECLARING.clone_into(&mut Arc::make_mut(&mut worker.spec).image);
            worker.data.slot_volumes.clone_from(volumes);
            worker
        };
        let mut volumes = AnonymousVolumes::new();
        for lines in 1..=3 {
            let worker = worker(&volumes);
            launch_instance(&runtime, &worker).await;
            outcome(&runtime, worker.instance).await;
            assert_eq!(texts(&runtime, worker.instance, LogRequest::default()).await.len(), lines);
            volumes = runtime.anonymous_volumes(worker.instance).await.unwrap();
            assert_eq!(volumes.keys().collect::<Vec<_>>(), ["/data"]);
            runtime.remove_keeping_volumes(worker.instance).await.unwrap();
        }
        self.docker(&["volume", "rm", &volumes["/data"]]);
        let refused = runtime.prepare(&worker(&volumes)).await.unwrap_err();
        assert!(refused.message.contains("prune") && refused.message.contains("--empty"), "{refused}");
    }

    fn import(&self) {
        self.import_as(IMAGE, &[]);
    }

    pub(crate) fn import_as(&self, image: &str, options: &[&str]) {
        self.import_with(image, options, |_| ());
    }

    /// `fill` adds files to the root folder of the image.
    pub(crate) fn import_with(&self, image: &str, options: &[&str], fill: impl FnOnce(&Path)) {
        let dir = tempfile::tempdir().unwrap();
        let bin = dir.path().join("bin");
        std::fs::create_dir(&bin).unwrap();
        std::fs::copy(busybox(), bin.join("busybox")).unwrap();
        for applet in APPLETS {
            std::os::unix::fs::symlink("busybox", bin.join(applet)).unwrap();
        }
        fill(dir.path());
        let names = std::fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name());
        let tar = Command::new("tar").arg("-C").arg(dir.path()).arg("-c").args(names).output().unwrap();
        assert!(tar.status.success());
        let mut import = Command::new("docker")
            .args(["-H", &self.host, "import"])
            .args(options)
            .args(["-", image])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        import.stdin.take().unwrap().write_all(&tar.stdout).unwrap();
        assert!(import.wait().unwrap().success());
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        if self.engine == Engine::Docker {
            self.signal(rustix::process::Signal::CONT);
            self.signal(rustix::process::Signal::TERM);
        } else {
            let _ = self.own.as_mut().map(|own| own.child.kill());
        }
        let _ = self.own.as_mut().map(|own| own.child.wait());
    }
}

/// Starts Docker in its own network namespace, so that its bridges and firewall rules stay there.
fn launch(dir: &Path, host: &str) -> Child {
    let log = std::fs::File::options().create(true).append(true).open(dir.join("log")).unwrap();
    let path = |name: &str| dir.join(name).display().to_string();
    let script = "ip link set lo up; exec dockerd \"$@\"";
    Command::new("unshare")
        .args(["--net", "--mount", "--", "sh", "-c", script, "dockerd"])
        .args(["--data-root", &path("data"), "--exec-root", &path("exec"), "--pidfile", &path("pid")])
        .args(["--host", host, "--storage-driver", "vfs"])
        .stdin(Stdio::null())
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .spawn()
        .unwrap()
}

/// Starts Podman with explicit limits for open files and processes. The defaults may need more rights than the test host has.
fn launch_podman(dir: &Path, host: &str) -> Child {
    let log = std::fs::File::options().create(true).append(true).open(dir.join("log")).unwrap();
    let path = |name: &str| dir.join(name).display().to_string();
    std::fs::write(dir.join("containers.conf"), "[containers]\ndefault_ulimits = [\"nofile=1024:1024\", \"nproc=1024:1024\"]\n")
        .unwrap();
    // Podman keeps addresses and its name server in `/run/containers`, so the engines of concurrent tests would share them.
    let script = "ip link set lo up; mkdir -p /run/containers && mount -t tmpfs tmpfs /run/containers && exec podman \"$@\"";
    Command::new("unshare")
        .args(["--net", "--mount", "--", "sh", "-c", script, "podman"])
        .args(["--root", &path("root"), "--runroot", &path("run"), "--storage-driver", "vfs"])
        .args(["--network-config-dir", &path("networks")])
        .args(["--cgroup-manager", "cgroupfs", "--events-backend", "file"])
        .args(["system", "service", "--time=0", host])
        .env("CONTAINERS_CONF", dir.join("containers.conf"))
        .stdin(Stdio::null())
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .spawn()
        .unwrap()
}

pub(crate) fn busybox() -> PathBuf {
    let found = ["/usr/bin/busybox", "/bin/busybox"].iter().map(PathBuf::from).find(|path| path.exists());
    found.expect("the tests need a static busybox (package busybox-static)")
}

/// Runs a workload to its end, removes it, and returns its output.
pub(crate) async fn output_of(runtime: &DockerRuntime, workload: &Workload) -> Vec<String> {
    launch_instance(runtime, workload).await;
    outcome(runtime, workload.instance).await;
    let output = texts(runtime, workload.instance, LogRequest::default()).await;
    runtime.remove(workload.instance).await.unwrap();
    output
}

/// A new instance id that no other test and no earlier run has used.
pub(crate) fn id() -> InstanceId {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos() as u64;
    format!("{now:016x}{:08x}{:08x}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed)).parse().unwrap()
}

pub(crate) fn workload(command: &[&str]) -> Workload {
    let name = |text| Name::new(text).unwrap();
    let mut spec = Specification::new(name("shop"), name("job"), Kind::Job, RuntimeKind::Docker, IMAGE);
    spec.command = command.iter().map(ToString::to_string).collect();
    spec.config.image_pull_policy = PullPolicy::IfNotPresent;
    Workload {
        instance: id(),
        deployment: "00000000-0000-0000-0000-000000000001".parse().unwrap(),
        generation: Generation(1),
        spec: Arc::new(spec),
        environment: BTreeMap::new(),
        files: Vec::new(),
        registry: None,
        image_digest: None,
        volume_ids: BTreeMap::new(),
        data: ring_runtime::ExistingData::default(),
        gpus: Vec::new(),
        network: None,
        hostname: None,
        exact_image: false,
        stored_image: None,
        image_copy: None,
    }
}

fn all_threads_stopped(pid: i32) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).unwrap();
    threads.filter_map(Result::ok).all(|thread| {
        // The state follows the name, which can contain any character before its last parenthesis.
        let stat = std::fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
        stat.rsplit_once(") ").is_none_or(|(_, rest)| rest.starts_with('T'))
    })
}
