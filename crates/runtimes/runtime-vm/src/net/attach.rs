//! Attaches and detaches instances while the state is locked.

use std::collections::BTreeSet;
use std::io;
use std::net::Ipv4Addr;

use ring_types::{InstanceId, Name, Port};

use super::host::{HostNetwork, UsedNetwork};
use super::range::{self, Addresses};
use super::record::{NetworkRecord, TapRecord};
use super::resolver::{self, Resolver};
use super::rules::{PublishedPort, Rules};
use super::{ClusterGuest, Network, NetworkAttachment, PacketFilter, State, mac};

impl Network {
    pub(super) async fn attach_locked(
        &self,
        state: &mut State,
        instance: InstanceId,
        namespace: &Name,
        ports: &[Port],
        cluster: Option<&ClusterGuest>,
    ) -> io::Result<NetworkAttachment> {
        let host = HostNetwork::open()?;
        let known = state.records.get(&instance).cloned();
        let used = host.used().await?;
        self.prepare_host(state, &host, &used).await?;
        let record = match known {
            Some(record) => TapRecord { ports: ports.to_vec(), ..record },
            None => self.allocate_slot(state, &host, &used, namespace, ports, cluster).await?,
        };
        self.files.save_instance(instance, &record)?;
        state.records.insert(instance, record.clone());
        let (name, addresses) = (self.tap(&record), state.addresses(&record)?);
        let existing = host.interface(&name).await?;
        let complete = existing.is_some_and(|tap| used.contains(&tap_network(tap.index, addresses)));
        if !complete {
            // The tap can be incomplete after a crash, or belong to an earlier instance with the same slot.
            host.remove(&name).await?;
            host.make_tap(&name, addresses.host, record.mtu)
                .await
                .map_err(|error| with_context(&format!("tap {name}"), &error))?;
        }
        self.apply_rules(state).await?;
        self.forwarding.enable().await?;
        Ok(self.attached(instance, &record, addresses))
    }

    pub(super) async fn adopt_locked(
        &self,
        state: &mut State,
        record: &TapRecord,
        instance: InstanceId,
    ) -> io::Result<NetworkAttachment> {
        let (name, addresses) = (self.tap(record), state.addresses(record)?);
        if HostNetwork::open()?.interface(&name).await?.is_none() {
            return Err(io::Error::other(format!("tap {name} not found")));
        }
        self.apply_rules(state).await?;
        self.forwarding.enable().await?;
        Ok(self.attached(instance, record, addresses))
    }

    pub(super) async fn detach_locked(&self, state: &mut State, instance: InstanceId) -> io::Result<()> {
        let Some(record) = state.records.get(&instance) else { return Ok(()) };
        if let Some(forwarder) = &record.forwarder {
            forwarder.kill().await;
        }
        HostNetwork::open()?.remove(&self.tap(record)).await?;
        self.files.delete_instance(instance)?;
        state.records.remove(&instance);
        state.bound.remove(&instance);
        if state.records.is_empty() {
            return self.restore_host(state).await;
        }
        self.update_rules(state).await
    }

    /// Updates the packet filter if the rules have changed.
    pub(super) async fn update_rules(&self, state: &mut State) -> io::Result<()> {
        if self.rules(state) == state.applied { Ok(()) } else { self.apply_rules(state).await }
    }

    /// Removes taps without a record. If no instance remains, also restores the host.
    pub(super) async fn clean_locked(&self, state: &mut State) -> io::Result<usize> {
        let host = HostNetwork::open()?;
        let known: BTreeSet<String> = state.records.values().map(|record| self.tap(record)).collect();
        let mut removed = 0;
        for tap in host.interfaces().await?.into_iter().filter(|one| self.is_ours(&one.name) && !known.contains(&one.name)) {
            host.remove(&tap.name).await?;
            removed += 1;
        }
        if state.records.is_empty() {
            self.restore_host(state).await?;
        }
        Ok(removed)
    }

    fn is_ours(&self, name: &str) -> bool {
        name.strip_prefix(&self.config.prefix).is_some_and(|rest| rest.starts_with('-'))
    }

