//! Runs a Docker daemon in the network of a host, with its own directories.

use std::fs;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail};

use super::docker_programs::{self, docker_path};
use super::host::Host;
use crate::command::{Outcome, command, describe, run, run_within};
use crate::process::Process;
use crate::wait;

/// The test image of every daemon: busybox with all applets. `scripts/test-image` creates it.
pub const IMAGE: &str = "ring-test/busybox:1";

/// The daemon gives containers ten seconds to stop, so it may need longer.
const STOP_DEADLINE: Duration = Duration::from_secs(30);
const START_DEADLINE: Duration = Duration::from_secs(30);

/// The settings of a daemon.
#[derive(Debug, Clone, Default)]
pub struct DockerOptions {
    /// Containers keep running while the daemon is stopped. Off by default, as in Docker.
    pub live_restore: bool,
    /// A current Docker keeps images in its classic store, as after an upgrade from an old one.
    pub classic_store: bool,
    /// Additional arguments for `dockerd`.
    pub arguments: Vec<String>,
}

/// A Docker daemon on a host of the lab.
#[derive(Debug)]
pub struct Docker {
    host: Host,
    dir: PathBuf,
    cgroup: String,
    options: DockerOptions,
    process: Mutex<Option<Process>>,
}

impl Docker {
    /// Starts a daemon and loads the test image.
    pub(super) fn start(host: &Host, cgroup: &str, options: &DockerOptions) -> Result<Self> {
        let dir = host.dir().join("docker");
        fs::create_dir_all(&dir)?;
        // An empty file replaces /etc/docker/daemon.json of this machine.
        fs::write(dir.join("daemon.json"), "{}")?;
        if let Some(programs) = docker_programs::current() {
            fs::create_dir_all(dir.join("client"))?;
            fs::write(dir.join("client/config.json"), serde_json::json!({ "cliPluginsExtraDirs": [programs] }).to_string())?;
        }
        let docker =
            Self { host: host.clone(), dir, cgroup: cgroup.to_owned(), options: options.clone(), process: Mutex::new(None) };
        docker.up()?;
        docker.load_image("1")?;
        Ok(docker)
    }

    /// Returns the path of the socket.
    pub fn socket(&self) -> PathBuf {
        self.dir.join("docker.sock")
    }

    /// Returns the address for `DOCKER_HOST`.
    pub fn url(&self) -> String {
        format!("unix://{}", self.socket().display())
    }

    /// Returns the folder for `DOCKER_CONFIG`.
    pub fn client_config(&self) -> PathBuf {
        self.dir.join("client")
    }

    /// Returns true if the daemon keeps its images in containerd.
    pub fn has_containerd_store(&self) -> bool {
        docker_programs::current().is_some() && !self.options.classic_store
    }

    /// Returns a `docker` command for this daemon.
    pub fn command<I: IntoIterator<Item: AsRef<std::ffi::OsStr>>>(&self, arguments: I) -> Command {
        let mut docker = command("docker", arguments);
        self.environment(&mut docker);
        docker
    }

    /// Runs `docker ARGUMENTS…` with this daemon.
    pub fn run<I: IntoIterator<Item: AsRef<std::ffi::OsStr>>>(&self, arguments: I) -> Result<Outcome> {
        run(self.command(arguments))
    }

    /// Runs a `docker` command and returns its output. See [`Docker::run`].
    pub fn ok<I: IntoIterator<Item: AsRef<std::ffi::OsStr>>>(&self, arguments: I) -> Result<String> {
        self.run(arguments)?.ok()
    }

    /// Creates the test image with another tag. Each tag is a different image.
    pub fn load_image(&self, tag: &str) -> Result<()> {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../scripts/test-image");
        let mut script = Command::new(script);
        script.arg(tag);
        self.environment(&mut script);
        run(script)?.ok().map(drop).context("cannot create the test image")
    }

    /// Copies images with their ids to another daemon.
    pub fn copy_images(&self, images: &[&str], to: &Self) -> Result<()> {
        let archive = self.dir.join("images.tar").display().to_string();
        self.ok(["save", "--output", &archive].iter().chain(images))?;
        to.ok(["load", "--input", &archive]).map(drop)
    }

    /// Starts a stopped or killed daemon and waits until it answers.
    pub fn up(&self) -> Result<()> {
        let mut process = self.process();
        if let Some(running) = process.as_ref()
            && running.exited()?.is_none()
        {
            bail!("the Docker daemon of {} is already running", self.host.name());
        }
        // A killed daemon leaves two files with process ids. Zombies or new processes can have these ids, and dockerd would then
        // not start.
        for left in ["docker.pid", "exec/containerd/containerd.pid"] {
            let _ = fs::remove_file(self.dir.join(left));
        }
        let daemon = self.host.spawn("docker", self.daemon())?;
        wait::eventually(START_DEADLINE, "the Docker daemon to answer", || match daemon.exited()? {
            Some(status) => Ok(Some(Err(anyhow::anyhow!("dockerd ended with {status}")))),
            None => Ok(answers(&self.socket()).then_some(Ok(()))),
        })
        .and_then(|answered| answered)
        .with_context(|| daemon.tail())?;
        *process = Some(daemon);
        Ok(())
    }

