//! Runs a lab cluster with the cluster network, a mock resolver and workloads that send requests for a test.
//!
//! All runtimes run `network/workload.py` with the Python of this machine. A test calls its functions through a Unix socket, so
//! calls also work while agents, control nodes and engines are stopped.

mod diagnosis;

use std::fs;
use std::io::Write;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ring_guard::Need;
use serde_json::{Value, json};

use crate::cluster::Options;
use crate::lab::Builder;
use crate::work::{self, IN_TIME, Runtime};
use crate::{Cluster, Lab, Process, RingNode, wait};

/// The host of the control node and of the mock resolver.
pub const CONTROL: &str = "c1";
/// The only name of the mock resolver. It has the address of [`CONTROL`].
pub const EXTERNAL_NAME: &str = "www.example.test";
/// The interpreter of the workloads.
pub const PYTHON: &str = "/usr/bin/python3";

/// A lab with a cluster. After a panic, dropping it saves the network state of all hosts.
#[derive(Debug)]
pub struct NetworkLab {
    pub cluster: Cluster,
    _resolver: Process,
    /// The hosts.
    pub lab: Lab,
}

impl NetworkLab {
    /// Starts the lab with the additional host [`CONTROL`], and no agents. Returns `None` if the lab cannot run.
    pub fn start(hosts: Builder) -> Result<Option<Self>> {
        Self::start_with(hosts, &[CONTROL], |_, options| Ok(options))
    }

    /// Starts the lab with additional hosts for `controls`, which must include [`CONTROL`]. `adapt` changes their options.
    pub fn start_with(
        hosts: Builder,
        controls: &[&str],
        adapt: impl FnOnce(&Lab, Options) -> Result<Options>,
    ) -> Result<Option<Self>> {
        if !ring_guard::has(&[Need::Program(PYTHON), Need::Nftables, Need::Taps]) {
            return Ok(None);
        }
        let Some(lab) = hosts.hosts(controls.iter().copied()).resolver(CONTROL).start_or_skip() else { return Ok(None) };
        fs::create_dir(lab.dir().join("shared"))?;
        let script = lab.dir().join("shared/workload.py");
        fs::write(&script, include_str!("network/workload.py"))?;
        let host = lab.host(CONTROL);
        let mut python = host.command(PYTHON, [&script]);
        python.arg("resolver").arg(host.ip().to_string());
        let resolver = host.spawn("resolver", python)?;
        resolver.wait_log("listening", IN_TIME)?;
        let cluster = Cluster::in_lab_with(&lab, controls, &[], &adapt(&lab, options(&lab))?)?;
        Ok(Some(Self { cluster, _resolver: resolver, lab }))
    }

    /// Starts agents on these hosts, and waits until they are ready.
    pub fn start_agents(&mut self, hosts: &[&str]) -> Result<()> {
        self.cluster.add_agents(&self.lab, hosts, &options(&self.lab))
    }

    /// Starts agents on these hosts, and waits until each has a block.
    pub fn join(&mut self, hosts: &[&str]) -> Result<()> {
        self.start_agents(hosts)?;
        hosts.iter().try_for_each(|host| self.wait_node(host, "a block", |node| node["block"].is_string()).map(drop))
    }

    /// Returns the agent of a host.
    pub fn agent(&self, host: &str) -> &RingNode {
        self.cluster.agents().iter().find(|agent| agent.name() == host).unwrap_or_else(|| panic!("'{host}' has no agent"))
    }

    /// Returns the process id of the network process of a host.
    pub fn network_pid(&self, host: &str) -> Result<i32> {
        Ok(fs::read_to_string(self.network_dir(host).join("pid"))?.trim().parse()?)
    }

    /// Waits until the entry of a node in `GET /network` fulfils a condition, and returns it.
    pub fn wait_node(&self, host: &str, what: &str, wanted: impl Fn(&Value) -> bool) -> Result<Value> {
        wait::eventually(IN_TIME, &format!("{what} of {host}"), || {
            let network = self.cluster.get_any("/network")?;
            let found = network["nodes"].as_array().into_iter().flatten().find(|node| node["name"] == host && wanted(node));
            found.cloned().map(Some).with_context(|| network.to_string())
        })
    }

