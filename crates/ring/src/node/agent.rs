//! Runs the agent of a host, alone or with a control node in the same process.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use futures::future::BoxFuture;
use ring_agent::{Agent, AgentConfig, AgentError, AgentTiming, Collector, DiskRules, Gpus, HostProcess, HostRules};
use ring_cli::output::print_note;
use ring_cli::{AgentStart, ClusterJoin, NodeSettings};
use ring_server::JoinRole;
use ring_server::node::{AgentHost, JoinOptions, NodeError, host_name, join as join_cluster};
use ring_server::pki::HostRecord;
use ring_support::input;
use ring_telemetry::{OutputSender, Telemetry};
use ring_types::output::OutputBatch;
use ring_types::{RuntimeKind, Span};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::network::HostNetwork;
use super::options::host_paths;
use super::signals::Stop;
use super::{identity, ingress, leftovers, runtimes, signals, systemd};

/// Pause before a restart after an internal error. The agent then continues from its ledger.
const RESTART: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct OtlpCollector(OutputSender);

impl Collector for OtlpCollector {
    fn send(&self, batch: OutputBatch) -> BoxFuture<'_, ()> {
        Box::pin(self.0.send(batch))
    }
}

/// `ring agent start`
pub(super) async fn start(settings: &NodeSettings, args: &AgentStart) -> anyhow::Result<()> {
    let stop = signals::listen(settings)?;
    let dir = identity::open(&settings.paths, &stop.requested).await?;
    let dir = dir.ok_or_else(|| NodeError::NotJoined(settings.paths.data_dir.clone()))?;
    let control_nodes: Vec<String> = args.control_nodes.iter().map(ToString::to_string).collect();
    load_and_run(settings, (&dir, &control_nodes), false, stop).await
}

/// `joined` means that the host has just joined.
async fn load_and_run(
    settings: &NodeSettings,
    (dir, control_nodes): (&Path, &[String]),
    joined: bool,
    stop: Stop,
) -> anyhow::Result<()> {
    let host = AgentHost::load(dir, control_nodes, stop.requested.clone())?;
    if let Some(telemetry) = Telemetry::current() {
        telemetry.set_identity(host.cluster, &host.name);
    }
    run(settings, host, joined, stop, CancellationToken::new()).await
}

/// The host with the real path of its directory, for processes that outlive this one.
pub(super) fn public(settings: &NodeSettings, host: &AgentHost) -> AgentHost {
    let dir = settings.paths.data_dir.join(AgentHost::DIR);
    // They have another working directory.
    AgentHost { data_dir: std::path::absolute(&dir).unwrap_or(dir), ..host.clone() }
}

/// `ring cluster join --role agent`
pub(super) async fn join(settings: &NodeSettings, args: ClusterJoin) -> anyhow::Result<()> {
    let dir = enrol(settings, args, JoinRole::Agent, false).await?;
    load_and_run(settings, (&dir, &[]), true, signals::listen(settings)?).await
}

/// Joins the cluster, and reports what a former node has left on this host. Returns the held data directory.
pub(super) async fn enrol(settings: &NodeSettings, args: ClusterJoin, role: JoinRole, is_quiet: bool) -> anyhow::Result<PathBuf> {
    if role == JoinRole::Agent && (args.no_agent || args.plain_http || args.api_listen.is_some()) {
        bail!("--no-agent, --api-listen and --plain-http need --role control");
    }
    let options = options(settings, args, role)?;
    if let Some(problem) = leftovers::unsupervised_processes(&options.data_dir).filter(|_| options.replace.is_some()) {
        bail!(problem);
    }
    let options = JoinOptions { data_dir: identity::create(&settings.paths)?, ..options };
    let joined = join_cluster(&options).await?;
    identity::remember_current(&settings.paths);
    if !is_quiet {
        print_joined(&options, &joined.record);
    }
    leftovers::report(settings, &joined.former_nodes).await;
    Ok(options.data_dir)
}

