//! The packet filter of the cluster network: isolation of namespaces, virtual IPs and the addresses of processes.
//!
//! The nftables table `ring` makes all decisions. The sending node rejects a forbidden connection, so the client fails at once.
//! The receiving node drops it, because its view can be older. The client then repeats its packet.

mod bridges;
mod cgroups;
mod conntrack;
mod counters;
mod host_state;
mod iptables;
mod overlap;
mod rules;
mod table;
#[cfg(test)]
mod tests;
mod tickle;

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use ring_host_network::forwarding::{Forwarding, User};
use ring_host_network::nft;
use ring_types::NodeId;
use ring_types::network::{LocalNetwork, NetworkView};

pub(crate) use cgroups::{process_cgroup, supports_processes};
pub(crate) use conntrack::has_connections;
pub(crate) use counters::{CheckCounts, lost_checks};
use host_state::HostState;
pub(crate) use overlap::find_overlap;
pub(crate) use rules::process_subnets;
use rules::{Backends, Primaries};
use table::Table;

/// Further endpoints of a working virtual IP wait for this time after a change of the table, so that they share one run of `nft`.
const BATCH_TIME: Duration = Duration::from_secs(1);

/// Checks that this process can change the packet filter. The error contains the next step.
pub(crate) fn check_requirements() -> Result<(), String> {
    if !rustix::process::geteuid().is_root() {
        return Err("the cluster network needs root: run ring as root, or set server.network.enabled = false".to_owned());
    }
    nft::path().map(drop).ok_or_else(|| "the cluster network needs the program nft: install the package nftables".to_owned())
}

/// The packet filter of this host. The rules stay in effect after a drop.
pub(crate) struct Filter {
    node: NodeId,
    forwarding: Forwarding,
    /// The content of the kernel table. None if it is unknown.
    table: Option<Table>,
    /// The last configuration of the host. None if it is unknown.
    host: Option<HostState>,
    /// All endpoints that tracked UDP flows can use. None if they are unknown.
    backends: Option<Backends>,
    /// No tracked connection leads to an earlier primary than these.
    primaries: Primaries,
    /// Whether the kernel accepts [`rules::HALF_CLOSED`]. None before the first table.
    has_timeouts: Option<bool>,
    changed_at: Instant,
    /// The table lacks endpoints that wait for the end of [`BATCH_TIME`].
    is_behind: bool,
    removed: bool,
}

impl Filter {
    /// Changes nothing on the host. `dir` stores the record of IP forwarding.
    pub(crate) fn new(dir: &Path, node: NodeId) -> Self {
        Self {
            node,
            forwarding: Forwarding::new(dir, User::ClusterNetwork),
            table: None,
            host: None,
            backends: None,
            primaries: Primaries::new(),
            has_timeouts: None,
            changed_at: Instant::now(),
            is_behind: false,
            removed: false,
        }
    }

    /// Whether the kernel has accepted the last table.
    pub(crate) fn has_table(&self) -> bool {
        self.table.is_some()
    }

    /// Whether the last view has to be applied again.
    pub(crate) const fn is_behind(&self) -> bool {
        self.is_behind
    }

    /// Applies a view. Starts no program if nothing changed.
    pub(crate) async fn apply(&mut self, view: &NetworkView) -> io::Result<()> {
        self.is_behind = false;
        let Some(local) = view.local else { return self.remove().await };
        self.removed = false;
        let backends = rules::backends(view);
        self.update_table(view, local, &backends).await?;
        let host = self.update_host(view, local).await;
        self.update_flows(local, backends).await;
        self.leave_former_primaries(rules::primaries(view)).await;
        host
    }

    /// Applies a view, and restores the rules and settings that other programs removed.
    pub(crate) async fn repair(&mut self, view: &NetworkView) -> io::Result<()> {
        if self.table.is_some() && !nft::forward_chain_drops(table::NAME).await {
            tracing::warn!("another program removed the rules of the cluster network; restoring them");
            self.table = None;
            self.backends = None;
        }
        self.host = None;
        self.apply(view).await
    }

