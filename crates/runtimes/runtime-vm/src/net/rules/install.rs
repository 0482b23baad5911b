//! Writes the rules to the packet filter of the host, and removes them.

use std::io;

use futures::future::try_join_all;
use ring_host_network::{iptables, nft};

use super::{Jump, Rules};
use crate::net::PacketFilter;

impl PacketFilter {
    /// Returns the available programs in order of preference.
    pub(crate) fn installed() -> impl Iterator<Item = Self> {
        [iptables::path().map(|_| Self::Iptables), nft::path().map(|_| Self::Nft)].into_iter().flatten()
    }

    pub(in crate::net) async fn apply(self, rules: &Rules) -> io::Result<()> {
        match self {
            Self::Iptables => iptables::restore(&rules.for_iptables(&missing_jumps(rules).await?)).await,
            Self::Nft => nft::apply(&rules.for_nft()).await,
        }
    }

    /// Returns whether the applied rules still exist. Other programs can flush the packet filter.
    pub(in crate::net) async fn is_applied(self, rules: &Rules) -> io::Result<bool> {
        match self {
            Self::Iptables => Ok(missing_jumps(rules).await?.is_empty()),
            Self::Nft => Ok(nft::forward_chain_drops(&rules.table()).await),
        }
    }

    /// Removes all rules of micro-VMs. Succeeds if there are none.
    pub(in crate::net) async fn remove(self, rules: &Rules) -> io::Result<()> {
        if self == Self::Nft {
            return nft::delete_table(&rules.table()).await;
        }
        for jump in rules.jumps() {
            iptables::delete_rule(jump.table, &jump.rule()).await?;
        }
        for (table, chain) in rules.chains() {
            iptables::delete_chain(table, &chain).await?;
        }
        Ok(())
    }
}

async fn missing_jumps(rules: &Rules) -> io::Result<Vec<Jump>> {
    let jumps = rules.jumps();
    let found = try_join_all(jumps.iter().map(exists)).await?;
    Ok(jumps.into_iter().zip(found).filter_map(|(jump, exists)| (!exists).then_some(jump)).collect())
}

async fn exists(jump: &Jump) -> io::Result<bool> {
    iptables::has_rule(jump.table, &jump.rule()).await
}
