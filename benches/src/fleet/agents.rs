//! Runs many agents in this process.

use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use futures::{StreamExt, TryStreamExt, stream};
use ring_agent::{Agent, AgentConfig, AgentTiming, Connection, HostRules};
use ring_runtime::{FakeRuntime, FakeScript, FakeStart, Runtime};
use ring_server::JoinRole;
use ring_server::node::{AgentHost, JoinOptions, join};
use ring_testkit::flags::Role;
use ring_testkit::{Cluster, wait};
use ring_types::{Cpu, ExitOutcome, Memory, NodeCapacity, RuntimeKind};
use tempfile::TempDir;
use tokio::runtime::{Builder, Handle};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio_util::sync::{CancellationToken, DropGuard};

/// Number of agents that join at the same time.
const PARALLEL_JOINS: usize = 16;
/// Directory for the ledgers. In a real cluster, each host has its own disk. Here, one disk would limit all agents.
const MEMORY_DIR: &str = "/dev/shm";
/// Time limit until a killed agent has closed its ledger.
const KILL_DEADLINE: Duration = Duration::from_secs(30);
const CAPACITY: NodeCapacity = NodeCapacity { cpu: Cpu(1_000_000), memory: Memory(1 << 40) };

/// One agent, with the data for its restart.
struct AgentTask {
    config: AgentConfig,
    thread: Handle,
    connection: watch::Receiver<Connection>,
    task: AbortHandle,
}

/// The running agents.
pub(crate) struct Fleet {
    _dir: TempDir,
    runtimes: Vec<FakeRuntime>,
    agents: Vec<AgentTask>,
    running: JoinSet<()>,
    stop: CancellationToken,
    _threads: DropGuard,
}

impl Fleet {
    pub(crate) async fn start(cluster: &Cluster, count: usize) -> Result<Self> {
        let addresses = cluster.controls().iter().map(|node| node.cluster_address().to_string()).collect();
        Self::join(cluster.join_token(Role::Agent)?, addresses, 0..count, false).await
    }

    /// With `is_shared`, the agents omit the work for their host.
    pub(super) async fn join(token: String, addresses: Vec<String>, numbers: Range<usize>, is_shared: bool) -> Result<Self> {
        // This fails if a provider is already installed, which is sufficient.
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let dir = if Path::new(MEMORY_DIR).is_dir() { tempfile::tempdir_in(MEMORY_DIR)? } else { tempfile::tempdir()? };
        let stop = CancellationToken::new();
        let joining = stream::iter(numbers).map(|number| {
            // Distributes the agents over the control nodes.
            let mut addresses = addresses.clone();
            let first = number % addresses.len();
            addresses.rotate_left(first);
            let options = JoinOptions {
                data_dir: dir.path().join(number.to_string()),
                addresses,
                token: token.clone(),
                role: JoinRole::Agent,
                name: Some(format!("agent-{number}")),
                advertise: None,
                api_listen: None,
                labels: BTreeMap::new(),
                with_agent: false,
                replace: None,
            };
            let stop = stop.clone();
            async move {
                join(&options).await.with_context(|| format!("agent {number} cannot join the cluster"))?;
                AgentHost::load(&options.data_dir, &options.addresses, stop).map_err(|error| anyhow!("{error}"))
            }
        });
        let hosts: Vec<AgentHost> = joining.buffer_unordered(PARALLEL_JOINS).try_collect().await?;
        let dropped = CancellationToken::new();
        let threads: Vec<Handle> =
            (0..std::thread::available_parallelism()?.get()).map(|_| start_thread(dropped.clone())).collect::<Result<_>>()?;
        let mut fleet = Self {
            _dir: dir,
            runtimes: Vec::new(),
            agents: Vec::new(),
            running: JoinSet::new(),
            stop,
            _threads: dropped.drop_guard(),
        };
        for (host, thread) in hosts.into_iter().zip(threads.iter().cycle()) {
            fleet.run(host, thread.clone(), is_shared)?;
        }
        Ok(fleet)
    }

