//! Connects micro-VMs to the network: taps, addresses, packet filter and published ports.
//!
//! Each guest has its own tap with a network of four addresses. The host is its gateway, and checks each source address against
//! the route to the tap. Packets between guests are routed, so they pass the packet filter of the host. A bridge for each
//! namespace would have these disadvantages:
//!
//! - A guest can send any frame. On a shared link, it could take over addresses and receive broadcasts.
//! - The rules would depend on whether bridged packets pass iptables on the host. Now one set of rules is enough, for iptables
//!   and nftables.
//! - A bridge forwards packets only after a delay, and a killed agent would leave it behind.
//!
//! # Reachability
//!
//! | | container engines | micro-VMs |
//! |---|---|---|
//! | instances of a namespace on one host | by the name of the deployment | by address only |
//! | instances of other namespaces | no | no |
//! | services of the host | depends on the rules of the host | no, except DNS |
//! | link-local addresses, cloud metadata services | yes | no |
//! | published ports of other namespaces | no | yes, at the address of the host |
//! | connections from outside | published ports only | published ports only, from the address of the gateway |
//! | IPv6 | none by default | none |
//!
//! A guest in the cluster network has the address that the cluster assigned. The table `ring` decides which instances it reaches.
//!
//! # Names and records
//!
//! The name of a tap is `rvm-<namespace>-<slot>`, with two hexadecimal numbers that are local to the host. Each instance has a
//! record file (see [`record`]), so that a restarted agent finds its resources. A tap remains if its VMM is killed.
//! [`Network::clean`] removes unused taps.

mod attach;
mod blocked_networks;
mod cluster;
mod dns_relay;
mod forwarder;
mod host;
mod ports;
mod range;
mod record;
mod resolver;
mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;
use std::{fmt, io};

use ipnet::Ipv4Net;
use ring_host_network::forwarding::{Forwarding, User};
use ring_runtime::{RuntimeError, RuntimeErrorKind};
use ring_types::{InstanceId, Name, Port, StartFailure};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio::sync::Mutex;

pub use cluster::ClusterGuest;
pub use forwarder::forwarder_main;
use forwarder::{Forwarder, Orders};
use host::HostNetwork;
pub(crate) use record::NetworkRecord;
use record::{RecordFiles, TapRecord};
use rules::Rules;

/// Delay before a forwarder is replaced, so that one which cannot work does not occupy a processor.
const RESTART_DELAY: Duration = Duration::from_millis(500);

/// Program that changes the packet filter of the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PacketFilter {
    /// `iptables` and `iptables-restore`.
    Iptables,
    Nft,
}

/// Configuration of the network.
#[derive(Clone, Debug)]
pub struct NetworkConfig {
    /// Directory of the records. Nothing else may use it. The runtime creates it if it is missing.
    pub dir: PathBuf,
    /// Directory of the record of IP forwarding. On a host with the cluster network, it is the directory of the network process.
    pub forwarding_dir: PathBuf,
    /// Private network for the addresses of guests, from /8 to /30. None uses the first default network that the host does not
    /// use.
    pub range: Option<Ipv4Net>,
    /// Prefix of the names of taps and packet filter rules: 1 to 4 lower-case letters and digits. ring owns all interfaces with
    /// this prefix and a dash. Two agents on one host need different prefixes.
    pub prefix: String,
    /// Name servers of the guests. None uses those of the host.
    pub dns: Option<Vec<Ipv4Addr>>,
    /// Networks that guests cannot reach. The default contains link-local addresses and cloud metadata services.
    pub blocked: Vec<Ipv4Net>,
    /// Program for the packet filter. None uses `iptables` if it exists, otherwise `nft`.
    pub filter: Option<PacketFilter>,
    /// Time after which an inactive client of a published UDP port is forgotten.
    pub udp_idle: Duration,
    /// Program and arguments of a process that calls [`forwarder_main`].
    pub forwarder_command: Vec<OsString>,
}

impl NetworkConfig {
    /// Returns the default configuration with records in `dir`.
    pub fn new(dir: PathBuf) -> Self {
        Self {
            forwarding_dir: dir.clone(),
            dir,
            range: None,
            prefix: "rvm".to_owned(),
            dns: None,
            blocked: blocked_networks::default_networks(),
            filter: None,
            udp_idle: Duration::from_secs(90),
            forwarder_command: Vec::new(),
        }
    }
}

/// Network configuration of an instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkAttachment {
    /// Name of the tap.
    pub tap: String,
    /// Hardware address in the guest: `02:` and five bytes that depend only on the instance id.
    pub mac: String,
    /// Address of the guest with its prefix length.
    pub guest: Ipv4Net,
    /// Address of the host on the tap.
    pub gateway: Ipv4Addr,
    /// Name servers. Can be empty.
    pub dns: Vec<Ipv4Addr>,
    /// Search domains.
    pub search: Vec<String>,
    /// Maximum packet size in bytes.
    pub mtu: u32,
}

/// Traffic of a tap since its creation, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Bytes received by the guest.
    pub received: u64,
    /// Bytes sent by the guest.
    pub sent: u64,
}

