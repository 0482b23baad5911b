//! Confirms to a control node that this host sends nothing more to stopping instances.

use std::net::Ipv4Addr;

use ring_proto::agent::v1::Removal;
use ring_types::UpdatePolicy;
use tokio::time::timeout;

use super::wire;
use crate::context::Context;

/// Waits for the ingress and the cluster network, until the shutdown delay has ended anyway.
pub(super) async fn confirm(context: &Context, removal: &Removal) -> Result<(), String> {
    let instances: Vec<_> = removal.instance_ids.iter().map(|id| wire::instance(id)).collect::<Result<_, _>>()?;
    let addresses: Vec<_> = removal.addresses.iter().copied().map(Ipv4Addr::from).collect();
    let routes = async { if removal.has_routes { context.ingress.wait_unused(&instances).await } else { Ok(()) } };
    let names = async {
        match context.network.as_ref().filter(|_| !addresses.is_empty()) {
            Some(network) => network.wait_unused(&addresses).await,
            None => Ok(()),
        }
    };
    let both = timeout(UpdatePolicy::STOP_DELAY.duration(), futures::future::try_join(routes, names)).await;
    both.map_err(|_| "the instances still have clients on this node".to_owned())?.map(drop)
}