/// Prints the name of a host that has joined. It differs from the requested name if another host has that name.
fn print_joined(options: &JoinOptions, record: &HostRecord) {
    let what = if options.role == JoinRole::Control { "control node" } else { "agent" };
    let (requested, name) = (options.name.clone().unwrap_or_else(host_name), &record.name);
    let note = match options.replace {
        Some(_) => ", and continues with the data and instances of this node".to_owned(),
        None if requested == *name => String::new(),
        None => format!(": another host has the name '{requested}'"),
    };
    print_note(&format!("This host joined the cluster as {what} '{name}'{note}."));
    tracing::info!(cluster = %record.cluster, "joined the cluster as {what} '{name}'");
}

/// The join request of this host.
fn options(settings: &NodeSettings, args: ClusterJoin, role: JoinRole) -> anyhow::Result<JoinOptions> {
    let token = match &args.token_file {
        Some(path) => join_token(path)?,
        None => args.token,
    };
    Ok(JoinOptions {
        data_dir: settings.paths.data_dir.clone(),
        addresses: args.addresses,
        token,
        role,
        name: args.name,
        advertise: args.advertise,
        api_listen: args.api_listen,
        labels: args.labels.into_iter().collect(),
        with_agent: !args.no_agent,
        replace: args.replace,
    })
}

/// Reads the join token from a file or standard input.
pub(super) fn join_token(path: &Path) -> anyhow::Result<String> {
    let read_stdin = || std::io::read_to_string(input::read_at_most(std::io::stdin(), input::MAX_SETTINGS)?.as_slice());
    let text = if path == Path::new("-") { read_stdin() } else { input::read_to_string(path) };
    let text = text.with_context(|| format!("--token-file: cannot read {}", path.display()))?;
    match text.trim() {
        "" => bail!("--token-file: {} is empty: write a token from `ring cluster token create` to it", path.display()),
        token => Ok(token.to_owned()),
    }
}

async fn announce(started: impl Future<Output = ()>, has_started: CancellationToken) {
    started.await;
    systemd::set_ready();
    has_started.cancel();
}

/// Runs the agent until `stop`. After an internal error, it restarts. If the cluster has removed the node, it returns an error.
/// `has_started` is cancelled when the agent has opened its ledger.
async fn run(
    settings: &NodeSettings,
    host: AgentHost,
    joined: bool,
    stop: Stop,
    has_started: CancellationToken,
) -> anyhow::Result<()> {
    std::fs::create_dir_all(&host.data_dir)?;
    let (held_dir, host) = (host.data_dir.clone(), public(settings, &host));
    let process = host_process(settings, &host.data_dir, stop.host.clone());
    let (is_shutdown, stop) = (stop.host, stop.requested);
    let units = systemd::keep_units(std::path::absolute(&host.data_dir)?, uses_system_docker(settings));
    let _units = AbortOnDropHandle::new(tokio::spawn(stop.clone().run_until_cancelled_owned(units)));
    let rules = rules(settings)?;
    let runtimes = runtimes::all(settings, &host).await?;
    let network = HostNetwork::start(&settings.config, &host, joined);
    let ingress = ingress::client(&settings.config, &host);
    let config = AgentConfig {
        data_dir: held_dir,
        node: host.node,
        control_addresses: host.control_addresses.clone(),
        connector: host.connector.clone(),
        runtimes,
        labels: host.labels.clone(),
        address: host.address.clone(),
        network: Some(network.network.clone()),
        ingress: Some(ingress.clone()),
        capacity: None,
        drain_on_stop: settings.config.server.agent.drain_on_stop.map(Span::duration),
        rules,
        disk: disk_rules(settings),
        timing: AgentTiming::default(),
        host: process,
        max_instances: settings.config.server.agent.max_instances,
    };
    loop {
        let mut agent = Agent::new(config.clone());
        if let Some(output) = Telemetry::current().and_then(Telemetry::output) {
            agent.export_to(Arc::new(OtlpCollector(output)));
        }
        let _ready = AbortOnDropHandle::new(tokio::spawn(announce(agent.started(), has_started.clone())));
        let ended = tokio::select! {
            ended = agent.run(stop.clone().cancelled_owned()) => ended,
            () = signals::second_signal(&stop) => {
                tracing::warn!("received a second signal: stopping immediately; the remaining instances keep running");
                return Ok(());
            }
        };
        match ended {
            Ok(()) if is_shutdown.is_cancelled() => {
                ingress.disconnect().await;
                ingress::stop(&host).await;
                network.stop().await;
                return Ok(());
            }
            Ok(()) => return Ok(()),
            Err(AgentError::Internal(what)) => tracing::error!("{what} failed because of an internal error; the agent restarts"),
            Err(error @ AgentError::NodeRemoved(_)) => {
                ingress.disconnect().await;
                ingress::stop(&host).await;
                network.remove().await;
                return Err(error.into());
            }
            Err(error) => return Err(error.into()),
        }
        tokio::select! {
            () = stop.cancelled() => return Ok(()),
            () = tokio::time::sleep(RESTART) => {}
        }
    }
}

