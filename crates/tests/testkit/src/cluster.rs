//! Runs a cluster of `ring` processes on loopback or on the hosts of a lab.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::Value;

use crate::cli::RingCli;
use crate::flags::{self, Role};
use crate::http::Request;
use crate::lab::{Host, Lab};
use crate::node::{NodeConfig, RingNode};
use crate::place::Place;
use crate::{cleanup, ports, report, wait};

/// The password of the first user.
pub const PASSWORD: &str = "test-password-of-the-lab";
/// The time limit until all agents are ready and the cluster has a leader.
const READY_DEADLINE: Duration = Duration::from_secs(30);
/// The ports of `ring` on hosts with their own address.
const PORTS: (u16, u16) = (3030, 3031);

/// Special settings of the nodes.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Environment variables of all nodes.
    pub variables: Vec<(String, String)>,
    /// Environment variables of single nodes: node, name and value.
    pub node_variables: Vec<(String, String, String)>,
    /// Data directories of single nodes, for example on a small disk.
    pub data_dirs: Vec<(String, PathBuf)>,
    /// Additional lines for the configuration file of all nodes.
    pub config: String,
    /// Whether the REST API uses TLS. The default is true in a lab and false on loopback.
    pub tls: Option<bool>,
    /// The first binary of all nodes, if it is not the tested one.
    pub binary: Option<PathBuf>,
}

impl Options {
    /// Sets an environment variable of all nodes.
    #[must_use]
    pub fn env(mut self, name: &str, value: impl Into<String>) -> Self {
        self.variables.push((name.to_owned(), value.into()));
        self
    }

    /// Shortens the fixed waits of updates. It suits tests that kill no leader during an update, and need no instance to fail in time.
    #[must_use]
    pub fn short_waits(self) -> Self {
        self.env("RING_READY_AFTER", "2s").env("RING_NEW_LEADER_WAIT", "500ms")
    }

    /// Sets an environment variable of one node.
    #[must_use]
    pub fn node_env(mut self, node: &str, name: &str, value: impl Into<String>) -> Self {
        self.node_variables.push((node.to_owned(), name.to_owned(), value.into()));
        self
    }

    /// Sets the data directory of a node.
    #[must_use]
    pub fn data_dir(mut self, node: &str, dir: &Path) -> Self {
        self.data_dirs.push((node.to_owned(), dir.to_owned()));
        self
    }

    /// Adds lines to the configuration file of all nodes.
    #[must_use]
    pub fn config(mut self, lines: &str) -> Self {
        self.config.push_str(lines);
        self
    }

    /// Sets the first binary of all nodes.
    #[must_use]
    pub fn binary(mut self, binary: &Path) -> Self {
        self.binary = Some(binary.to_owned());
        self
    }

    /// Selects TLS or plain HTTP for the REST API.
    #[must_use]
    pub fn tls(mut self, tls: bool) -> Self {
        self.tls = Some(tls);
        self
    }

    fn apply_to(&self, site: &mut NodeConfig) {
        site.variables.clone_from(&self.variables);
        let own = self.node_variables.iter().filter(|(node, ..)| *node == site.name);
        site.variables.extend(own.map(|(_, name, value)| (name.clone(), value.clone())));
        site.config.insert_str(0, &self.config);
        site.binary.clone_from(&self.binary);
        if let Some(tls) = self.tls {
            site.tls = tls;
            site.config.push_str(flags::tls_mode(tls));
        }
        if let Some((_, dir)) = self.data_dirs.iter().find(|(name, _)| *name == site.name) {
            site.data_dir.clone_from(dir);
        }
    }
}

/// Running control nodes and agents. Dropping the cluster stops them, and on loopback also their workloads.
#[derive(Debug)]
pub struct Cluster {
    controls: Vec<RingNode>,
    agents: Vec<RingNode>,
    cli: RingCli,
    /// The API token of the administrator.
    token: String,
    /// The directory of a cluster on loopback. A lab deletes its own directories.
    own_dir: Option<tempfile::TempDir>,
}

impl Cluster {
    /// Starts `controls` control nodes and `agents` agents on free ports of this machine.
    pub fn loopback(controls: usize, agents: usize) -> Result<Self> {
        Self::loopback_with(controls, agents, &Options::default())
    }

