//! Runs one `ring` process of a tested cluster: a control node or an agent.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use crate::cli::RingCli;
use crate::flags::{self, Addresses, Role};
use crate::http::Request;
use crate::place::Place;
use crate::process::{Memory, Process};
use crate::wait;

/// The time limit from the start of a node until it is ready.
const START_DEADLINE: Duration = Duration::from_secs(30);
const STOP_DEADLINE: Duration = Duration::from_secs(20);

/// The settings of a node.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// The name of the node.
    pub name: String,
    /// The network of the process.
    pub place: Place,
    /// The address of the node.
    pub ip: IpAddr,
    /// The ports of the API and for other nodes. Agents open no ports.
    pub ports: Option<(u16, u16)>,
    /// The directory of the log and the configuration.
    pub dir: PathBuf,
    /// The data directory. Tests of full disks use a small one.
    pub data_dir: PathBuf,
    /// The address of the Docker daemon.
    pub docker: Option<String>,
    /// Additional environment variables.
    pub variables: Vec<(String, String)>,
    /// Additional lines of the configuration file.
    pub config: String,
    /// Whether the REST API uses TLS.
    pub tls: bool,
    /// The first binary, if it is not the tested one.
    pub binary: Option<PathBuf>,
}

/// A node. Its process may be stopped.
#[derive(Debug)]
pub struct RingNode {
    site: NodeConfig,
    role: Role,
    cli: RingCli,
    running: Mutex<Option<Running>>,
    /// The new port for other nodes.
    moved_to: Mutex<Option<u16>>,
    /// The current binary, if it is not the tested one.
    binary: Mutex<Option<PathBuf>>,
}

/// The current process of a node.
#[derive(Debug)]
struct Running {
    process: Process,
    /// The process also enrols the node.
    enrolling: bool,
}

impl RingNode {
    /// Creates the directories, without starting the node.
    pub fn new(site: NodeConfig, role: Role, admin_password: &str) -> Result<Self> {
        ensure!(role == Role::Agent || site.ports.is_some(), "the control node {} needs ports", site.name);
        let config = site.dir.join("config");
        fs::create_dir_all(&config)?;
        fs::create_dir_all(&site.data_dir)?;
        fs::write(config.join("config.toml"), flags::config_toml(site.docker.as_deref(), &site.config))?;
        let mut cli = RingCli::new()?
            .at(&site.place)
            .env("RING_DATA_DIR", site.data_dir.display().to_string())
            .env("RING_CONFIG_DIR", config.display().to_string())
            .env("RING_ADMIN_PASSWORD", admin_password);
        for (name, value) in &site.variables {
            cli = cli.env(name, value);
        }
        let binary = Mutex::new(site.binary.clone());
        Ok(Self { site, role, cli, running: Mutex::new(None), moved_to: Mutex::new(None), binary })
    }

    /// Returns the name of the node.
    pub fn name(&self) -> &str {
        &self.site.name
    }

    /// Returns the data directory.
    pub fn data_dir(&self) -> &Path {
        &self.site.data_dir
    }

    /// Returns `ring` with the environment and the network of this node.
    pub fn cli(&self) -> &RingCli {
        &self.cli
    }

    /// Returns the address of the REST API.
    ///
    /// # Panics
    /// If the node is an agent, which has no API.
    pub fn api(&self) -> SocketAddr {
        self.addresses().unwrap_or_else(|| panic!("the agent {} has no API", self.name())).api
    }

    /// Returns the address for other nodes.
    ///
    /// # Panics
    /// If the node is an agent, which opens no port.
    pub fn cluster_address(&self) -> SocketAddr {
        self.addresses().unwrap_or_else(|| panic!("the agent {} opens no port", self.name())).cluster
    }

    /// Creates a request from the test to the API of this node.
    pub fn http(&self, method: &str, path: &str) -> Request {
        let request = Request::new(method, format!("{}{path}", self.url()));
        if self.site.tls { request.authority(&flags::ca_file(self.data_dir())) } else { request }
    }

    /// Returns the URL of the API.
    ///
    /// # Panics
    /// If the node is an agent, which has no API.
    pub fn url(&self) -> String {
        format!("{}://{}", if self.site.tls { "https" } else { "http" }, self.api())
    }

    /// Returns the CA fingerprint in the startup output of this node. None without TLS.
    pub fn pin(&self) -> Result<Option<String>> {
        if !self.site.tls {
            return Ok(None);
        }
        self.wait_log("--ca-fingerprint ", START_DEADLINE)?;
        let log = self.with(Process::log)?;
        flags::pin_in(&log).map(|pin| Some(pin.to_owned())).with_context(|| format!("no fingerprint in {log}"))
    }

    /// Creates a cluster on this node and starts it.
    pub fn init(&self) -> Result<()> {
        let addresses = self.addresses().context("only a control node can create a cluster")?;
        self.enrol(flags::init(self.name(), addresses))
    }

    /// Joins a cluster and starts the node.
    pub fn join(&self, members: &[SocketAddr], token: &str) -> Result<()> {
        self.enrol(flags::join(self.name(), self.role, members, token, self.addresses()))
    }

    /// Joins a cluster as the node with the same name, and starts it. See [`crate::Cluster::replacement_token`].
    pub fn join_as_former_node(&self, members: &[SocketAddr], token: &str) -> Result<()> {
        self.enrol(flags::replace(self.name(), self.role, members, token, self.addresses()))
    }

    /// Changes the port for other nodes from the next start.
    pub fn move_to(&self, cluster_port: u16) {
        *self.moved_to.lock().unwrap_or_else(PoisonError::into_inner) = Some(cluster_port);
    }