    /// Removes the rules and the empty cgroups, including those of an earlier process.
    pub(crate) async fn remove(&mut self) -> io::Result<()> {
        if self.removed {
            return Ok(());
        }
        (self.table, self.host, self.backends) = (None, None, None);
        // The exceptions are safe only while the table exists.
        iptables::remove().await?;
        nft::apply(&nft::deletion(table::NAME)).await?;
        cgroups::remove_unused(self.node, &cgroups::Cgroups::new());
        self.forwarding.release().await?;
        self.removed = true;
        Ok(())
    }

    async fn update_table(&mut self, view: &NetworkView, local: LocalNetwork, backends: &Backends) -> io::Result<()> {
        let cgroups = cgroups::create(self.node, rules::process_subnets(view))?;
        let mut table = rules::build(view, local, backends, &cgroups);
        if self.has_timeouts.is_none() {
            self.has_timeouts = Some(nft::accepts(&format!("{}{}", nft::deletion(table::NAME), rules::HALF_CLOSED)).await);
        }
        if self.has_timeouts == Some(true) {
            table.hooks += rules::HALF_CLOSED;
        }
        if self.table.as_ref() == Some(&table) {
            return Ok(());
        }
        let is_kept = self.backends.as_ref().is_some_and(|old| rules::keeps_endpoints(old, backends));
        if is_kept
            && self.changed_at.elapsed() < BATCH_TIME
            && self.table.as_ref().is_some_and(|old| rules::differ_in_choices(old, &table))
        {
            self.is_behind = true;
            return Ok(());
        }
        let updated = match self.table.take().and_then(|old| table.changes_since(&old)) {
            Some(script) => {
                nft::apply(&script).await.inspect_err(|error| tracing::warn!(%error, "replacing the nft table")).is_ok()
            }
            None => false,
        };
        if !updated {
            nft::apply(&table.replacement()).await?;
        }
        (self.table, self.changed_at) = (Some(table), Instant::now());
        cgroups::remove_unused(self.node, &cgroups);
        Ok(())
    }

    /// An engine adds a bridge port when it starts an instance. So each change of a local endpoint repeats this step.
    async fn update_host(&mut self, view: &NetworkView, local: LocalNetwork) -> io::Result<()> {
        let host = HostState::new(view, local);
        if self.host.as_ref() == Some(&host) {
            return Ok(());
        }
        if self.host.take().is_none_or(|old| host.needs_check_since(&old)) {
            self.forwarding.enable().await?;
            host.exceptions.apply().await?;
        }
        if let Err(error) = bridges::configure(local.block).await {
            tracing::warn!(%error, "cannot configure a bridge; a container may not reach its gateway or its own virtual IP");
        }
        self.host = Some(host);
        Ok(())
    }

    /// A failure must not block the start of instances. The next call tries again.
    async fn update_flows(&mut self, local: LocalNetwork, backends: Backends) {
        if !self.backends.take().is_some_and(|old| rules::keeps_endpoints(&old, &backends))
            && let Err(error) = conntrack::delete_stale(local.plan.service_range(), backends.clone()).await
        {
            tracing::warn!(%error, "cannot delete the UDP flows of removed endpoints");
            return;
        }
        self.backends = Some(backends);
    }

    /// Connections stay while a worker has no primary, because the same one may pass its check again.
    async fn leave_former_primaries(&mut self, primaries: Primaries) {
        let has_new = primaries.iter().any(|(virtual_ip, primary)| self.primaries.get(virtual_ip) != Some(primary));
        if has_new && let Err(error) = conntrack::end_connections(primaries.clone()).await {
            tracing::warn!(%error, "cannot end the connections to a former primary");
            return;
        }
        self.primaries = primaries;
    }
}
