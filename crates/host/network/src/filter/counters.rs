//! Reads how many packets of tests the firewall of this host has dropped or rejected.

use ring_host_network::nft;

use super::table;

/// The first packets of the connections of tests, since the creation of the table.
#[derive(Clone, Copy)]
pub(crate) struct CheckCounts {
    /// The table `ring` has accepted them.
    pub(crate) entered: u64,
    /// They have not reached the end of their hook. A packet between the two readings can only lower this number.
    pub(crate) lost: u64,
}

/// None if the table is missing.
pub(crate) async fn lost_checks() -> Option<CheckCounts> {
    let entered = packets("check_entered").await?;
    Some(CheckCounts { entered, lost: entered.saturating_sub(packets("check_passed").await?) })
}

async fn packets(chain: &str) -> Option<u64> {
    nft::list("chain", table::NAME, chain).await.ok()?.split_once("counter packets ")?.1.split(' ').next()?.parse().ok()
}
