//! Runs the same web service in ring and in Docker Swarm. Each system has one host with its own engine.
//!
//! The routing mesh of Swarm needs IPVS, which some kernels do not have. So HAProxy forwards the requests to the tasks that the
//! name server of Swarm lists. Like the ingress, it keeps its connections, and repeats a request after a failed connection.

pub mod canary;
pub mod compose;
pub mod server;
mod swarm;
pub mod update;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use ring_testkit::lab::has_programs;
use ring_testkit::network::NetworkLab;
use ring_testkit::traffic::Target;
use ring_testkit::{Docker, Lab, wait};
use serde_json::{Value, json};

use swarm::Swarm;

const RING_HOST: &str = "a1";
const SWARM_HOST: &str = "s1";
const DEADLINE: Duration = Duration::from_mins(3);
/// Swarm can only run a command as a check.
const CHECK: &str = "test -e /tmp/ready";
/// A shorter interval would measure the checks: 25 commands per second occupy two cores.
const CHECK_INTERVAL: &str = "3s";
/// The agent sends its first probe after one second, so its second one is at the time of the first command.
const HTTP_CHECK_INTERVAL: &str = "2s";
/// The instance is ready before the first interval has passed.
const READY_AFTER_MS: &str = "1500";

/// The size of a measurement.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    pub replicas: usize,
    pub parallelism: usize,
    /// Requests per second.
    pub rate: u32,
    pub rounds: usize,
    /// ring checks with a request instead of the command of Swarm.
    pub has_http_check: bool,
}

/// A version of the service.
#[derive(Debug, Clone, Copy)]
struct Version {
    name: &'static str,
    /// The share of requests with status 500.
    failing_percent: u32,
}

const OLD: Version = Version { name: "old", failing_percent: 0 };
const NEW: Version = Version { name: "new", failing_percent: 0 };
const BAD: Version = Version { name: "bad", failing_percent: 20 };

/// The operations of a comparison, on the service `web`.
trait System {
    fn name(&self) -> &'static str;
    fn docker(&self) -> &Docker;
    fn target(&self) -> Target;
    /// Creates the service with the version [`OLD`], and waits until all replicas are ready.
    fn create(&self, options: &Options) -> Result<()>;
    /// Starts an update and does not wait for its end.
    fn update(&self, options: &Options, version: Version) -> Result<()>;
    /// Deletes the service, and waits until its containers are removed.
    fn remove(&self) -> Result<()>;
}

/// A cluster with one ingress node. Its lab also has the host of Swarm.
struct Ring {
    net: NetworkLab,
    /// This program, which is also the server in the instances.
    program: PathBuf,
}

impl Ring {
    /// Returns `None` if the lab cannot run.
    fn start(name: &str) -> Result<Option<Self>> {
        if !has_programs(&["haproxy", "taskset"]) {
            return Ok(None);
        }
        let Some(mut net) = NetworkLab::start(Lab::builder(name).docker_hosts([RING_HOST, SWARM_HOST]))? else { return Ok(None) };
        net.join(&[RING_HOST])?;
        net.enable_ingress(&[RING_HOST])?;
        Ok(Some(Self { net, program: std::env::current_exe()? }))
    }

    fn start_swarm(&self, options: &Options) -> Result<Swarm<'_>> {
        Swarm::start(&self.net.lab, &self.program, options)
    }

    fn route(&self, name: &str) -> Target {
        Target { place: self.net.lab.host(RING_HOST).place().clone(), host: format!("{name}.example.test") }
    }

    /// Returns a worker with a route, and without a check.
    fn worker(&self, name: &str, runtime: &str, version: Version) -> Value {
        let mut worker = self.net.worker(name, runtime, &[RING_HOST]);
        worker["command"] = json!([self.program, "--serve"]);
        worker["environment"] = json!({ "VERSION": version.name, "FAILING_PERCENT": version.failing_percent.to_string() });
        worker["routes"] = json!([{ "host": self.route(name).host, "port": 8080, "tls": false }]);
        worker
    }

    /// Returns the service `web`.
    fn web(&self, options: &Options, version: Version) -> Value {
        let mut web = self.worker("web", "docker", version);
        let bind = |path: &Path| json!({ "type": "bind", "source": path, "destination": path, "permission": "ro" });
        web["volumes"] = mounts(&self.program).map(bind).collect();
        web["environment"]["READY_AFTER_MS"] = READY_AFTER_MS.into();
        web["replicas"] = options.replicas.into();
        web["update"] = json!({ "parallelism": options.parallelism, "order": "start_first" });
        let mut check = if options.has_http_check {
            json!({ "type": "http", "url": "http://localhost:8080/", "interval": HTTP_CHECK_INTERVAL })
        } else {
            json!({ "type": "command", "command": CHECK, "interval": CHECK_INTERVAL })
        };
        for (field, value) in [("timeout", "30s"), ("start_period", "1m"), ("min_healthy_time", "0s")] {
            check[field] = value.into();
        }
        check["readiness"] = true.into();
        web["health_checks"] = json!([check]);
        web
    }

    /// Applies a worker and waits for its ready instances.
    fn deploy(&self, worker: Value, ready: usize) -> Result<String> {
        let id = self.net.cluster.apply_one(worker)?;
        self.net.cluster.wait_deployment(&id, "ready instances", |one| one["ready_replicas"] == ready)?;
        Ok(id)
    }

    fn delete(&self, name: &str) -> Result<()> {
        let cluster = &self.net.cluster;
        cluster.cli().ok(["deployment", "delete", &format!("test/{name}")])?;
        let is_deleted = || cluster.get_any(&format!("/deployments?name={name}")).is_ok_and(|all| all[0].is_null());
        wait::until(DEADLINE, "the deletion of the deployment", is_deleted)
    }
}

impl System for Ring {
    fn name(&self) -> &'static str {
        "ring"
    }

    fn docker(&self) -> &Docker {
        self.net.lab.docker(RING_HOST)
    }

    fn target(&self) -> Target {
        self.route("web")
    }

    fn create(&self, options: &Options) -> Result<()> {
        self.deploy(self.web(options, OLD), options.replicas).map(drop)
    }

    fn update(&self, options: &Options, version: Version) -> Result<()> {
        self.net.cluster.apply_one(self.web(options, version)).map(drop)
    }

    fn remove(&self) -> Result<()> {
        self.delete("web")
    }
}

/// Returns the paths that a container needs to run `program` with the libraries of this machine.
fn mounts(program: &Path) -> impl Iterator<Item = &Path> {
    ["/usr", "/lib", "/lib64"].into_iter().map(Path::new).filter(|path| path.exists()).chain([program])
}
