//! Starts the tested program on the data directories of a fixture.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::ensure;
use ring_testkit::cluster::PASSWORD;
use ring_testkit::flags::{self, Role};
use ring_testkit::node::NodeConfig;
use ring_testkit::place::Place;
use ring_testkit::work::IN_TIME;
use ring_testkit::{RingCli, RingNode, wait};

use super::fixture::{Fixture, port};

/// The first format that records the machine of an agent. It rejects an unpacked data directory as a copy.
const FIRST_FORMAT_WITH_FINGERPRINTS: u64 = 5;

/// The order in which control nodes start. A late one starts when the others serve.
#[derive(Clone, Copy)]
pub(super) enum StartOrder {
    /// All start at once, beginning with the shortest log.
    Together,
    ShortestLogLate,
    /// The late node has an entry that was never acknowledged.
    LongestLogLate,
}

/// The running nodes of a fixture.
pub(super) struct Nodes {
    /// The command line of the administrator.
    pub(super) ring: RingCli,
    token: String,
    controls: Vec<RingNode>,
    /// None if the only control node also runs the agent.
    _agent: Option<RingNode>,
}

impl Nodes {
    /// Returns when all control nodes have the same state. The agent may not have connected yet.
    pub(super) fn start(fixture: &Fixture, order: StartOrder) -> Self {
        let recorded = fixture.items("control_nodes");
        let role = if recorded.len() == 1 { Role::Standalone } else { Role::Control };
        let mut controls = Vec::new();
        for control in recorded {
            let api = port(&control["port"]);
            controls.push(node(fixture, control["name"].as_str().unwrap(), role, Some((api, api + 1))));
        }
        start_in_order(&controls, order);
        let ring = admin_cli(fixture, &controls);
        let agent = (role == Role::Control).then(|| start_agent(fixture, &ring, &controls));
        let nodes = Self { ring, token: fixture.text("admin_token").to_owned(), controls, _agent: agent };
        nodes.wait_same_state();
        nodes
    }

    pub(super) fn wait_same_state(&self) {
        wait::eventually(IN_TIME, "the same state on all control nodes", || {
            let mut digests = Vec::new();
            for control in &self.controls {
                let request = control.http("GET", "/cluster?consistency=stale").bearer(&self.token);
                let status = request.timeout(Duration::from_secs(3)).send()?.json()?;
                ensure!(flags::voters_in(&status) == self.controls.len(), "{status}");
                digests.push(flags::digest_in(&status).map(|(revision, digest)| (revision, digest.to_owned())));
            }
            ensure!(digests.iter().all(|digest| digest.is_some() && *digest == digests[0]), "{digests:?}");
            Ok(Some(()))
        })
        .unwrap();
    }
}

/// Returns a stopped node with the data directory `nodes/NAME` of the fixture.
pub(super) fn node(fixture: &Fixture, name: &str, role: Role, ports: Option<(u16, u16)>) -> RingNode {
    let site = NodeConfig {
        name: name.to_owned(),
        place: Place::Here,
        ip: Ipv4Addr::LOCALHOST.into(),
        ports,
        data_dir: fixture.path(&format!("nodes/{name}")),
        dir: fixture.path(&format!("hosts/{name}")),
        docker: None,
        variables: vec![("RING_READY_AFTER".to_owned(), "2s".to_owned())],
        config: flags::podman_config(None),
        tls: false,
        binary: None,
    };
    RingNode::new(site, role, PASSWORD).unwrap()
}

/// Returns the command line in the folder of the manifests, with a token that the earlier program has issued.
pub(super) fn admin_cli(fixture: &Fixture, controls: &[RingNode]) -> RingCli {
    let hosts: Vec<String> = controls.iter().map(RingNode::url).collect();
    RingCli::new()
        .unwrap()
        .in_dir(&fixture.path("manifests"))
        .env("RING_CONFIG_DIR", fixture.path("user").display().to_string())
        .env("RING_HOST", hosts.join(","))
        .env("RING_TOKEN", fixture.text("admin_token"))
}

/// `controls` begins with the shortest log.
fn start_in_order(controls: &[RingNode], order: StartOrder) {
    let groups = match order {
        StartOrder::Together => [controls, &[]],
        StartOrder::ShortestLogLate => [&controls[1..], &controls[..1]],
        StartOrder::LongestLogLate => [&controls[..2], &controls[2..]],
    };
    for group in groups {
        for control in group {
            control.start().unwrap();
        }
        for control in group {
            control.wait_ready().unwrap();
        }
    }
}

fn start_agent(fixture: &Fixture, ring: &RingCli, controls: &[RingNode]) -> RingNode {
    let name = fixture.text("agent");
    let agent = node(fixture, name, Role::Agent, None);
    if fixture.format < FIRST_FORMAT_WITH_FINGERPRINTS {
        agent.start().unwrap();
        return agent;
    }
    // A replacement gives the host a new certificate, and keeps its ledger, its instances and its volumes.
    let token = ring.ok(["cluster", "token", "create", "--role", "agent", "--replace", name]).unwrap();
    let members: Vec<_> = controls.iter().map(RingNode::cluster_address).collect();
    agent.join_as_former_node(&members, &token).unwrap();
    agent
}