fn uses_system_docker(settings: &NodeSettings) -> bool {
    settings.config.server.runtime.docker.host.as_deref().is_none_or(|host| host.ends_with("/run/docker.sock"))
}

/// The limits that the configuration sets for instances on this host.
fn rules(settings: &NodeSettings) -> anyhow::Result<HostRules> {
    let server = &settings.config.server;
    let off = (server.runtime.process.enabled == Some(false)).then(|| {
        (RuntimeKind::Process, "the process runtime is disabled on this node: server.runtime.process.enabled".to_owned())
    });
    let gpus = match server.agent.gpus.clone() {
        Some(ids) => Gpus::new(ids).map_err(|reason| anyhow::anyhow!("server.agent.gpus: {reason}"))?,
        None => Gpus::detect(Path::new("/")),
    };
    Ok(HostRules {
        paths: host_paths(&server.security)?,
        capabilities: server.security.allowed_capabilities.clone(),
        gpus,
        disabled_runtimes: off.into_iter().collect(),
    })
}

fn host_process(settings: &NodeSettings, data_dir: &Path, shutdown: CancellationToken) -> HostProcess {
    HostProcess {
        public_dir: Some(data_dir.to_owned()),
        shutdown,
        planned_reboot: Some(ring_config::PLANNED_REBOOT_FILE.into()),
        second_mark: Some(super::identity::second_mark(&settings.paths)),
        thaw_guard_command: vec![runtimes::SELF.into(), super::THAW_GUARD.into()],
        kills_on_memory_stall: settings.config.server.agent.kill_on_memory_stall.unwrap_or(true),
        is_shared: false,
    }
}

fn disk_rules(settings: &NodeSettings) -> DiskRules {
    let (server, defaults) = (&settings.config.server, DiskRules::default());
    DiskRules {
        clean_up: server.images.clean_up.unwrap_or(defaults.clean_up),
        keep_unused: server.images.keep_unused.unwrap_or(defaults.keep_unused),
        clean_above: server.images.clean_above,
        min_free: server.agent.min_free_disk,
        keep_logs: server.logs.keep.unwrap_or(defaults.keep_logs),
        max_log_size: server.logs.max_size.unwrap_or(defaults.max_log_size),
    }
}

/// Runs the agent in the process of a control node. If the cluster removes the node, the control node keeps running.
pub(super) async fn run_with_control_node(
    settings: NodeSettings,
    host: AgentHost,
    joined: bool,
    stop: Stop,
    has_started: CancellationToken,
) -> anyhow::Result<()> {
    match Box::pin(run(&settings, host, joined, stop.clone(), has_started)).await {
        Err(error) if matches!(error.downcast_ref(), Some(AgentError::NodeRemoved(_))) => {
            tracing::warn!("{error}; this host continues only as a control node");
            stop.requested.cancelled().await;
            Ok(())
        }
        ended => ended,
    }
}