    /// Starts a cluster on loopback with special settings. See [`Cluster::loopback`].
    pub fn loopback_with(controls: usize, agents: usize, options: &Options) -> Result<Self> {
        let dir = tempfile::Builder::new().prefix("ring-cluster-").tempdir()?;
        let mut ports = ports::free(2 * controls)?.into_iter();
        let site = |name: String, ports| {
            let mut site = loopback_site(dir.path(), &name, ports);
            options.apply_to(&mut site);
            site
        };
        let control_sites = (1..=controls).map(|number| site(format!("c{number}"), ports.next().zip(ports.next()))).collect();
        let agent_sites = (1..=agents).map(|number| site(format!("a{number}"), None)).collect();
        let user = dir.path().join("user");
        Self::start(control_sites, agent_sites, &user, Some(dir))
    }

    /// Starts control nodes and agents on the named hosts of `lab`. An agent uses the Docker daemon of its host if there is one.
    pub fn in_lab(lab: &Lab, controls: &[&str], agents: &[&str]) -> Result<Self> {
        Self::in_lab_with(lab, controls, agents, &Options::default())
    }

    /// Starts one host on loopback with `ring server start`. One process is the control node and the agent.
    pub fn single_host() -> Result<Self> {
        let dir = tempfile::Builder::new().prefix("ring-cluster-").tempdir()?;
        let mut ports = ports::free(2)?.into_iter();
        let site = loopback_site(dir.path(), "alone", ports.next().zip(ports.next()));
        let user = dir.path().join("user");
        let node = RingNode::new(site, Role::Standalone, PASSWORD)?;
        let mut cluster = Self::of(vec![node], Vec::new(), &user, Some(dir))?;
        cluster.control(0).start()?;
        cluster.control(0).wait_ready()?;
        cluster.log_in()?;
        wait::until(READY_DEADLINE, "the agent to be ready", || {
            cluster.get_any("/nodes").is_ok_and(|nodes| !flags::ready_nodes(&nodes).is_empty())
        })
        .with_context(|| cluster.log_tails())?;
        Ok(cluster)
    }

    /// Starts a cluster in a lab with special settings. See [`Cluster::in_lab`].
    pub fn in_lab_with(lab: &Lab, controls: &[&str], agents: &[&str], options: &Options) -> Result<Self> {
        let site = |name: &&str, role| {
            let mut site = lab_site(lab, name, role);
            options.apply_to(&mut site);
            site
        };
        let control_sites = controls.iter().map(|name| site(name, Role::Control)).collect();
        let agent_sites = agents.iter().map(|name| site(name, Role::Agent)).collect();
        Self::start(control_sites, agent_sites, &lab.dir().join("user"), None)
    }

    /// Starts more agents on hosts of `lab`, and waits until all agents are ready.
    pub fn add_agents(&mut self, lab: &Lab, hosts: &[&str], options: &Options) -> Result<()> {
        let members: Vec<SocketAddr> = self.controls.iter().map(RingNode::cluster_address).collect();
        for host in hosts {
            let mut site = lab_site(lab, host, Role::Agent);
            options.apply_to(&mut site);
            let agent = RingNode::new(site, Role::Agent, PASSWORD)?;
            agent.join(&members, &self.join_token(Role::Agent)?)?;
            self.agents.push(agent);
        }
        self.wait_agents()
    }

    fn start(
        controls: Vec<NodeConfig>,
        agents: Vec<NodeConfig>,
        user: &Path,
        own_dir: Option<tempfile::TempDir>,
    ) -> Result<Self> {
        ensure!(!controls.is_empty(), "a cluster needs a control node");
        let node = |site, role| RingNode::new(site, role, PASSWORD);
        let controls = controls.into_iter().map(|site| node(site, Role::Control)).collect::<Result<_>>()?;
        let agents = agents.into_iter().map(|site| node(site, Role::Agent)).collect::<Result<_>>()?;
        let mut cluster = Self::of(controls, agents, user, own_dir)?;
        cluster.form()?;
        Ok(cluster)
    }

    /// Creates the nodes and a client, without starting them.
    fn of(controls: Vec<RingNode>, agents: Vec<RingNode>, user: &Path, own_dir: Option<tempfile::TempDir>) -> Result<Self> {
        let hosts: Vec<String> = controls.iter().map(RingNode::url).collect();
        std::fs::create_dir_all(user)?;
        let cli = RingCli::new()?.env("RING_CONFIG_DIR", user.display().to_string()).env("RING_HOST", hosts.join(","));
        Ok(Self { controls, agents, cli, token: String::new(), own_dir })
    }