/// The network of all micro-VMs on this host. Only one instance may use a directory at a time.
pub struct Network {
    config: NetworkConfig,
    pub(crate) files: RecordFiles,
    pub(crate) forwarding: Forwarding,
    state: Mutex<State>,
}

/// Taps, records and rules. One lock keeps them consistent.
struct State {
    network: Option<NetworkRecord>,
    records: BTreeMap<InstanceId, TapRecord>,
    /// Instances with bound published ports.
    bound: BTreeSet<InstanceId>,
    /// The last allocated slot.
    last_slot: u32,
    /// Rules that this agent has applied.
    applied: Option<Rules>,
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Network").field("config", &self.config).finish_non_exhaustive()
    }
}

impl Network {
    /// Reads the records of earlier agents. Does not change the host.
    ///
    /// Returns [`RuntimeErrorKind::Other`] for an invalid configuration or unreadable records.
    pub fn new(config: NetworkConfig) -> Result<Self, RuntimeError> {
        let prefix = &config.prefix;
        let plain = prefix.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
        if !plain || !(1..=4).contains(&prefix.len()) {
            return Err(other(format!(
                "network of micro-VMs: the prefix '{prefix}' must have 1 to 4 lower-case letters and digits"
            )));
        }
        if let Some(range) = config.range.filter(|range| !range::is_usable(range.trunc())) {
            return Err(other(format!("network of micro-VMs: the range {range} must be a private network from /8 to /30")));
        }
        let files = RecordFiles::new(&config.dir);
        let (network, records) = files.open().map_err(|error| other(format!("network of micro-VMs: {error}")))?;
        let last = records.values().map(|record| record.slot).max().unwrap_or(0);
        // The first change of the rules must not close the ports of the guests that are adopted later.
        let serving = records.iter().filter(|(_, record)| record.forwarder.as_ref().is_some_and(Forwarder::is_alive));
        let bound = serving.map(|(instance, _)| *instance).collect();
        let state = Mutex::new(State { network, records, bound, last_slot: last, applied: None });
        let forwarding = Forwarding::new(&config.forwarding_dir, User::MicroVms);
        Ok(Self { config, files, forwarding, state })
    }

    /// Creates a tap, addresses and packet filter rules for an instance, and records its published ports. Returns the same result
    /// if they exist.
    ///
    /// Returns [`StartFailure::Network`] after an error, and removes everything.
    pub async fn attach(
        &self,
        instance: InstanceId,
        namespace: &Name,
        ports: &[Port],
    ) -> Result<NetworkAttachment, RuntimeError> {
        self.attach_with(instance, namespace, ports, None).await
    }

    /// Like [`Self::attach`], with optional settings of the cluster network. Detaches an earlier instance with the same address:
    /// the cluster assigns an address again after an exit, which is recorded before the tap is removed.
    pub async fn attach_with(
        &self,
        instance: InstanceId,
        namespace: &Name,
        ports: &[Port],
        cluster: Option<&ClusterGuest>,
    ) -> Result<NetworkAttachment, RuntimeError> {
        if let Some(cluster) = cluster {
            let owner = self.state.lock().await.owner_of(cluster.address);
            if let Some(earlier) = owner.filter(|owner| *owner != instance) {
                self.detach(earlier).await.map_err(|error| failed(instance, &io::Error::other(error.message)))?;
            }
        }
        let mut state = self.state.lock().await;
        let fresh = !state.records.contains_key(&instance);
        let attached = self.attach_locked(&mut state, instance, namespace, ports, cluster).await;
        if attached.is_err() && fresh {
            // The first error is more important. If the removal fails, the next cleanup finds the tap by its name.
            let _ = self.detach_locked(&mut state, instance).await;
        }
        attached.map_err(|error| failed(instance, &error))
    }

    /// Binds all published ports of an attached instance, and then allows guests to reach them. Also starts a DNS relay if the
    /// guest needs one. Does nothing if the ports are already bound.
    ///
    /// Returns [`StartFailure::Network`] with the port that cannot be bound.
    pub async fn forward(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let mut state = self.state.lock().await;
        let record = state.records.get(&instance).cloned().ok_or_else(|| not_attached(instance))?;
        let forwarded = async {
            if !record.forwarder.as_ref().is_some_and(Forwarder::is_alive) {
                self.start_forwarder(&mut state, instance, record).await?;
            }
            state.bound.insert(instance);
            self.update_rules(&mut state).await
        };
        forwarded.await.map_err(|error| failed(instance, &error))
    }

