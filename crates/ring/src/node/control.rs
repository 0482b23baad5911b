//! Runs a control node, with or without an agent in the same process.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;

use anyhow::{Context, bail};
use ring_cli::output::print_note;
use ring_cli::{ClusterInit, ClusterJoin, NodeSettings, ServerStart};
use ring_server::JoinRole;
use ring_server::node::{
    AgentHost, ApiNotice, ControlNode, InitOptions, Settings, StartOptions, StartingNode, init as init_cluster, init_stopped,
    release_leadership,
};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::first_start::FirstStart;
use super::options::{admin_password, prepared_key, settings as node_settings, with_plain_http};
use super::signals::Stop;
use super::{agent, identity, ingress, network, signals, systemd, upgrade};

/// The cluster address of a one-node cluster. Other hosts do not need it.
const SINGLE_HOST: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), ring_server::CLUSTER_PORT);

/// The occasion of a start. It selects the messages for the user.
enum Start {
    First(FirstStart),
    Joined,
    Again,
    /// The agent already runs in these tasks.
    Upgraded(JoinSet<anyhow::Result<()>>),
}

/// `ring server start`
pub(super) async fn start(settings: &NodeSettings, args: &ServerStart) -> anyhow::Result<()> {
    let stop = signals::listen(settings)?;
    if let Some(data_dir) = identity::open(&settings.paths, &stop.requested).await? {
        let options = StartOptions {
            data_dir,
            advertise: args.advertise,
            control_nodes: args.control_nodes.iter().map(ToString::to_string).collect(),
            api_listen: args.api_listen,
            moved: args.moved,
            settings: control_settings(settings, args.plain_http)?,
        };
        let starting = StartingNode::prepare(options).await?;
        let (node, start) = if starting.needs_upgrade() {
            let mut tasks = JoinSet::new();
            let started = upgrade::start_node(settings, starting, !args.no_agent, &stop, &mut tasks).await?;
            let Some(node) = started else { return Ok(()) };
            (node, Start::Upgraded(tasks))
        } else {
            (starting.start().await?, Start::Again)
        };
        print_login_hint(settings, &node);
        return serve(settings, node, !args.no_agent, start, stop).await;
    }
    if !args.control_nodes.is_empty() {
        bail!(
            "--control-nodes needs a host that belongs to a cluster; to join a cluster, use: ring cluster join ADDRESS --token TOKEN"
        );
    }
    // A password shows that someone expects a new cluster. Otherwise the service has started before the join or without its disk.
    if systemd::supervises() && admin_password(args.admin_password_file.as_deref())?.is_none() {
        bail!(
            "{} belongs to no cluster, and the service creates none: mount its disk, or first run `ring cluster init --advertise IP` or \
             `ring cluster join`",
            settings.paths.data_dir.display()
        );
    }
    let advertise = args.advertise.unwrap_or(SINGLE_HOST);
    let mut options = init_options(settings, advertise, args.admin_password_file.as_deref(), args.plain_http)?;
    // Other commands of this user use the port from `ring init`. With a loopback address, other hosts reach the API only if the
    // configuration requests it.
    let default = if advertise.ip().is_loopback() { Ipv4Addr::LOCALHOST } else { Ipv4Addr::UNSPECIFIED };
    let listen = settings.config.listen_on_all().unwrap_or(default.into());
    let configured = settings.config.api_port().map(|port| SocketAddr::new(listen, port));
    options.api_listen = args.api_listen.or(configured);
    options.with_agent = !args.no_agent;
    options.data_dir = identity::create(&settings.paths)?;
    let (node, admin_password) = init_cluster(options).await?;
    let first =
        FirstStart { admin_password, login: login_command(settings, &node), is_single_host: advertise.ip().is_loopback() };
    serve(settings, node, true, Start::First(first), stop).await
}

/// `ring cluster init`
pub(super) async fn init(settings: &NodeSettings, args: ClusterInit) -> anyhow::Result<()> {
    let stop = signals::listen(settings)?;
    let (node, admin_password) = init_cluster(cluster_options(settings, args)?).await?;
    let first = FirstStart { admin_password, login: login_command(settings, &node), is_single_host: false };
    serve(settings, node, true, Start::First(first), stop).await
}

/// `ring host install init`. Returns the password of `admin` if it was generated.
pub(super) async fn create(settings: &NodeSettings, args: ClusterInit) -> anyhow::Result<Option<zeroize::Zeroizing<String>>> {
    Ok(init_stopped(cluster_options(settings, args)?).await?)
}

fn cluster_options(settings: &NodeSettings, args: ClusterInit) -> anyhow::Result<InitOptions> {
    let mut options = init_options(settings, args.advertise, args.admin_password_file.as_deref(), args.plain_http)?;
    options.api_listen = args.api_listen;
    if let Some(plan) = args.network_range
        && matches!(args.advertise.ip(), IpAddr::V4(address) if plan.range.contains(&address))
    {
        bail!("--network-range: {} contains the address {} of this host; choose another range", plan.range, args.advertise.ip());
    }
    options.address_plan = args.network_range;
    options.name = args.name;
    options.labels = args.labels.into_iter().collect();
    options.with_agent = !args.no_agent;
    options.data_dir = identity::create(&settings.paths)?;
    Ok(options)
}

