//! Simulates hosts on one machine with network namespaces, network faults, small disks and Docker daemons.
//!
//! ```text
//!   this machine ──veth── switch (namespace with a bridge, 10.213.N.0/24)
//!       .254               ├─veth── host c1  .1
//!                          ├─veth── host c2  .2
//!                          └─veth── host a1  .3   its own dockerd
//! ```
//!
//! The routing of this machine only gets one interface with this /24. Several labs can run at the same time. Each has a slot `N`
//! with a file lock. The kernel releases the lock when a test process dies, and the next lab removes the leftovers.

mod disk;
mod docker;
mod docker_programs;
mod faults;
mod faulty_disk;
mod firewall;
mod host;
mod network;
mod podman;
mod server;
mod slot;
mod slow;
mod support;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::thread;

use anyhow::{Context, Result, anyhow};

pub use disk::SmallDisk;
pub use docker::{Docker, DockerOptions, IMAGE};
pub use docker_programs::docker_path;
pub use faulty_disk::{FaultyDisk, PowerLoss};
pub use firewall::Firewalls;
pub use host::Host;
pub use server::{SERVER_TIME, Server, ServerKind, server_image, server_image_with};
pub use slow::SlowConnection;
pub use support::{has_programs, unsupported};

use crate::http::Request;
use crate::process::Process;
use crate::report;
use slot::Slot;

/// The settings of a new lab.
#[derive(Debug, Clone)]
pub struct Builder {
    name: String,
    hosts: Vec<String>,
    docker: Vec<String>,
    options: DockerOptions,
    podman: bool,
    resolver: Option<String>,
}

impl Builder {
    /// Adds hosts without a Docker daemon.
    #[must_use]
    pub fn hosts<N: Into<String>>(mut self, names: impl IntoIterator<Item = N>) -> Self {
        self.hosts.extend(names.into_iter().map(Into::into));
        self
    }

    /// Adds hosts with a Docker daemon and the test image.
    #[must_use]
    pub fn docker_hosts<N: Into<String>>(mut self, names: impl IntoIterator<Item = N>) -> Self {
        let names: Vec<String> = names.into_iter().map(Into::into).collect();
        self.hosts.extend(names.iter().cloned());
        self.docker.extend(names);
        self
    }

    /// Sets the options of the Docker daemons.
    #[must_use]
    pub fn docker_options(mut self, options: DockerOptions) -> Self {
        self.options = options;
        self
    }

    /// Adds a Podman service to each host with a Docker daemon.
    #[must_use]
    pub fn with_podman(mut self) -> Self {
        self.podman = true;
        self
    }

    /// Selects the host with the name server for the engines and for [`Lab::resolv_conf`].
    #[must_use]
    pub fn resolver(mut self, host: &str) -> Self {
        self.resolver = Some(host.to_owned());
        self
    }

    /// Starts the lab and waits until all Docker daemons are ready.
    pub fn start(mut self) -> Result<Lab> {
        let slot = Slot::claim(&self.name)?;
        let hosts = network::build(&slot, &self.hosts).context("cannot create the network of the lab")?;
        // From here on, dropping the lab cleans up after an error.
        let mut lab = Lab { name: self.name, slot, hosts, docker: BTreeMap::new(), podman: BTreeMap::new() };
        let resolver = self.resolver.map(|host| lab.host(&host).ip());
        std::fs::write(lab.resolv_conf(), format!("nameserver {}\n", resolver.unwrap_or(Ipv4Addr::LOCALHOST)))?;
        self.options.arguments.extend(resolver.map(|address| format!("--dns={address}")));
        lab.docker = lab.start_docker(&self.docker, &self.options)?;
        if self.podman {
            for name in self.docker {
                let service = podman::start(lab.host(&name), &lab.resolv_conf())?;
                lab.podman.insert(name, service);
            }
        }
        Ok(lab)
    }

    /// Starts the lab. If this machine does not support it, prints a `SKIPPED:` line and returns `None`.
    ///
    /// # Panics
    /// If the lab does not start on a supported machine.
    pub fn start_or_skip(self) -> Option<Lab> {
        let name = self.name.clone();
        if self.podman && !has_programs(&["podman"]) {
            return None;
        }
        if let Some(reason) = unsupported(!self.docker.is_empty()) {
            ring_guard::skip(reason);
            return None;
        }
        match self.start() {
            Ok(lab) => Some(lab),
            Err(error) => panic!("the lab of {name} did not start: {error:?}"),
        }
    }
}