    /// Returns a worker that listens on port 8080. Its name must be unique in the lab, even across namespaces.
    pub fn worker(&self, name: &str, runtime: &str, hosts: &[&str]) -> Value {
        let shared = self.lab.dir().join("shared");
        let mut worker = work::worker(name, if runtime == "process" { Runtime::Process } else { Runtime::Docker }, "");
        worker["runtime"] = runtime.into();
        worker["command"] = json!([PYTHON, "-S", shared.join("workload.py"), shared.join(name)]);
        worker["environment"] = json!({ "NAME": name });
        worker["placement"] = json!({ "nodes": hosts });
        worker["replicas"] = hosts.len().into();
        if runtime != "process" {
            let bind =
                |path: &Path, mode: &str| json!({ "type": "bind", "source": path, "destination": path, "permission": mode });
            let system = ["/usr", "/lib", "/lib64"].into_iter().map(Path::new).filter(|path| path.exists());
            let mut sockets = bind(&shared, "rw");
            sockets["shared"] = true.into();
            worker["volumes"] = system.map(|path| bind(path, "ro")).chain([sockets]).collect();
            worker["environment"]["LISTEN"] = "0.0.0.0".into();
        }
        worker
    }

    /// Applies workers and waits until all their instances are ready.
    pub fn deploy(&self, workers: impl IntoIterator<Item = Value>) -> Result<()> {
        for id in self.cluster.apply(&work::manifest(workers))? {
            let ready =
                self.cluster.wait_deployment(&id, "all replicas", |one| one["ready_replicas"] == one["desired_replicas"])?;
            let name = ready["name"].as_str().context("the deployment has no name")?;
            wait::eventually(IN_TIME, "the workload to listen", || self.call(name, json!(["progress"])).map(Some))?;
        }
        Ok(())
    }

    /// Waits until a worker has one version and no additional instances, and returns it.
    pub fn deployment(&self, name: &str) -> Result<Value> {
        wait::eventually(2 * IN_TIME, &format!("one version of {name}"), || {
            let all = self.cluster.get_any(&format!("/deployments?name={name}"))?;
            let complete = all[0]["instances"].as_array().is_some_and(|instances| all[0]["desired_replicas"] == instances.len());
            ensure!(complete && all[1].is_null(), "{all}");
            Ok(Some(all[0].clone()))
        })
    }

    /// Returns the addresses of a worker, sorted as texts.
    pub fn addresses(&self, name: &str) -> Result<Vec<String>> {
        let deployment = self.deployment(name)?;
        let instances = deployment["instances"].as_array().into_iter().flatten();
        let found: Option<Vec<String>> = instances.map(|one| one["address"].as_str().map(str::to_owned)).collect();
        let mut addresses = found.with_context(|| format!("an instance has no address: {deployment}"))?;
        addresses.sort();
        Ok(addresses)
    }

    /// Calls a function of the workload in the worker `client`. `call` lists the name of the function and its arguments.
    pub fn call(&self, client: &str, call: Value) -> Result<Value> {
        let exchange = || -> Result<Value> {
            let mut stream = UnixStream::connect(self.lab.dir().join("shared").join(client))?;
            stream.set_read_timeout(Some(IN_TIME))?;
            stream.write_all(format!("{call}\n").as_bytes())?;
            let mut reply: Value = serde_json::from_str(&std::io::read_to_string(stream)?)?;
            ensure!(reply["error"].is_null(), "{}", reply["error"]);
            Ok(reply["value"].take())
        };
        exchange().with_context(|| format!("{call} in {client}"))
    }

    /// Repeats a call until it returns `expected`.
    pub fn wait_result(&self, client: &str, call: Value, expected: Value) -> Result<()> {
        wait::eventually(IN_TIME, &format!("{call} in {client} to return {expected}"), || {
            let found = self.call(client, call.clone())?;
            ensure!(found == expected, "the result is {found}");
            Ok(Some(()))
        })
    }

    /// Repeats an HTTP request until it succeeds. Returns `name`, `version`, `address` and `peer` from the server.
    pub fn wait_reply(&self, client: &str, host: &str, port: u16) -> Result<Value> {
        wait::eventually(IN_TIME, "a reply", || self.call(client, json!(["get", host, port, 2])).map(Some))
    }

    fn network_dir(&self, host: &str) -> PathBuf {
        self.agent(host).data_dir().join("agent/network")
    }
}

/// Adds a readiness check to a worker.
pub fn with_readiness(mut worker: Value) -> Value {
    worker["health_checks"] = json!([{
        "type": "http", "url": "http://localhost:8080/", "interval": "500ms", "timeout": "5s", "on_failure": "alert",
        "readiness": true, "min_healthy_time": "0s",
    }]);
    worker
}

fn options(lab: &Lab) -> Options {
    Options::default()
        .env("RING_NETWORK", "true")
        .env("RING_NETWORK_DEVICE", "userspace")
        .env("RING_NETWORK_RESOLV_CONF", lab.resolv_conf().display().to_string())
}
