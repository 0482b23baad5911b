//! Tests TCP connections from containers to a server outside the cluster network.
//!
//! The host connects first. A server that the host cannot reach says nothing about the containers.

use std::net::{SocketAddr, SocketAddrV4, UdpSocket};
use std::time::Duration;

use futures::future::{join_all, select_ok};
use ring_types::network::{CheckTargets, NetworkFault, PathResult};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use super::firewall::Blocked;
use super::{Scene, traffic};
use crate::dns::{host_resolver, upstream_servers};

const PATH: &str = PathResult::OUTGOING;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_SERVERS: usize = 8;

pub(super) async fn check(scene: &Scene, targets: &CheckTargets) -> PathResult {
    // The stand-in is no substitute, because the rules of the engines do not apply to it.
    let containers: Vec<_> = scene.sources[..scene.containers].iter().filter(|source| !source.is_internal).collect();
    if containers.is_empty() {
        return PathResult::untested(PATH, "no container with a cluster address and an open network runs on the node");
    }
    let servers: Vec<_> = if let Some(target) = &targets.target {
        let Ok(Ok(addresses)) = timeout(LOOKUP_TIMEOUT, lookup_host(target.as_str())).await else {
            return unreachable_target(target, "the host cannot resolve the name");
        };
        addresses.collect()
    } else {
        let control_nodes = targets.control_nodes.iter().filter_map(|address| address.parse().ok());
        host_resolver().servers.into_iter().chain(upstream_servers()).chain(control_nodes).collect()
    };
    let servers: Vec<_> = servers.into_iter().filter_map(|server| outside(scene, server)).take(MAX_SERVERS).collect();
    if let (Some(target), []) = (&targets.target, &servers[..]) {
        return PathResult::untested(PATH, format!("{target} has no IPv4 address outside this host and the cluster network"));
    }
    let outcomes = join_all(servers.iter().map(|server| traffic::in_time(TcpStream::connect(*server)))).await;
    let open: Vec<_> = servers.iter().zip(&outcomes).filter(|(_, outcome)| outcome.is_ok()).map(|(server, _)| *server).collect();
    if open.is_empty() {
        return match (&targets.target, outcomes.first()) {
            (Some(target), Some(Err(error))) => unreachable_target(target, &format!("the host cannot connect either: {error}")),
            _ => PathResult::untested(PATH, "the host reaches no name server or other control node over TCP; use --target"),
        };
    }
    // One server is sufficient, because an administrator can have closed the others for containers.
    let reach_any = |source| {
        select_ok(
            open.iter().map(move |server| Box::pin(async move { traffic::connect(source, *server).await.map(|_| *server) })),
        )
    };
    let mut reached = open[0];
    for (source, outcome) in containers.iter().zip(join_all(containers.iter().copied().map(reach_any)).await) {
        match outcome.map(|(server, _)| server) {
            Ok(server) => reached = server,
            Err(error) => {
                let effect = format!("the host reaches {}, but {source} does not: {error}", open[0]);
                return scene.blame(PATH, Blocked::Outgoing, &effect).await;
            }
        }
    }
    PathResult::passed(PATH, format!("containers reach {reached}"))
}

/// None unless packets to the server leave the host without the tunnel.
fn outside(scene: &Scene, server: SocketAddr) -> Option<SocketAddrV4> {
    let SocketAddr::V4(server) = server else { return None };
    // A connected socket shows the source of the route, and sends nothing.
    let source = UdpSocket::bind("0.0.0.0:0").and_then(|socket| socket.connect(server).and_then(|()| socket.local_addr()));
    let is_own = server.ip().is_loopback() || server.ip().is_unspecified() || source.is_ok_and(|own| own.ip() == *server.ip());
    (!is_own && !scene.local.plan.range.contains(server.ip())).then_some(server)
}

/// The user expects that the target is reachable, so this is a failure.
fn unreachable_target(target: &str, reason: &str) -> PathResult {
    let remedy = "check the target, and the routes and name servers of the host".to_owned();
    PathResult::failed(PATH, NetworkFault { cause: format!("containers cannot reach {target}, because {reason}"), remedy })
}