/// A running lab. Dropping it ends all its processes and removes everything that it created.
#[derive(Debug)]
pub struct Lab {
    name: String,
    slot: Slot,
    hosts: Vec<Host>,
    docker: BTreeMap<String, Docker>,
    podman: BTreeMap<String, Process>,
}

impl Lab {
    /// Creates the settings of a lab. The name is that of the test.
    pub fn builder(name: &str) -> Builder {
        Builder {
            name: name.to_owned(),
            hosts: Vec::new(),
            docker: Vec::new(),
            options: DockerOptions::default(),
            podman: false,
            resolver: None,
        }
    }

    /// Returns a host by its name.
    ///
    /// # Panics
    /// If there is no such host.
    pub fn host(&self, name: &str) -> &Host {
        self.hosts.iter().find(|host| host.name() == name).unwrap_or_else(|| panic!("the lab has no host '{name}'"))
    }

    /// Returns all hosts in the order of their creation.
    pub fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    /// Returns the Docker daemon of a host.
    ///
    /// # Panics
    /// If the host has no Docker daemon.
    pub fn docker(&self, host: &str) -> &Docker {
        self.docker.get(host).unwrap_or_else(|| panic!("the host '{host}' has no Docker daemon"))
    }

    /// Returns the Docker daemon of a host, if it has one.
    pub fn docker_of(&self, host: &str) -> Option<&Docker> {
        self.docker.get(host)
    }

    /// Returns the address of the Podman service of a host, if it has one.
    pub fn podman_url(&self, host: &str) -> Option<String> {
        self.podman.contains_key(host).then(|| format!("unix://{}/podman/podman.sock", self.host(host).dir().display()))
    }

    /// Runs a `podman` command that the socket does not offer. Spaces separate the arguments.
    pub fn podman(&self, host: &str, arguments: &str) -> Result<String> {
        podman::run(self.host(host), self.podman.get(host).context("the host has no Podman service")?, arguments)
    }

    /// Returns a `resolv.conf` with a name server inside the lab.
    pub fn resolv_conf(&self) -> PathBuf {
        self.dir().join("resolv.conf")
    }

    /// Returns the address of the test in the network of the lab.
    pub fn own_ip(&self) -> Ipv4Addr {
        self.slot.own_ip()
    }

    /// Returns the directory of the lab.
    pub fn dir(&self) -> &Path {
        self.slot.dir()
    }

    /// Creates a request from this machine to a port of a host: `lab.http("c1", "GET", 3030, "/healthz").send()`.
    pub fn http(&self, host: &str, method: &str, port: u16, path: &str) -> Request {
        Request::new(method, format!("http://{}:{port}{path}", self.host(host).ip()))
    }

    /// Creates a request from one host to a port of another one.
    pub fn http_between(&self, from: &str, to: &str, method: &str, port: u16, path: &str) -> Request {
        self.http(to, method, port, path).from(self.host(from).place())
    }

    fn start_docker(&self, names: &[String], options: &DockerOptions) -> Result<BTreeMap<String, Docker>> {
        thread::scope(|scope| {
            let starting: Vec<_> =
                names.iter().map(|name| scope.spawn(|| Docker::start(self.host(name), self.slot.cgroup(), options))).collect();
            let started = starting.into_iter().map(|one| one.join().map_err(|_| anyhow!("starting Docker panicked"))?);
            names.iter().cloned().zip(started).map(|(name, docker)| Ok((name, docker?))).collect()
        })
    }

    /// Copies the logs of a failed test to a directory that the cleanup keeps.
    fn keep_logs(&self) -> Result<PathBuf> {
        let place = slot::root().join("failed").join(format!("{}-{}", self.name, std::process::id()));
        std::fs::create_dir_all(&place)?;
        for host in &self.hosts {
            let to = place.join(host.name());
            std::fs::create_dir_all(&to)?;
            for entry in std::fs::read_dir(host.dir())? {
                let path = entry?.path();
                if let (Some("log"), Some(name)) = (path.extension().and_then(|e| e.to_str()), path.file_name()) {
                    std::fs::copy(&path, to.join(name))?;
                }
            }
        }
        Ok(place)
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        if thread::panicking() {
            match self.keep_logs() {
                Ok(place) => report::line(&format!("{}: logs of the hosts: {}", self.name, place.display())),
                Err(error) => report::line(&format!("{}: cannot keep the logs: {error:#}", self.name)),
            }
        }
        if let Err(error) = self.slot.clean() {
            report::line(&format!("{}: cannot remove the lab: {error:#}", self.name));
        }
    }
}