    /// Replaces the token of the administrator.
    pub fn log_in(&mut self) -> Result<()> {
        self.token = flags::token_in(&json_of(flags::login_request(self.control(0), PASSWORD))?)?;
        self.cli = self.cli.clone().env("RING_TOKEN", &self.token);
        if let Some(pin) = self.control(0).pin()? {
            self.cli = self.cli.clone().env("RING_CA_FINGERPRINT", pin);
        }
        Ok(())
    }

    /// Creates the cluster on the first control node. The other nodes then join.
    fn form(&mut self) -> Result<()> {
        self.control(0).init()?;
        self.control(0).wait_ready()?;
        self.log_in()?;
        let known = [self.control(0).cluster_address()];
        for control in &self.controls[1..] {
            control.join(&known, &self.join_token(Role::Control)?)?;
            control.wait_ready()?;
        }
        self.wait_voters()?;
        let members: Vec<SocketAddr> = self.controls.iter().map(RingNode::cluster_address).collect();
        for agent in &self.agents {
            agent.join(&members, &self.join_token(Role::Agent)?)?;
        }
        self.wait_agents()
    }

    pub fn join_token(&self, role: Role) -> Result<String> {
        let ask = |node: &RingNode| json_of(flags::join_token_request(node, role).bearer(&self.token));
        flags::token_in(&self.first_of(ask)?)
    }

    /// Creates a join token with which an agent continues as an existing node.
    pub fn replacement_token(&self, node: &str) -> Result<String> {
        self.cli.ok(["cluster", "token", "create", "--role", "agent", "--replace", node])
    }

    /// Creates the namespace of the tests if it is missing, and lets callers who are no administrators run processes there.
    pub fn allow_processes(&self) -> Result<()> {
        if !self.cli.run(["namespace", "security", "test"])?.success() {
            self.cli.ok(["namespace", "create", "test"])?;
        }
        self.cli.ok(["namespace", "security", "test", "privileged"]).map(drop)
    }

    /// Returns a stopped agent on a host of `lab`. It belongs to no cluster.
    pub fn spare_agent(lab: &Lab, host: &str) -> Result<RingNode> {
        RingNode::new(lab_site(lab, host, Role::Agent), Role::Agent, PASSWORD)
    }

    /// Returns a stopped control node on a host of `lab`. It belongs to no cluster.
    pub fn spare_control(lab: &Lab, host: &str) -> Result<RingNode> {
        RingNode::new(lab_site(lab, host, Role::Control), Role::Control, PASSWORD)
    }

    /// Waits until every control node is a voter. Only then can the cluster lose one of them.
    pub fn wait_voters(&self) -> Result<()> {
        wait::until(READY_DEADLINE, "every control node to be a voter", || {
            self.get_any("/cluster").is_ok_and(|cluster| flags::voters_in(&cluster) == self.controls.len())
        })
        .with_context(|| self.log_tails())
    }

    /// Waits until all agents are ready.
    pub fn wait_agents(&self) -> Result<()> {
        wait::eventually(READY_DEADLINE, "all agents to be ready", || {
            if let Some(error) = self.agents.iter().find_map(|agent| agent.start_if_enrolled().err()) {
                return Ok(Some(Err(error)));
            }
            let nodes = self.get_any("/nodes")?;
            let ready = flags::ready_nodes(&nodes);
            let missing = self.agents.iter().find(|agent| !ready.contains(&agent.name()));
            missing.map_or(Ok(Some(Ok(()))), |agent| Err(anyhow!("{} is not ready, only {ready:?}", agent.name())))
        })
        .and_then(|ready| ready)
        .with_context(|| self.log_tails())
    }

    /// Returns `ring` with the token of the administrator and all control nodes in `RING_HOST`.
    pub fn cli(&self) -> &RingCli {
        &self.cli
    }

    /// Returns the same client for one control node. See [`Cluster::cli`].
    pub fn cli_to(&self, control: usize) -> RingCli {
        self.cli.clone().env("RING_HOST", self.control(control).url())
    }

    /// Returns a control node by its index from 0.
    pub fn control(&self, index: usize) -> &RingNode {
        &self.controls[index]
    }

    /// Returns all control nodes.
    pub fn controls(&self) -> &[RingNode] {
        &self.controls
    }

    /// Returns an agent by its index from 0.
    pub fn agent(&self, index: usize) -> &RingNode {
        &self.agents[index]
    }

    pub fn agents(&self) -> &[RingNode] {
        &self.agents
    }

    /// Returns the API token of the administrator.
    pub fn token(&self) -> &str {
        &self.token
    }

