//! The identity and the connections of an agent on this host.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use ring_agent::{ConnectError, ControlConnector};
use ring_ca::pki::{ExpectedMember, Fingerprint, HostFiles, HostRecord};
use ring_ca::tls::{Dialer, HostTls, run_renewal};
use ring_state::HostFingerprint;
use ring_types::{ClusterId, NodeId};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;

use super::NodeError;
use super::host::route_address;
use super::renewal::RemoteSigner;
use super::rotation::{AnnouncedAuthorities, follow_rotation};

/// The data that the agent of this host needs to start.
#[derive(Clone)]
pub struct AgentHost {
    /// The cluster that the host has joined.
    pub cluster: ClusterId,
    pub node: NodeId,
    /// The name of the node.
    pub name: String,
    /// The directory for the ledger of the agent and the files of its runtimes.
    pub data_dir: PathBuf,
    /// Cluster addresses of control nodes. The agent tries them in this order.
    pub control_addresses: Vec<String>,
    /// The labels from the join command.
    pub labels: BTreeMap<String, String>,
    /// The address at which other hosts reach this node, or an empty string.
    pub address: String,
    /// Connects to control nodes.
    pub connector: Arc<dyn ControlConnector>,
}

/// The host of an agent without a control node, with the data for the renewal of its certificate.
struct LoadedAgent {
    host: AgentHost,
    tls: Arc<HostTls>,
    files: HostFiles,
    announced: watch::Receiver<AnnouncedAuthorities>,
}

/// Connects to control nodes and stores the addresses that answered, because control nodes can change over time.
struct AgentDialer {
    dialer: Dialer,
    files: HostFiles,
    /// Passes announced certificate authorities to the rotation task. A host with a control node has no such task.
    announced: watch::Sender<AnnouncedAuthorities>,
    /// The control node whose route gives the address of this host. A control node has a fixed address.
    towards: Option<String>,
}

#[async_trait]
impl ControlConnector for AgentDialer {
    async fn connect(&self, address: &str) -> Result<Channel, ConnectError> {
        let channel = self.dialer.dial(address, ExpectedMember::AnyMember).await.map_err(|e| ConnectError(e.to_string()))?;
        if let Err(error) = self.files.add_address(address) {
            tracing::warn!("could not store the address {address} of a control node: {error}");
        }
        Ok(channel)
    }

    fn fingerprint(&self) -> Option<HostFingerprint> {
        self.files
            .fingerprint()
            .inspect_err(|error| tracing::warn!("cannot determine the fingerprint of this host: {error}"))
            .ok()
    }

    fn current_address(&self) -> Option<String> {
        Some(route_address(self.towards.as_ref()?).ok()?.to_string())
    }

    fn update_authorities(&self, fingerprints: &[String], confirm: bool) {
        let parsed: Result<Vec<Fingerprint>, _> = fingerprints.iter().map(|one| one.parse()).collect();
        match parsed {
            Ok(parsed) => drop(self.announced.send_replace(AnnouncedAuthorities { wanted: parsed, confirm })),
            Err(error) => tracing::warn!("a control node announced an invalid fingerprint of an authority: {error}"),
        }
    }
}

impl AgentHost {
    /// The directory of the agent inside the data directory of the host.
    pub const DIR: &str = "agent";

    /// Reads the data directory of a joined agent, and renews its certificate until `stop`. `control_nodes` replaces the known
    /// control nodes unless it is empty.
    ///
    /// # Errors
    /// [`NodeError`] when the host has not joined as an agent.
    pub fn load(data_dir: &Path, control_nodes: &[String], stop: CancellationToken) -> Result<Self, NodeError> {
        let mut loaded = LoadedAgent::read(data_dir)?;
        if !control_nodes.is_empty() {
            control_nodes.clone_into(&mut loaded.host.control_addresses);
        }
        let source = RemoteSigner { dialer: Dialer::new(loaded.tls.clone()), files: loaded.files.clone() };
        let following = follow_rotation(loaded.tls.clone(), loaded.files.clone(), source.clone(), loaded.announced, stop.clone());
        tokio::spawn(following);
        tokio::spawn(run_renewal(loaded.tls, loaded.files, Arc::new(source), stop));
        Ok(loaded.host)
    }

    pub(super) fn from_record(
        record: &HostRecord,
        files: &HostFiles,
        dialer: Dialer,
        control_addresses: Vec<String>,
        announced: watch::Sender<AnnouncedAuthorities>,
    ) -> Option<Self> {
        Some(Self {
            cluster: record.cluster,
            node: record.node?,
            name: record.name.clone(),
            data_dir: files.data_dir().join(Self::DIR),
            control_addresses,
            labels: record.labels.clone(),
            address: own_address(record),
            connector: Arc::new(AgentDialer {
                dialer,
                files: files.clone(),
                announced,
                towards: record.control_addresses.first().filter(|_| record.member.is_none()).cloned(),
            }),
        })
    }
}

impl LoadedAgent {
    fn read(data_dir: &Path) -> Result<Self, NodeError> {
        let files = HostFiles::new(data_dir);
        let record = files.record()?.ok_or_else(|| NodeError::NotJoined(data_dir.to_owned()))?;
        if record.member.is_some() {
            let command = "ring server start";
            return Err(NodeError::WrongRole { has: "a control node", wanted: "an agent", instead: command });
        }
        let tls = Arc::new(HostTls::load(&files)?);
        let addresses = record.control_addresses.clone();
        let (sender, receiver) = watch::channel(AnnouncedAuthorities::default());
        let host = AgentHost::from_record(&record, &files, Dialer::new(tls.clone()), addresses, sender);
        let host = host.ok_or_else(|| NodeError::NotJoined(data_dir.to_owned()))?;
        Ok(Self { host, tls, files, announced: receiver })
    }
}

/// Returns the address of the control node on this host. Without one, returns the local address of the route to the cluster.
fn own_address(record: &HostRecord) -> String {
    if let Some(member) = &record.member {
        return member.address.rsplit_once(':').map_or_default(|(ip, _)| ip.to_owned());
    }
    let towards = record.control_addresses.first().and_then(|first| route_address(first).ok());
    towards.map_or_default(|ip| ip.to_string())
}
