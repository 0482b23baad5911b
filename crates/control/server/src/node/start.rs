//! Starts a control node from its data directory.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ring_ca::pki::{HostFiles, HostRecord, MemberRecord};
use ring_ca::tls::{Dialer, HostTls};
use ring_store::{Store, StoreConfig, Upgrade};
use tokio::net::TcpListener;

use super::control_node::ControlNodeBuilder;
use super::copy_check::{CopyCheck, Place, move_node, record_start};
use super::host::{Settings, api_address, cluster_listen, secret_key};
use super::init::store_config;
use super::ports::{Ports, listen};
use super::{AgentHost, ControlNode, NodeError};

/// Settings that can differ between two starts.
#[derive(Clone, Debug)]
pub struct StartOptions {
    /// The data directory of this host.
    pub data_dir: PathBuf,
    /// The cluster address for other hosts. The default is the previous address.
    pub advertise: Option<SocketAddr>,
    /// Cluster addresses of control nodes that have moved. An empty list means the known addresses.
    pub control_nodes: Vec<String>,
    /// The listener address of the REST API. The default is the previous address.
    pub api_listen: Option<SocketAddr>,
    /// The operator confirms that the host from which the data directory comes never starts again.
    pub moved: bool,
    /// Settings for all parts of the control node.
    pub settings: Settings,
}

/// Returns true if this host belongs to a cluster.
///
/// # Errors
/// [`NodeError::Pki`] when the files of the host cannot be read.
pub fn has_joined(data_dir: &Path) -> Result<bool, NodeError> {
    Ok(HostFiles::new(data_dir).record()?.is_some())
}

impl ControlNode {
    /// Starts the control node of a data directory, like [`StartingNode`] in one step.
    ///
    /// # Errors
    /// As [`StartingNode::prepare`] and [`StartingNode::start`].
    pub async fn start(options: StartOptions) -> Result<Self, NodeError> {
        StartingNode::prepare(options).await?.start().await
    }
}

/// A control node that has passed the checks of its start, and has not changed its store yet.
pub struct StartingNode {
    builder: ControlNodeBuilder,
    config: StoreConfig,
    files: HostFiles,
    place: Place,
    cluster_port: TcpListener,
    api: ApiPort,
}

enum ApiPort {
    Open(TcpListener),
    /// The port stays closed until the end of the upgrade, so that clients try the next control node at once.
    AfterUpgrade(Upgrade, SocketAddr),
}

impl StartingNode {
    /// Checks the data directory and the ports, and migrates a copy of older data.
    ///
    /// # Errors
    /// [`NodeError`] when the host is not a control node, its data directory is a copy, a port is in use, or the data cannot be
    /// migrated.
    pub async fn prepare(options: StartOptions) -> Result<Self, NodeError> {
        Self::prepare_with(options, None).await
    }

    /// `tls` is the identity that this process already uses.
    pub(super) async fn prepare_with(options: StartOptions, tls: Option<Arc<HostTls>>) -> Result<Self, NodeError> {
        options.settings.api.check().map_err(NodeError::ApiCertificate)?;
        let files = HostFiles::new(&options.data_dir);
        let mut record = files.record()?.ok_or_else(|| NodeError::NotJoined(options.data_dir.clone()))?;
        let previous = record.clone();
        let member = update_member(&mut record, &options)?;
        let tls = tls.map_or_else(|| HostTls::load(&files).map(Arc::new), Ok)?;
        let dialer = Dialer::new(Arc::clone(&tls));
        let former = previous.member.as_ref().unwrap_or(&member);
        let place = CopyCheck { files: &files, record: &previous, member: former, options: &options, dialer }.run().await?;
        files.write_record(&record)?;
        if !options.control_nodes.is_empty() {
            record.control_addresses.clone_from(&options.control_nodes);
        }
        let advertise = member.address.parse().map_err(|_| NodeError::Advertise(format!("'{}'", member.address)))?;
        let ports = Ports::bind(cluster_listen(advertise), member.api_listen)?;
        let secret = secret_key(&files, &options.settings)?;
        // A new member has no data that could show a wrong key, and would encrypt its log with it.
        let is_new = ring_store::Store::owner(&super::host::store_dir(&options.data_dir))?.is_none();
        if is_new && files.secret_key()?.is_some_and(|received| received != secret) {
            return Err(NodeError::WrongSecretKey(files.secret_key_path()));
        }
        let mut config = store_config(&options.data_dir, &record, &secret);
        let builder = ControlNodeBuilder::new(record.clone(), files.clone(), secret, tls, options.settings.clone())?;
        (config.timing, config.compaction) = (options.settings.timing, options.settings.compaction);
        let api = match builder.prepare_upgrade(&config).await? {
            Some(upgrade) => ApiPort::AfterUpgrade(upgrade, member.api_listen),
            None => ApiPort::Open(ports.api),
        };
        Ok(Self { builder, config, files, place, cluster_port: ports.cluster, api })
    }

    /// Whether [`Self::start`] first waits until a majority of the control nodes has the data format of this program.
    pub const fn needs_upgrade(&self) -> bool {
        matches!(self.api, ApiPort::AfterUpgrade(..))
    }

    /// The data for the agent on this host, or None if this host is not a node.
    pub fn agent_host(&self) -> Option<AgentHost> {
        self.builder.agent_host()
    }

    /// Opens the store, and starts all components.
    ///
    /// # Errors
    /// [`NodeError`] when the store cannot be opened.
    pub async fn start(self) -> Result<ControlNode, NodeError> {
        let Self { builder, config, files, place, cluster_port, api } = self;
        let ports = match api {
            ApiPort::Open(api) => Ports { cluster: cluster_port, api },
            ApiPort::AfterUpgrade(upgrade, address) => {
                Ports { cluster: Box::pin(builder.run_upgrade(upgrade, cluster_port)).await?, api: listen(address)? }
            }
        };
        let store = builder.open_store(|connector| Store::open(config, connector)).await?;
        let record = builder.record.clone();
        let mut node = builder.start(store.clone(), ports)?;
        match place {
            Place::SameMachine => record_start(&files),
            Place::OtherMachine => node.spawn("the move of the node", move_node(store, files, record)),
        }
        Ok(node)
    }
}

/// Applies new addresses to the record of this member and returns it.
fn update_member(record: &mut HostRecord, options: &StartOptions) -> Result<MemberRecord, NodeError> {
    let other = NodeError::WrongRole { has: "an agent", wanted: "a control node", instead: "ring agent start" };
    let member = record.member.as_mut().ok_or(other)?;
    if let Some(advertise) = options.advertise {
        member.address = advertise.to_string();
    }
    member.api_listen = options.api_listen.unwrap_or(member.api_listen);
    let advertise = member.address.parse().map_err(|_| NodeError::Advertise(format!("'{}'", member.address)))?;
    member.api_address = api_address(member.api_listen, advertise);
    Ok(member.clone())
}
