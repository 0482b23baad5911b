//! The cluster that all sequences share, and the faults that concern all of them.

use std::fs;
use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use ring_testkit::Lab;
use ring_testkit::network::{CONTROL, NetworkLab};
use ring_testkit::work::Runtime;

use crate::cluster::webhook_receiver::WebhookReceiver;

/// The hosts of the workloads.
pub(super) const HOSTS: [&str; 2] = ["a1", "a2"];
pub(super) const INGRESS: &str = "edge";

pub(super) struct World {
    pub(super) alerts: WebhookReceiver,
    pub(super) net: NetworkLab,
    pub(super) runtime: Runtime,
    pub(super) shared: PathBuf,
    /// The tested program lacks the condition `deployed`, `release.watch` and the list of problems.
    pub(super) is_version_5: bool,
    projects: AtomicUsize,
    /// One fault at a time keeps the majority, and a host for the workloads.
    election: Mutex<()>,
    drains: Mutex<usize>,
}

impl World {
    pub(super) fn start(runtime: Runtime) -> Option<Self> {
        let hosts = Lab::builder("model").hosts([INGRESS]);
        let hosts = if runtime == Runtime::Docker { hosts.docker_hosts(HOSTS) } else { hosts.hosts(HOSTS) };
        let mut net =
            NetworkLab::start_with(hosts, &[CONTROL, "c2", "c3"], |_, options| Ok(options.env("RING_ALERT_MINUTE", "15s")))
                .unwrap()?;
        net.join(&[INGRESS, HOSTS[0], HOSTS[1]]).unwrap();
        net.enable_ingress(&[INGRESS]).unwrap();
        let shared = net.lab.dir().join("shared");
        fs::write(shared.join("program.py"), include_str!("program.py")).unwrap();
        let is_version_5 = net.cluster.get_any("/cluster").unwrap()["level_of_release"] == 5;
        let edge = net.lab.host(INGRESS);
        let address = (edge.ip(), 0);
        let alerts =
            WebhookReceiver::accepting_on(edge.inside(move || TcpListener::bind(address)).join().unwrap().unwrap().unwrap());
        if !is_version_5 {
            net.cluster.cli().ok(["webhook", "create", &alerts.url(), "--format", "slack"]).unwrap();
        }
        Some(Self {
            alerts,
            net,
            runtime,
            shared,
            is_version_5,
            projects: 0.into(),
            election: Mutex::default(),
            drains: Mutex::default(),
        })
    }

    pub(super) fn new_namespace(&self) -> String {
        format!("p{}", self.projects.fetch_add(1, Ordering::Relaxed))
    }

    pub(super) fn kill_leader(&self) {
        let (_alone, cluster) = (self.election.lock().unwrap(), &self.net.cluster);
        let leader = cluster.leader().unwrap();
        cluster.control(leader).kill9().unwrap();
        cluster.leader_after(leader).unwrap();
        cluster.control(leader).start().unwrap();
        cluster.control(leader).wait_ready().unwrap();
    }

    pub(super) fn kill_agent(&self, host: &str) {
        let _alone = self.drains.lock().unwrap();
        let agent = self.net.cluster.agents().iter().find(|agent| agent.name() == host).unwrap();
        agent.kill9().and_then(|()| agent.start()).unwrap();
    }

    /// A drain waits for the jobs and updates of all sequences, so it does not always end.
    pub(super) fn drain(&self) {
        let (mut drains, cli) = (self.drains.lock().unwrap(), self.net.cluster.cli());
        *drains += 1;
        let host = HOSTS[*drains % HOSTS.len()];
        let outcome = cli.run(["node", "drain", host, "--timeout", "15s"]).unwrap();
        assert!(matches!(outcome.code, Some(0 | 124)), "{outcome:?}");
        cli.ok(["node", "uncordon", host]).unwrap();
    }
}