    /// Sends SIGTERM and waits for the end. Without live restore, this stops the containers.
    pub fn stop(&self) -> Result<()> {
        match self.process().take() {
            Some(daemon) => daemon.stop(STOP_DEADLINE).map(drop),
            None => Ok(()),
        }
    }

    /// Sends SIGKILL. This also ends containerd, but the containers keep running.
    pub fn kill9(&self) -> Result<()> {
        match self.process().take() {
            Some(daemon) => daemon.kill9(),
            None => Ok(()),
        }
    }

    /// Stops and starts the daemon.
    pub fn restart(&self) -> Result<()> {
        self.stop()?;
        self.up()
    }

    /// Returns the process id. None while the daemon is stopped.
    pub fn pid(&self) -> Option<i32> {
        self.process().as_ref().map(Process::pid)
    }

    /// Returns the exit codes of all containers with `label` (`name=value`). They must have ended.
    pub fn exit_codes(&self, label: &str) -> Result<Vec<i64>> {
        let all = self.ok(["ps", "--all", "--quiet", "--no-trunc", "--filter", &format!("label={label}")])?;
        let code = |id: &str| Ok(self.ok(["inspect", "--format", "{{.State.ExitCode}}", id])?.parse()?);
        all.lines().map(code).collect()
    }

    /// Deletes all stopped containers, and all unused networks and volumes.
    pub fn prune(&self) -> Result<()> {
        self.ok(["system", "prune", "--force", "--volumes"])?;
        // Since Docker 23, named volumes need this flag. Older versions reject it.
        self.run(["volume", "prune", "--force", "--all"]).map(drop)
    }

    /// Sends SIGSTOP. The daemon accepts connections but does not answer.
    pub fn pause(&self) -> Result<()> {
        self.process().as_ref().context("the Docker daemon is not running")?.pause()
    }

    /// Sends SIGCONT.
    pub fn resume(&self) -> Result<()> {
        self.process().as_ref().context("the Docker daemon is not running")?.resume()
    }

    /// Waits until a container has ended and returns its exit code.
    pub fn wait_container(&self, container: &str, deadline: Duration) -> Result<i32> {
        let wait = self.command(["wait", container]);
        let line = describe(&wait);
        let printed = run_within(wait, deadline)?.ok()?;
        printed.parse().with_context(|| format!("`{line}` printed '{printed}'"))
    }

    /// Returns the number of starts of containers with `label` (`name=value`), based on the events of this daemon. It keeps only
    /// its last 256 events since its own start.
    pub fn starts(&self, label: &str) -> Result<usize> {
        let label = format!("label={label}");
        let now = format!("{}", SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_secs() + 1);
        let filters = ["--filter", "type=container", "--filter", "event=start", "--filter", &label];
        let span = ["events", "--since", "0", "--until", &now, "--format", "{{.ID}}"];
        Ok(self.ok(span.into_iter().chain(filters))?.lines().count())
    }

    fn daemon(&self) -> Command {
        let flag = |name: &str, file: &str| format!("--{name}={}", self.dir.join(file).display());
        let arguments = [
            flag("data-root", "data"),
            flag("exec-root", "exec"),
            flag("pidfile", "docker.pid"),
            flag("config-file", "daemon.json"),
            format!("--host={}", self.url()),
            // The cleanup finds containers by this group.
            format!("--cgroup-parent=/{}", self.cgroup),
            format!("--live-restore={}", self.options.live_restore),
        ];
        let mut dockerd = self.host.command("dockerd", arguments);
        dockerd.args(self.has_containerd_store().then_some("--feature=containerd-snapshotter=true")).env("PATH", docker_path());
        dockerd.args(&self.options.arguments).env("DBUS_SYSTEM_BUS_ADDRESS", super::firewall::bus_address(&self.host));
        dockerd
    }

    /// Sets the environment of a client, without the configuration of the user.
    fn environment(&self, client: &mut Command) {
        client.env("DOCKER_HOST", self.url()).env("DOCKER_CONFIG", self.client_config()).env("PATH", docker_path());
        client.env_remove("DOCKER_CONTEXT").env_remove("DOCKER_TLS_VERIFY");
    }

    fn process(&self) -> MutexGuard<'_, Option<Process>> {
        self.process.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns true if the daemon answers a ping.
pub(super) fn answers(socket: &Path) -> bool {
    let ping = || -> std::io::Result<String> {
        let mut stream = UnixStream::connect(socket)?;
        stream.set_read_timeout(Some(Duration::from_secs(2)))?;
        stream.write_all(b"GET /_ping HTTP/1.0\r\nHost: docker\r\n\r\n")?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok(answer)
    };
    ping().is_ok_and(|answer| answer.split(' ').nth(1) == Some("200"))
}
