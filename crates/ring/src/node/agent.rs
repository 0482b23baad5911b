//! Runs the agent of a host, alone or with a control node in the same process.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use futures::future::BoxFuture;
use ring_agent::{Agent, AgentConfig, AgentError, AgentTiming, Collector, DiskRules, Gpus, HostRules};
use ring_cli::output::print_note;
use ring_cli::{AgentStart, ClusterJoin, NodeSettings};
use ring_server::JoinRole;
use ring_server::node::{AgentHost, JoinOptions, NodeError, has_joined, host_name, join as join_cluster};
use ring_server::pki::HostRecord;
use ring_telemetry::{OutputSender, Telemetry};
use ring_types::output::OutputBatch;
use ring_types::{RuntimeKind, Span};
use tokio_util::sync::CancellationToken;

use super::network::HostNetwork;
use super::options::host_paths;
use super::{ingress, leftovers, runtimes, signals};

/// Pause before a restart after an internal error. The agent then continues from its ledger.
const RESTART: Duration = Duration::from_secs(1);

#[derive(Debug)]
struct OtlpCollector(OutputSender);

impl Collector for OtlpCollector {
    fn send(&self, batch: OutputBatch) -> BoxFuture<'_, ()> {
        Box::pin(self.0.send(batch))
    }
}

/// `ring agent start`. `joined` means that the host has just joined.
pub(super) async fn start(settings: &NodeSettings, args: &AgentStart, joined: bool) -> anyhow::Result<()> {
    let stop = signals::shutdown_token()?;
    let control_nodes: Vec<String> = args.control_nodes.iter().map(ToString::to_string).collect();
    let host = AgentHost::load(&settings.paths.data_dir, &control_nodes, stop.clone())?;
    if let Some(telemetry) = Telemetry::current() {
        telemetry.set_identity(host.cluster, &host.name);
    }
    run(settings, host, joined, stop).await
}

/// `ring cluster join --role agent`
pub(super) async fn join(settings: &NodeSettings, args: ClusterJoin) -> anyhow::Result<()> {
    if args.no_agent || args.plain_http || args.api_listen.is_some() {
        bail!("--no-agent, --api-listen and --plain-http need --role control");
    }
    enrol(settings, args, JoinRole::Agent).await?;
    start(settings, &AgentStart::default(), true).await
}

/// Joins the cluster, and reports what a former node has left on this host.
pub(super) async fn enrol(settings: &NodeSettings, args: ClusterJoin, role: JoinRole) -> anyhow::Result<()> {
    let options = options(settings, args, role)?;
    if let Some(problem) = leftovers::unsupervised_processes(&options.data_dir).filter(|_| options.replace.is_some()) {
        bail!(problem);
    }
    let joined = join_cluster(&options).await?;
    print_joined(&options, &joined.record);
    leftovers::report(settings, &joined.former_nodes).await;
    Ok(())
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
fn join_token(path: &Path) -> anyhow::Result<String> {
    let text = if path == Path::new("-") { std::io::read_to_string(std::io::stdin()) } else { std::fs::read_to_string(path) };
    let text = text.with_context(|| format!("--token-file: cannot read {}", path.display()))?;
    match text.trim() {
        "" => bail!("--token-file: {} is empty: write a token from `ring cluster token create` to it", path.display()),
        token => Ok(token.to_owned()),
    }
}

/// Runs the agent until `stop`. After an internal error, it restarts. If the cluster has removed the node, it returns an error.
pub(super) async fn run(settings: &NodeSettings, host: AgentHost, joined: bool, stop: CancellationToken) -> anyhow::Result<()> {
    std::fs::create_dir_all(&host.data_dir)?;
    let rules = rules(settings)?;
    let runtimes = runtimes::all(settings, &host).await?;
    let network = HostNetwork::start(&settings.config, &host, joined);
    let ingress = ingress::client(&settings.config, &host);
    loop {
        let config = AgentConfig {
            data_dir: host.data_dir.clone(),
            node: host.node,
            control_addresses: host.control_addresses.clone(),
            connector: host.connector.clone(),
            runtimes: runtimes.clone(),
            labels: host.labels.clone(),
            address: host.address.clone(),
            network: Some(network.network.clone()),
            ingress: Some(ingress.clone()),
            capacity: None,
            drain_on_stop: settings.config.server.agent.drain_on_stop.map(Span::duration),
            rules: rules.clone(),
            disk: disk_rules(settings),
            timing: AgentTiming::default(),
            host: ring_agent::HostProcess::default(),
            max_instances: None,
        };
        let mut agent = Agent::new(config);
        if let Some(output) = Telemetry::current().and_then(Telemetry::output) {
            agent.export_to(Arc::new(OtlpCollector(output)));
        }
        let ended = tokio::select! {
            ended = agent.run(stop.clone().cancelled_owned()) => ended,
            () = signals::second_signal(&stop) => {
                tracing::warn!("received a second signal: stopping immediately; the remaining instances keep running");
                return Ok(());
            }
        };
        match ended {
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
    settings: &NodeSettings,
    host: AgentHost,
    joined: bool,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    match run(settings, host, joined, stop.clone()).await {
        Err(error) if matches!(error.downcast_ref(), Some(AgentError::NodeRemoved(_))) => {
            tracing::warn!("{error}; this host continues only as a control node");
            stop.cancelled().await;
            Ok(())
        }
        ended => ended,
    }
}

/// Returns whether this host belongs to a cluster.
pub(super) fn is_joined(settings: &NodeSettings) -> Result<bool, NodeError> {
    has_joined(&settings.paths.data_dir)
}
