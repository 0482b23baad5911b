//! Stops, freezes and starts Docker late on one of three hosts, while a route gets 200 requests per second.

mod load;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ring_testkit::network::{CONTROL, NetworkLab};
use ring_testkit::work::{IN_TIME, Runtime, worker};
use ring_testkit::{Docker, Lab, wait};
use serde_json::{Value, json};

use load::Load;

const INGRESS: &str = "i1";
const BROKEN: &str = "a3";
const SITE: &str = "web.example.test";
const REPLICAS: usize = 3;
/// Two probes with their pauses and timeouts.
const CHECK_TIME: Duration = Duration::from_secs(5);
/// The time for the report and the new routes on a busy machine. Together with the check, it is shorter than the grace period.
const REPORT_TIME: Duration = Duration::from_secs(10);
const GRACE: &str = "20s";

struct Site<'a> {
    net: &'a NetworkLab,
    load: Load,
}

#[test]
fn a_route_and_its_updates_outlast_a_stopped_a_frozen_and_a_late_engine() {
    let hosts = Lab::builder("broken-engine").hosts([INGRESS]).docker_hosts(["a1", "a2", BROKEN]);
    let started = NetworkLab::start_with(hosts, &[CONTROL], |_, options| Ok(options.env("RING_NODE_GRACE", GRACE)));
    let Some(mut net) = started.unwrap() else { return };
    net.join(&[INGRESS, "a1", "a2", BROKEN]).unwrap();
    net.enable_ingress(&[INGRESS]).unwrap();
    let id = net.cluster.apply_one(web("first")).unwrap();
    net.cluster.wait_deployment(&id, "all replicas", |one| one["ready_replicas"] == REPLICAS).unwrap();
    ring_testkit::ingress::wait_status(&net.request(INGRESS, &format!("http://{SITE}/")), 200).unwrap();

    let site = Site { net: &net, load: Load::start(net.lab.host(INGRESS).ip(), SITE) };
    type Fault<'a> = fn(&Site<'a>) -> Result<()>;
    let faults: [(&str, Fault<'_>); 3] = [("stop", Site::stop), ("freeze", Site::freeze), ("late start", Site::start_late)];
    for (name, fault) in faults {
        if let Err(error) = fault(&site).and_then(|()| site.recover()) {
            let [nodes, versions] = ["/nodes", "/deployments"].map(|path| net.cluster.get_any(path).unwrap_or_default());
            panic!("{name}: {error:?}\n{nodes}\n{versions}\n{}", net.cluster.log_tails());
        }
    }
    ring_testkit::report::line(&format!("requests during faults of an engine: {}", site.load.finish()));
}

/// Returns a web server that answers with its version.
fn web(version: &str) -> Value {
    let script = format!("trap exit TERM; echo {version} > /www/index.html; httpd -f -p 8080 -h /www & wait");
    let mut web = worker("web", Runtime::Docker, &script);
    web["replicas"] = REPLICAS.into();
    web["routes"] = json!([{ "host": SITE, "port": 8080, "tls": false }]);
    web["health_checks"] = json!([{
        "type": "http", "url": "http://localhost:8080/", "interval": "500ms", "timeout": "2s", "threshold": 2,
        "on_failure": "alert", "readiness": true, "min_healthy_time": "0s",
    }]);
    web
}

impl Site<'_> {
    /// The containers end with their engine. Nobody acts, so the update completes after the grace period.
    fn stop(&self) -> Result<()> {
        self.engine().stop()?;
        let deadline = self.wait_not_ready()?;
        self.update("stopped", || Ok(()))?;
        self.load.check_failures_before(deadline)?;
        self.engine().up()
    }

    /// The containers keep serving, so no request may fail.
    fn freeze(&self) -> Result<()> {
        let frozen = Instant::now();
        self.engine().pause()?;
        self.update("frozen", || self.declare_lost())?;
        self.load.check_failures_before(frozen)?;
        self.engine().resume()
    }

    /// The agent starts before its engine, as after a restart of the host.
    fn start_late(&self) -> Result<()> {
        let agent = self.net.agent(BROKEN);
        agent.kill9()?;
        self.engine().stop()?;
        agent.start()?;
        let deadline = self.wait_not_ready()?;
        self.update("late", || self.declare_lost())?;
        self.load.check_failures_before(deadline)?;
        self.engine().up()
    }

    /// Waits until the dead instance is not ready. Returns the time by which this had to happen.
    fn wait_not_ready(&self) -> Result<Instant> {
        let limit = CHECK_TIME + REPORT_TIME;
        let deadline = Instant::now() + limit;
        wait::eventually(limit, "the dead instance to be not ready", || {
            Ok((!self.ready_nodes()?.iter().any(|node| node == BROKEN)).then_some(()))
        })?;
        Ok(deadline)
    }

    /// Applies a version, and waits until it runs on the other hosts and answers all requests.
    fn update(&self, version: &str, meanwhile: impl FnOnce() -> Result<()>) -> Result<()> {
        let id = self.net.cluster.apply_one(web(version))?;
        meanwhile()?;
        let complete = |one: &Value| one["rollout"] == "completed" && one["ready_replicas"] == REPLICAS;
        self.net.cluster.wait_deployment(&id, "the end of the update", complete)?;
        self.load.wait_only(version)?;
        let nodes = self.ready_nodes()?;
        ensure!(nodes.len() == REPLICAS && !nodes.iter().any(|node| node == BROKEN), "the instances are ready on {nodes:?}");
        Ok(())
    }

    /// Ends the grace period early. ring accepts this as soon as the agent has reported the problem.
    fn declare_lost(&self) -> Result<()> {
        wait::eventually(IN_TIME, "the loss of the engine", || {
            self.net.cluster.cli().ok(["node", "lost", BROKEN, "--yes"]).map(Some)
        })?;
        Ok(())
    }

    /// Waits until the repaired host has removed its old container and serves again.
    fn recover(&self) -> Result<()> {
        let repaired = Instant::now();
        wait::eventually(IN_TIME, "an instance on the repaired host", || {
            self.net.cluster.cli().ok(["node", "rebalance"])?;
            let (nodes, containers) = (self.ready_nodes()?, self.engine().ok(["ps", "--quiet"])?);
            ensure!(nodes == ["a1", "a2", BROKEN] && containers.lines().count() == 1, "{nodes:?} {containers}");
            Ok(Some(()))
        })?;
        self.load.check_failures_before(repaired)
    }

    /// Returns the node of each ready instance of all versions.
    fn ready_nodes(&self) -> Result<Vec<String>> {
        let versions = self.net.cluster.get_any("/deployments?name=web")?;
        let instances = versions.as_array().context("no list")?.iter().filter_map(|one| one["instances"].as_array()).flatten();
        let ready = instances.filter(|instance| instance["ready"] == true);
        let mut nodes: Vec<String> = ready.filter_map(|instance| Some(instance["node"].as_str()?.to_owned())).collect();
        nodes.sort();
        Ok(nodes)
    }

    fn engine(&self) -> &Docker {
        self.net.lab.docker(BROKEN)
    }
}