    fn run(&mut self, host: AgentHost, thread: Handle, is_shared: bool) -> Result<()> {
        std::fs::create_dir_all(&host.data_dir)?;
        let runtime = FakeRuntime::new(RuntimeKind::Process);
        // The time until a process counts as running does not depend on the number of agents.
        let mut timing = AgentTiming { min_uptime: Duration::ZERO, ..AgentTiming::default() };
        if is_shared {
            timing.probe_interval = Duration::from_hours(1);
        }
        let config = AgentConfig {
            disk: ring_agent::DiskRules::default(),
            data_dir: host.data_dir,
            node: host.node,
            control_addresses: host.control_addresses,
            connector: host.connector,
            runtimes: vec![Arc::new(runtime.clone()) as Arc<dyn Runtime>],
            labels: host.labels,
            address: host.address,
            capacity: Some(CAPACITY),
            drain_on_stop: None,
            network: None,
            ingress: None,
            rules: HostRules::default(),
            timing,
            host: ring_agent::HostProcess { is_shared, ..ring_agent::HostProcess::default() },
            max_instances: None,
        };
        self.runtimes.push(runtime);
        let agent = self.spawn(config, thread);
        self.agents.push(agent);
        Ok(())
    }

    fn spawn(&mut self, config: AgentConfig, thread: Handle) -> AgentTask {
        let agent = Agent::new(config.clone());
        let connection = agent.connection();
        let stop = self.stop.clone();
        let run = async move {
            if let Err(error) = agent.run(stop.cancelled_owned()).await {
                crate::out::progress(&format!("an agent has stopped: {error}"));
            }
        };
        let task = self.running.spawn_on(run, &thread);
        AgentTask { config, thread, connection, task }
    }

    pub(crate) fn runtimes(&self) -> &[FakeRuntime] {
        &self.runtimes
    }

    pub(crate) fn data_dirs(&self) -> impl Iterator<Item = &Path> {
        self.agents.iter().map(|agent| agent.config.data_dir.as_path())
    }

    /// Aborts agents without a shutdown. Only their ledgers and their runtimes remain.
    pub(crate) fn kill(&self, numbers: Range<usize>) -> Result<()> {
        let agents = &self.agents[numbers];
        for agent in agents {
            agent.task.abort();
        }
        for agent in agents {
            let lock = File::open(agent.config.data_dir.join("lock")).context("cannot open the lock of a ledger")?;
            wait::until(KILL_DEADLINE, "a killed agent to close its ledger", || lock.try_lock().is_ok())?;
        }
        Ok(())
    }

    /// Starts killed agents again.
    pub(crate) fn restart(&mut self, numbers: Range<usize>) {
        // The set keeps the memory of an aborted task until it is joined.
        while self.running.try_join_next().is_some() {}
        for number in numbers {
            let (config, thread) = (self.agents[number].config.clone(), self.agents[number].thread.clone());
            self.agents[number] = self.spawn(config, thread);
        }
    }

    /// From now on, every new instance ends immediately with exit code 0.
    pub(super) fn end_jobs_at_once(&self) {
        for runtime in &self.runtimes {
            runtime.script_default(FakeScript { start: FakeStart::Ends(ExitOutcome::Code(0)), ..FakeScript::default() });
        }
    }

    /// Waits until every agent has a session with another control node than this one.
    pub(crate) async fn wait_connected_without(&self, gone: &str) {
        for agent in &self.agents {
            let mut connection = agent.connection.clone();
            let elsewhere = |now: &Connection| now.control_node.as_deref().is_some_and(|address| address != gone);
            // An agent that has stopped has already reported its error.
            let _ = connection.wait_for(elsewhere).await;
        }
    }

    /// The number of agents whose session has begun or ended since the last call.
    pub(crate) fn changed_sessions(&mut self) -> usize {
        self.agents.iter_mut().map(|agent| usize::from(agent.connection.borrow_and_update().has_changed())).sum()
    }

    pub(crate) async fn stop(mut self) {
        self.stop.cancel();
        while self.running.join_next().await.is_some() {}
    }
}

/// Starts an async runtime with one thread. A real agent has its own runtime, which runs the tasks of one assignment together.
/// A shared runtime with several threads would mix them with the tasks of thousands of other agents.
fn start_thread(stop: CancellationToken) -> Result<Handle> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    std::thread::spawn(move || runtime.block_on(stop.cancelled()));
    Ok(handle)
}
