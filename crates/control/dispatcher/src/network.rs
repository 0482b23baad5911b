//! Sends the network view to an agent, and checks the network data that the agent reports.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ring_proto::Wire;
use ring_proto::agent::v1::ControlMessage;
use ring_proto::agent::v1::control_message::Message;
use ring_types::NodeId;
use ring_types::network::{NodeNetwork, NodeTunnel};

use super::change_notifier::Topic;
use super::session_context::SessionContext;
use super::session_registry::AgentSender;

/// The shortest time between two updates for one node. Changes in this time share one message.
const UPDATE_INTERVAL: Duration = Duration::from_millis(10);

/// Sends the complete view and then its changes, until the session ends.
pub(super) async fn send_views(context: Arc<SessionContext>, node: NodeId, out: AgentSender) {
    let mut changes = context.notifier.subscribe([Topic::Network]);
    let mut sent = context.store.local_state().network_snapshot(node);
    let mut update = Some(sent.complete());
    loop {
        if let Some(update) = update
            && out.send(Ok(ControlMessage { message: Some(Message::Network(update.to_wire())) })).await.is_err()
        {
            return;
        }
        tokio::time::sleep(UPDATE_INTERVAL).await;
        if changes.next().await.is_none() {
            return;
        }
        let current = context.store.local_state().network_snapshot(node);
        update = current.changes_since(&sent);
        sent = current;
    }
}

/// Limits the reported data, because all other nodes use it. Adds the source address of the session as an endpoint: a host behind
/// NAT does not know its public address.
pub(super) fn normalize(network: &mut NodeNetwork, source: IpAddr) {
    network.host_networks.truncate(NodeNetwork::MAX_HOST_NETWORKS);
    let Some(tunnel) = &mut network.tunnel else { return network.runtimes.clear() };
    tunnel.mtu = tunnel.mtu.max(NodeTunnel::MIN_MTU);
    let observed = SocketAddr::new(source.to_canonical(), tunnel.port);
    if !tunnel.endpoints.contains(&observed) {
        tunnel.endpoints.insert(tunnel.endpoints.len().min(1), observed);
    }
    let is_remote = |ip: IpAddr| !(ip.is_loopback() || ip.is_unspecified() || ip.is_multicast());
    tunnel.endpoints.retain(|endpoint| endpoint.port() != 0 && is_remote(endpoint.ip().to_canonical()));
    tunnel.endpoints.truncate(NodeTunnel::MAX_ENDPOINTS);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_source_of_the_session_is_the_second_endpoint_and_limits_apply() {
        let at = |ip: [u8; 4]| SocketAddr::from((ip, 3032));
        let endpoints = (1..20).flat_map(|host| [at([192, 168, 0, host]), at([127, 0, 0, host])]).collect();
        let tunnel = Some(NodeTunnel { public_key: [1; 32], port: 3032, endpoints, mtu: 1 });
        let mut network = NodeNetwork { tunnel, ..NodeNetwork::default() };
        normalize(&mut network, [192, 0, 2, 1].into());
        let tunnel = network.tunnel.unwrap();
        assert_eq!(tunnel.endpoints[..3], [at([192, 168, 0, 1]), at([192, 0, 2, 1]), at([192, 168, 0, 2])]);
        assert_eq!((tunnel.endpoints.len(), tunnel.mtu), (NodeTunnel::MAX_ENDPOINTS, NodeTunnel::MIN_MTU));
    }
}