    /// Changes the binary from the next start. None selects the tested one.
    pub fn use_binary(&self, binary: Option<&Path>) {
        *self.binary.lock().unwrap_or_else(PoisonError::into_inner) = binary.map(Path::to_owned);
    }

    /// Starts an enrolled node and does not wait until it is ready.
    pub fn start(&self) -> Result<()> {
        self.start_knowing(&[])
    }

    /// Starts the node with the current addresses of the control nodes. See [`Self::start`].
    pub fn start_knowing(&self, control_nodes: &[SocketAddr]) -> Result<()> {
        let mut slot = self.slot();
        if let Some(running) = slot.as_ref()
            && running.process.exited()?.is_none()
        {
            bail!("{} is already running", self.name());
        }
        let process = self.spawn(flags::start(self.role, self.addresses(), control_nodes))?;
        *slot = Some(Running { process, enrolling: false });
        Ok(())
    }

    /// Starts the node if the command that enrolled it has succeeded. Fails if the process has failed.
    pub fn start_if_enrolled(&self) -> Result<()> {
        let (ended, enrolling) = match self.slot().as_ref() {
            Some(running) => (running.process.exited()?, running.enrolling),
            None => bail!("{} is not running", self.name()),
        };
        match ended {
            None => Ok(()),
            Some(status) if enrolling && status.success() => self.start(),
            Some(status) => bail!("{} failed with {status}\n{}", self.name(), self.tail()),
        }
    }

    /// Waits until a control node is ready. Agents are ready when the control nodes report it.
    pub fn wait_ready(&self) -> Result<()> {
        let what = format!("{} to be ready", self.name());
        let ready = wait::eventually(START_DEADLINE, &what, || {
            if let Err(error) = self.start_if_enrolled() {
                return Ok(Some(Err(error)));
            }
            let answer = self.http("GET", flags::READY).timeout(Duration::from_secs(2)).send()?;
            Ok((answer.status == 200).then_some(Ok(())))
        });
        ready.and_then(|ready| ready).with_context(|| self.tail())
    }

    /// Sends SIGKILL and waits for the end.
    pub fn kill9(&self) -> Result<()> {
        self.take()?.kill9()
    }

    /// Sends SIGTERM and waits for the end.
    pub fn stop(&self) -> Result<()> {
        self.take()?.stop(STOP_DEADLINE).map(drop)
    }

    /// Kills and starts the node, and does not wait until it is ready.
    pub fn restart(&self) -> Result<()> {
        self.kill9()?;
        self.start()
    }

    /// Sends SIGTERM and does not wait for the end.
    pub fn terminate(&self) -> Result<()> {
        self.with(Process::terminate)
    }

    /// Sends SIGSTOP.
    pub fn pause(&self) -> Result<()> {
        self.with(Process::pause)
    }

    /// Sends SIGCONT.
    pub fn resume(&self) -> Result<()> {
        self.with(Process::resume)
    }

    /// Returns the memory of the process. Fails if it is not running.
    pub fn memory(&self) -> Result<Memory> {
        Memory::of(self.pid().with_context(|| format!("{} is not running", self.name()))?)
    }

    /// Returns the process id while the node runs.
    pub fn pid(&self) -> Option<i32> {
        self.slot().as_ref().map(|running| running.process.pid())
    }

    /// Returns the exit status if the process has ended.
    pub fn exited(&self) -> Result<Option<ExitStatus>> {
        self.with(Process::exited)
    }

    /// Waits until the process ends.
    pub fn wait_exit(&self, deadline: Duration) -> Result<ExitStatus> {
        self.with(|process| process.wait_exit(deadline))
    }

    /// Waits until the log of the current process contains `text`.
    pub fn wait_log(&self, text: &str, deadline: Duration) -> Result<()> {
        self.with(|process| process.wait_log(text, deadline))
    }

    /// Returns the log of the current process.
    pub fn log(&self) -> Result<String> {
        self.with(Process::log)
    }

    /// Returns the end of the log of the current process.
    pub fn tail(&self) -> String {
        self.with(|process| Ok(process.tail())).unwrap_or_default()
    }

    /// Runs a command that enrols the node. The command then ends or continues as the node.
    fn enrol(&self, line: Vec<String>) -> Result<()> {
        let process = self.spawn(line)?;
        *self.slot() = Some(Running { process, enrolling: true });
        Ok(())
    }

    fn spawn(&self, line: Vec<String>) -> Result<Process> {
        let other = self.binary.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let cli = other.map_or_else(|| self.cli.clone(), |binary| self.cli.clone().binary(&binary));
        cli.spawn(self.name(), &self.site.dir.join(format!("{}.log", self.name())), line)
    }

    fn addresses(&self) -> Option<Addresses> {
        let (api, cluster) = self.site.ports?;
        let cluster = self.moved_to.lock().unwrap_or_else(PoisonError::into_inner).unwrap_or(cluster);
        let at = |port| SocketAddr::new(self.site.ip, port);
        Some(Addresses { api: at(api), cluster: at(cluster) })
    }

    /// Calls `action` with the current process.
    fn with<T>(&self, action: impl FnOnce(&Process) -> Result<T>) -> Result<T> {
        match self.slot().as_ref() {
            Some(running) => action(&running.process),
            None => bail!("{} is not running", self.name()),
        }
    }

    /// Removes the current process, so that the caller can end it.
    fn take(&self) -> Result<Process> {
        let running = self.slot().take();
        running.map(|running| running.process).with_context(|| format!("{} is not running", self.name()))
    }

    fn slot(&self) -> MutexGuard<'_, Option<Running>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