    /// Waits until a majority of the control nodes reports the same leader, and returns its index. A disconnected leader may
    /// still report itself.
    pub fn leader(&self) -> Result<usize> {
        wait::eventually(READY_DEADLINE, "a leader with a majority", || {
            let answers: Vec<Value> = (0..self.controls.len()).filter_map(|index| self.status_of(index).ok()).collect();
            let votes: Vec<&str> = answers.iter().filter_map(flags::leader_in).collect();
            let leads = |node: &RingNode| {
                let name = node.name();
                2 * votes.iter().filter(|vote| **vote == name).count() > self.controls.len()
            };
            Ok(self.controls.iter().position(leads))
        })
    }

    /// Waits until another control node than `gone` is the leader.
    pub fn leader_after(&self, gone: usize) -> Result<usize> {
        wait::eventually(READY_DEADLINE, "a new leader", || Ok(Some(self.leader()?).filter(|&leader| leader != gone)))
    }

    /// Returns `GET /cluster` from the own state of a control node.
    pub fn status_of(&self, control: usize) -> Result<Value> {
        get(self.control(control), "/cluster?consistency=stale", &self.token)
    }

    /// Waits until all control nodes have the same state, and returns its digest.
    pub fn wait_same_state(&self) -> Result<String> {
        wait::eventually(READY_DEADLINE, "the same state on all control nodes", || {
            let answers = (0..self.controls.len()).map(|index| self.status_of(index)).collect::<Result<Vec<_>>>()?;
            let states: Vec<_> = answers.iter().map(flags::digest_in).collect();
            match states[0] {
                Some((_, digest)) if states.iter().all(|state| *state == states[0]) => Ok(Some(digest.to_owned())),
                _ => anyhow::bail!("the states differ: {states:?}"),
            }
        })
    }

    /// Returns `GET path` from the first control node that answers.
    pub fn get_any(&self, path: &str) -> Result<Value> {
        self.first_of(|node| get(node, path, &self.token))
    }

    fn first_of<T>(&self, ask: impl Fn(&RingNode) -> Result<T>) -> Result<T> {
        let mut last = anyhow!("no control node was asked");
        for node in &self.controls {
            match ask(node) {
                Ok(answer) => return Ok(answer),
                Err(error) => last = error.context(format!("from {}", node.name())),
            }
        }
        Err(last)
    }

    /// Returns the last lines of all logs, for error messages.
    pub fn log_tails(&self) -> String {
        let nodes = self.controls.iter().chain(&self.agents);
        nodes.map(RingNode::tail).collect::<Vec<_>>().join("\n")
    }
}

fn get(node: &RingNode, path: &str, token: &str) -> Result<Value> {
    json_of(node.http("GET", path).bearer(token).timeout(Duration::from_secs(3)))
}

/// Returns the body of a successful response.
fn json_of(request: Request) -> Result<Value> {
    let answer = request.send()?;
    ensure!((200..300).contains(&answer.status), "status {}: {}", answer.status, answer.body);
    answer.json()
}

fn loopback_site(dir: &Path, name: &str, ports: Option<(u16, u16)>) -> NodeConfig {
    let dir = dir.join(name);
    NodeConfig {
        name: name.to_owned(),
        place: Place::Here,
        ip: IpAddr::V4(Ipv4Addr::LOCALHOST),
        ports,
        data_dir: dir.join("data"),
        dir,
        docker: None,
        variables: Vec::new(),
        config: String::new(),
        tls: false,
        binary: None,
    }
}

fn lab_site(lab: &Lab, name: &str, role: Role) -> NodeConfig {
    let host: &Host = lab.host(name);
    NodeConfig {
        name: name.to_owned(),
        place: host.place().clone(),
        ip: IpAddr::V4(host.ip()),
        ports: (role == Role::Control).then_some(PORTS),
        dir: host.dir().to_owned(),
        data_dir: host.dir().join("data"),
        docker: lab.docker_of(name).map(crate::lab::Docker::url),
        variables: Vec::new(),
        config: flags::podman_config(lab.podman_url(name).as_deref()),
        tls: true,
        binary: None,
    }
}

impl Drop for Cluster {
    /// Stops the nodes and, on loopback, their workloads. Workloads survive the end of an agent by design.
    fn drop(&mut self) {
        self.controls.clear();
        self.agents.clear();
        let Some(dir) = self.own_dir.take() else { return };
        if let Err(error) = cleanup::kill_all(|pid| cleanup::uses(pid, dir.path())) {
            report::line(&format!("cannot stop the workloads of a cluster: {error:#}"));
        }
        if std::thread::panicking() {
            report::line(&format!("logs of the failed cluster: {}", dir.keep().display()));
        }
    }
}
