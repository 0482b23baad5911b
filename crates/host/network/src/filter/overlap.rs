//! Reports hosts outside the cluster network that use its range. They can be behind a gateway, so only their packets reveal them.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use ring_host_network::nft;
use ring_types::network::NetworkView;

use super::table;

/// The number of addresses in a message.
const NAMED: usize = 3;

/// Describes the overlap, with the next step. None if the packet filter has seen no such host in the last ten minutes.
pub(crate) async fn find_overlap(view: &NetworkView) -> Option<String> {
    let listing = nft::list("set", table::NAME, "outsiders").await.ok()?;
    describe(view, &addresses(&listing))
}

fn addresses(listing: &str) -> BTreeSet<Ipv4Addr> {
    listing.split([' ', ',', '\t', '\n']).filter_map(|word| word.parse().ok()).collect()
}

fn describe(view: &NetworkView, outsiders: &BTreeSet<Ipv4Addr>) -> Option<String> {
    let (range, blocks) = (view.local?.plan.range, view.assigned_blocks());
    let is_assigned =
        |address: &Ipv4Addr| blocks.iter().any(|block| block.contains(address)) || view.virtual_ips().any(|one| one == *address);
    let (dropped, working): (Vec<Ipv4Addr>, Vec<Ipv4Addr>) = outsiders.iter().copied().partition(is_assigned);
    // A reload of a firewall deletes the source NAT of a node for seconds. Its instances then look like outside hosts.
    let sender = |address: &Ipv4Addr| view.peers.values().find(|peer| peer.block.contains(address) && !view.is_local(*address));
    let senders: Option<Vec<_>> = dropped.iter().map(sender).collect();
    let exception = senders.unwrap_or_default().first().map(|peer| {
        format!(
            "if the firewall of '{}' was reloaded, they can come from its instances, so check again in ten minutes; otherwise, ",
            peer.name
        )
    });
    let (found, effect) = if dropped.is_empty() {
        (working, "its traffic passes until the cluster assigns its addresses")
    } else {
        (dropped, "this host drops its packets, because the cluster has assigned its addresses")
    };
    let named: Vec<_> = found.iter().take(NAMED).map(ToString::to_string).collect();
    (!named.is_empty()).then(|| {
        format!(
            "the range {range} overlaps another network with {}: {effect}; {}choose another range with `ring network enable \
             --range RANGE`",
            named.join(", "),
            exception.unwrap_or_default()
        )
    })
}

#[cfg(test)]
mod tests {
    use ring_types::network::LocalNetwork;

    use super::*;

    #[test]
    fn dropped_addresses_are_named_first() {
        let local = LocalNetwork { plan: "10.160.0.0/12".parse().unwrap(), block: "10.160.0.0/21".parse().unwrap() };
        let view = NetworkView { local: Some(local), ..NetworkView::default() };
        let report = |elements: &str| describe(&view, &addresses(&format!("set outsiders {{\n\tsize 64\n{elements}\n}}")));
        assert_eq!(report(""), None);
        assert!(report("elements = { 10.164.0.5 expires 9m }").unwrap().contains("with 10.164.0.5: its traffic passes"));
        let both = report("elements = { 10.164.0.5 expires 9m,\n\t10.160.0.5 expires 1m }").unwrap();
        assert!(both.contains("with 10.160.0.5: this host drops") && !both.contains("firewall"), "{both}");
    }
}