/// `ring cluster join --role control`
pub(super) async fn join(settings: &NodeSettings, args: ClusterJoin) -> anyhow::Result<()> {
    let stop = signals::listen(settings)?;
    let node_settings = control_settings(settings, args.plain_http)?;
    let options = StartOptions {
        data_dir: agent::enrol(settings, args, JoinRole::Control, false).await?,
        advertise: None,
        control_nodes: Vec::new(),
        api_listen: None,
        moved: false,
        settings: node_settings,
    };
    let node = ControlNode::start(options).await?;
    print_login_hint(settings, &node);
    serve(settings, node, true, Start::Joined, stop).await
}

fn init_options(
    settings: &NodeSettings,
    advertise: SocketAddr,
    password: Option<&Path>,
    plain_http: bool,
) -> anyhow::Result<InitOptions> {
    Ok(InitOptions {
        data_dir: settings.paths.data_dir.clone(),
        name: None,
        advertise,
        api_listen: None,
        labels: std::collections::BTreeMap::new(),
        with_agent: true,
        address_plan: None,
        admin_password: admin_password(password)?,
        prepared_key: prepared_key(settings).context("cannot read the secret key")?,
        settings: control_settings(settings, plain_http)?,
    })
}

/// An image store on its own disk is held like the data directory.
fn control_settings(settings: &NodeSettings, plain_http: bool) -> anyhow::Result<Settings> {
    let mut found = with_plain_http(node_settings(settings)?, plain_http)?;
    if found.blobs.directory.is_absolute() {
        found.blobs.directory = identity::hold(&found.blobs.directory).context("server.image_store.directory")?;
    }
    Ok(found)
}

fn print_login_hint(settings: &NodeSettings, node: &ControlNode) {
    print_note(&format!("To log in: {}", login_command(settings, node)));
    warn_exposed(node.api_notice());
}

/// The login command. Other hosts need the fingerprint of the authority that it contains. The short form without `--host` uses
/// the current context, which can belong to another cluster.
fn login_command(settings: &NodeSettings, node: &ControlNode) -> String {
    let (login, api) = (&node.api_notice().login, node.api_address());
    if login.contains("--host") || settings.config.selects(api) {
        return login.clone();
    }
    format!("ring login --host http://{api} -u admin")
}

pub(super) fn warn_exposed(notice: &ApiNotice) {
    if notice.exposed {
        print_note(&format!("warning: {}", ApiNotice::PLAIN_HTTP_WARNING));
    }
}

/// Runs the control node and its agent. If one of them fails, the other one stops too. The agent stops first, because it may
/// drain this host, which needs a control node.
async fn serve(settings: &NodeSettings, node: ControlNode, with_agent: bool, start: Start, stops: Stop) -> anyhow::Result<()> {
    let stop = stops.requested.clone();
    identity::remember_current(&settings.paths);
    let _address = AbortOnDropHandle::new(tokio::spawn(identity::watch_address(settings.paths.clone())));
    let (stores, host_shutdown) = (node.stores(), stops.host.clone());
    // The drain of this host needs a leader that stays.
    let _leadership = AbortOnDropHandle::new(tokio::spawn(async move {
        host_shutdown.cancelled().await;
        let store = stores.borrow().clone();
        release_leadership(&store).await;
    }));
    let host = node.agent_host().filter(|_| with_agent).cloned();
    let cleanup = node.agent_host().filter(|_| !with_agent).map(|host| agent::public(settings, host)).map(|unused| {
        // Without an agent, these processes would use an outdated view for ever.
        tokio::spawn(async move { remove_daemons(&unused).await })
    });
    let joined = matches!(start, Start::Joined);
    let (first, mut tasks) = match start {
        Start::First(first) => (Some(first), JoinSet::new()),
        Start::Upgraded(tasks) => (None, tasks),
        Start::Joined | Start::Again => (None, JoinSet::new()),
    };
    let printed = first.map(|first| tokio::spawn(first.print_when_ready(&node, host.as_ref(), stop.clone())));
    match host.clone() {
        Some(host) if tasks.is_empty() => {
            tasks.spawn(agent::run_with_control_node(settings.clone(), host, joined, stops, CancellationToken::new()));
        }
        Some(_) => {}
        None => systemd::set_ready(),
    }
    let control = if host.is_some() { CancellationToken::new() } else { stop.clone() };
    let control_stop = control.clone();
    tasks.spawn(async move { Ok(node.run(control_stop.cancelled()).await?) });
    let mut result = Ok(());
    while let Some(ended) = tasks.join_next().await {
        let ended = ended.context("an internal task of this node has crashed").and_then(|ended| ended);
        stop.cancel();
        control.cancel();
        result = result.and(ended);
    }
    match &host.map(|host| agent::public(settings, &host)) {
        Some(host) if result.as_ref().is_err_and(super::was_removed) => remove_daemons(host).await,
        Some(host) if ingress::is_dev_node() => ingress::stop(host).await,
        _ => {}
    }
    if let Some(cleanup) = cleanup {
        cleanup.await.context("cannot stop the ingress process and the network process")?;
    }
    if let Some(printed) = printed {
        printed
            .await
            .context("cannot print the password of the user 'admin'; set a new one with: ring user reset-password admin")?;
    }
    result
}

/// Ends the processes that outlive an agent.
async fn remove_daemons(host: &AgentHost) {
    ingress::stop(host).await;
    network::remove_from(host).await;
}