    fn attached(&self, instance: InstanceId, record: &TapRecord, addresses: Addresses) -> NetworkAttachment {
        let found = match &record.cluster {
            Some(cluster) => Resolver { servers: vec![cluster.dns], search: cluster.search.clone() },
            None => self.resolver(),
        };
        NetworkAttachment {
            tap: self.tap(record),
            mac: mac(instance),
            guest: addresses.guest,
            gateway: addresses.host.addr(),
            dns: found.servers,
            search: found.search,
            mtu: record.mtu,
        }
    }

    fn resolver(&self) -> Resolver {
        let mut found = resolver::host_resolver();
        if let Some(servers) = &self.config.dns {
            found.servers.clone_from(servers);
        }
        found
    }

    /// Chooses the address range for the first guest, and reserves it.
    async fn prepare_host(&self, state: &mut State, host: &HostNetwork, used: &[UsedNetwork]) -> io::Result<()> {
        self.hand_over_forwarding(&mut state.network).await?;
        if state.records.is_empty() || state.network.is_none() {
            let range = self.choose_range(used, &self.interfaces(host).await?)?;
            let network = NetworkRecord { range, switched_on: None };
            // The record is written first, so that the changes are always reverted.
            self.files.save_network(Some(&network))?;
            state.network = Some(network);
        }
        let Some(network) = &state.network else { return Ok(()) };
        host.reserve(network.range).await
    }

    async fn interfaces(&self, host: &HostNetwork) -> io::Result<BTreeSet<u32>> {
        let all = host.interfaces().await?;
        Ok(all.into_iter().filter(|one| self.is_ours(&one.name)).map(|one| one.index).collect())
    }

    fn choose_range(&self, used: &[UsedNetwork], ours: &BTreeSet<u32>) -> io::Result<ipnet::Ipv4Net> {
        if let Some(range) = self.config.range {
            let range = range.trunc();
            return range::conflict(range, used, ours).map_or(Ok(range), |conflict| {
                let message = format!(
                    "the configured range {range} overlaps {}, which this host uses; configure another range",
                    conflict.network
                );
                Err(io::Error::other(message))
            });
        }
        let candidates = range::CANDIDATES.iter().filter_map(|range| range.parse().ok());
        let mut free = candidates.filter(|range| range::conflict(*range, used, ours).is_none());
        free.next().ok_or_else(|| {
            let message = "this host uses all default ranges; set server.runtime.cloud_hypervisor.network.address_range";
            io::Error::other(message)
        })
    }

    /// Allocates a slot for a new instance.
    async fn allocate_slot(
        &self,
        state: &mut State,
        host: &HostNetwork,
        used: &[UsedNetwork],
        namespace: &Name,
        ports: &[Port],
        cluster: Option<&ClusterGuest>,
    ) -> io::Result<TapRecord> {
        let Some(network) = &state.network else { return Err(io::Error::other("no address range is selected")) };
        let (range, ours) = (network.range, self.interfaces(host).await?);
        let occupied: BTreeSet<u32> = state.records.values().map(|record| record.slot).collect();
        // Skips networks that the host uses since the range was chosen. Routes that cover the whole range do not count.
        let inside: Vec<UsedNetwork> =
            used.iter().filter(|one| one.network != range && range.contains(&one.network)).cloned().collect();
        let free = |one: Addresses| range::conflict(one.guest.trunc(), &inside, &ours).is_none();
        let slot = range::free_slot(range, &occupied, state.last_slot, free).ok_or_else(|| {
            io::Error::other(format!("the range {range} is full: it has {}", ring_types::counted(occupied.len(), "instance")))
        })?;
        state.last_slot = slot;
        let number = state.number(namespace)?;
        let mtu = match cluster {
            Some(cluster) => u32::from(cluster.mtu),
            None => host.uplink_mtu().await?,
        };
        Ok(TapRecord {
            namespace: namespace.to_string(),
            number,
            slot,
            ports: ports.to_vec(),
            mtu,
            cluster: cluster.cloned(),
            forwarder: None,
        })
    }