    /// Does nothing for a guest that needs none.
    async fn start_forwarder(&self, state: &mut State, instance: InstanceId, mut record: TapRecord) -> io::Result<()> {
        let addresses = state.addresses(&record)?;
        let relayed = self.rules(state).and_then(|rules| rules.relayed_dns().next()).filter(|_| record.cluster.is_none());
        let orders = Orders {
            record: self.files.path_of(instance),
            guest: addresses.guest.addr(),
            ports: record.ports.clone(),
            dns: relayed.map(|server| (addresses.host.addr(), server)),
            udp_idle: self.config.udp_idle,
        };
        if orders.ports.is_empty() && orders.dns.is_none() {
            return Ok(());
        }
        let (forwarder, channel) = Forwarder::spawn(&self.config.forwarder_command)?;
        record.forwarder = Some(forwarder.clone());
        self.files.save_instance(instance, &record)?;
        state.records.insert(instance, record);
        match forwarder::instruct(channel, &orders).await {
            Ok(warning) => warning
                .into_iter()
                .for_each(|error| tracing::warn!(%instance, %error, "cannot start the DNS relay for this guest")),
            Err(error) => {
                // Guests must not reach another program that has the port.
                forwarder.kill().await;
                state.bound.remove(&instance);
                return self.update_rules(state).await.and(Err(error));
            }
        }
        Ok(())
    }

    /// Replaces the forwarder of an instance each time it ends. Returns if the instance has none.
    pub async fn keep_forwarding(&self, instance: InstanceId) {
        let mut has_failed = false;
        loop {
            let recorded = self.state.lock().await.records.get(&instance).and_then(|record| record.forwarder.clone());
            let Some(forwarder) = recorded else { return };
            forwarder.wait_exit().await;
            tokio::time::sleep(RESTART_DELAY).await;
            let result = self.forward(instance).await;
            if let Err(error) = &result
                && !std::mem::replace(&mut has_failed, true)
            {
                tracing::error!(%instance, %error, "cannot open the ports of a running instance again; retrying");
            }
            has_failed = result.is_err();
        }
    }

    /// Takes over a running instance of an earlier agent. Restores missing rules and binds the ports.
    ///
    /// Returns [`RuntimeErrorKind::NotFound`] if the instance has no record. Returns [`StartFailure::Network`] if its tap is
    /// missing or a port is in use.
    pub async fn adopt(&self, instance: InstanceId) -> Result<NetworkAttachment, RuntimeError> {
        let attached = {
            let mut state = self.state.lock().await;
            let record = state.records.get(&instance).cloned().ok_or_else(|| not_attached(instance))?;
            self.adopt_locked(&mut state, &record, instance).await.map_err(|error| failed(instance, &error))?
        };
        self.forward(instance).await?;
        Ok(attached)
    }

    /// Removes the ports, the tap and the record of an instance. Succeeds if nothing exists.
    pub async fn detach(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let mut state = self.state.lock().await;
        let detached = self.detach_locked(&mut state, instance).await;
        detached.map_err(|error| other(format!("cannot remove the network of instance {instance}: {error}")))
    }

    /// Returns all instances with a network record, including those of earlier agents.
    pub async fn leftovers(&self) -> Vec<InstanceId> {
        self.state.lock().await.records.keys().copied().collect()
    }

    /// Removes the networks of all instances except `live`, and taps without a record. Returns their number.
    pub async fn clean(&self, live: &BTreeSet<InstanceId>) -> Result<usize, RuntimeError> {
        let mut removed = 0;
        for instance in self.leftovers().await.into_iter().filter(|instance| !live.contains(instance)) {
            self.detach(instance).await?;
            removed += 1;
        }
        let mut state = self.state.lock().await;
        let cleaned = self.clean_locked(&mut state).await;
        Ok(removed + cleaned.map_err(|error| other(format!("network of micro-VMs: cannot remove unused taps: {error}")))?)
    }

    /// Returns the traffic of an instance, or None if it has no tap.
    pub async fn traffic(&self, instance: InstanceId) -> Result<Option<Traffic>, RuntimeError> {
        let name = self.state.lock().await.records.get(&instance).map(|record| self.tap(record));
        let Some(name) = name else { return Ok(None) };
        let query = async { HostNetwork::open()?.interface(&name).await };
        let found = query.await.map_err(|error| other(format!("network of instance {instance}: {error}")))?;
        Ok(found.map(|tap| Traffic { received: tap.bytes.1, sent: tap.bytes.0 }))
    }
}

impl Network {
    fn tap(&self, record: &TapRecord) -> String {
        format!("{}-{:04x}-{:04x}", self.config.prefix, record.number, record.slot)
    }
}

/// Parses a network for guest addresses. Returns None if it is not a private IPv4 network from /8 to /30.
pub(crate) fn parse_range(text: &str) -> Option<Ipv4Net> {
    text.parse().ok().map(|range: Ipv4Net| range.trunc()).filter(|range| range::is_usable(*range))
}

/// Derives a locally administered unicast address from the instance id.
fn mac(instance: InstanceId) -> String {
    let digest = Sha256::digest(instance.0.as_bytes());
    digest[..5].iter().fold("02".to_owned(), |mac, byte| format!("{mac}:{byte:02x}"))
}

fn other(message: String) -> RuntimeError {
    RuntimeError::other(message)
}

fn failed(instance: InstanceId, error: &io::Error) -> RuntimeError {
    let kind = RuntimeErrorKind::Start(StartFailure::Network);
    RuntimeError::new(kind, format!("network of instance {instance}: {error}"))
}

fn not_attached(instance: InstanceId) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::NotFound, format!("instance {instance} has no network record"))
}