    pub(super) fn rules(&self, state: &State) -> Option<Rules> {
        let network = state.network.as_ref()?;
        let bound = state.bound.iter().filter_map(|instance| state.records.get(instance));
        Some(Rules {
            prefix: self.config.prefix.clone(),
            range: network.range,
            namespaces: state.records.values().map(|record| record.number).collect(),
            cluster: state.records.values().filter_map(|record| record.cluster.clone()).collect(),
            blocked: self.config.blocked.clone(),
            dns: self.resolver().servers,
            published: bound.flat_map(|record| &record.ports).filter_map(PublishedPort::new).collect(),
        })
    }

    fn filter(&self) -> io::Result<PacketFilter> {
        let configured = self.config.filter;
        let mut all = PacketFilter::installed().filter(|filter| configured.is_none_or(|configured| *filter == configured));
        all.next().ok_or_else(|| {
            let missing = configured.map_or("neither iptables nor nft", |configured| match configured {
                PacketFilter::Iptables => "no iptables",
                PacketFilter::Nft => "no nft",
            });
            io::Error::other(format!("this host has {missing}; micro-VMs need it for outgoing connections: install it"))
        })
    }

    /// Applies the packet filter rules if they are missing or have changed.
    async fn apply_rules(&self, state: &mut State) -> io::Result<()> {
        // The new rules replace those with which an earlier release has kept the host from routing.
        self.hand_over_forwarding(&mut state.network).await?;
        let Some(rules) = self.rules(state) else { return Ok(()) };
        let filter = self.filter()?;
        if state.applied.as_ref() == Some(&rules) && filter.is_applied(&rules).await? {
            return Ok(());
        }
        state.applied = None;
        filter.apply(&rules).await?;
        state.applied = Some(rules);
        Ok(())
    }

    /// Reverts all changes of the host after the last instance was removed.
    async fn restore_host(&self, state: &mut State) -> io::Result<()> {
        self.hand_over_forwarding(&mut state.network).await?;
        if let Some(rules) = self.rules(state) {
            HostNetwork::open()?.release(rules.range).await?;
            state.applied = None;
            for filter in PacketFilter::installed() {
                filter.remove(&rules).await?;
            }
            self.files.save_network(None)?;
            state.network = None;
        }
        // Without a record, forwarding can still be enabled for an interface that has disappeared since.
        self.forwarding.release().await
    }
}

impl State {
    /// Returns the number of a namespace on this host. A namespace without instances gets a free number.
    fn number(&self, namespace: &Name) -> io::Result<u16> {
        let mut records = self.records.values();
        if let Some(record) = records.find(|record| record.namespace == namespace.as_str()) {
            return Ok(record.number);
        }
        let used: BTreeSet<u16> = self.records.values().map(|record| record.number).collect();
        (1..=u16::MAX).find(|number| !used.contains(number)).ok_or_else(|| io::Error::other("too many namespaces"))
    }

    /// Returns the instance with an address of the cluster network.
    pub(super) fn owner_of(&self, address: Ipv4Addr) -> Option<InstanceId> {
        self.records.iter().find_map(|(instance, record)| (record.cluster.as_ref()?.address == address).then_some(*instance))
    }

    pub(super) fn addresses(&self, record: &TapRecord) -> io::Result<Addresses> {
        if let Some(cluster) = &record.cluster {
            return Ok(cluster.addresses());
        }
        let addresses = self.network.as_ref().and_then(|network| range::addresses(network.range, record.slot));
        addresses.ok_or_else(|| io::Error::other("its address is outside of the current range"))
    }
}

/// Returns the network entry of a correctly configured tap.
fn tap_network(index: u32, addresses: Addresses) -> UsedNetwork {
    UsedNetwork { network: addresses.host.trunc(), interface: Some(index), unreachable: false }
}

fn with_context(what: &str, error: &io::Error) -> io::Error {
    let hint = match error.kind() {
        io::ErrorKind::PermissionDenied => " (the agent needs CAP_NET_ADMIN and /dev/net/tun)",
        _ => "",
    };
    io::Error::new(error.kind(), format!("{what}: {error}{hint}"))
}
