//! Conversion of the settings, views and tunnels of the cluster network.

use ring_types::network::{
    AddressPlan, CheckTargets, Endpoint, LocalNetwork, NetworkEntry, NetworkFault, NetworkKey, NetworkUpdate, NodeNetwork,
    NodeTunnel, PathResult, Peer, PeerStatus, Service, Subnet, TunnelStatus,
};

message! {
    AddressPlan => AddressPlan { range, node_prefix }
    NodeNetwork => NodeNetwork { problem, tunnel, runtimes, host_networks, faults, silent_peers }
    NetworkFault => NetworkFault { cause, remedy }
    CheckTargets => CheckTargets { target, control_nodes }
    PathResult => PathResult { path, passed, detail, remedy }
    NodeTunnel => NodeTunnel { public_key, port, endpoints, mtu }
    NetworkUpdate => NetworkUpdate { complete, local, entries, removed }
    LocalNetwork => LocalNetwork { plan, block }
    Peer => NetworkPeer { node, name, block, tunnel, ingress }
    Subnet => NetworkSubnet { prefix, namespace, runtime ; networks }
    Service => NetworkService {
        namespace, name, virtual_ip, allow_from, aliases, stable, round_robin, follows_primary, primary ; networks
    }
    Endpoint => NetworkEndpoint { address, namespace, service, instance, slot, ready, wanted, member, routed_ports, host_suffix }
    TunnelStatus => TunnelStatus { device, port, problem, peers }
    PeerStatus => PeerStatus {
        node, name, port, endpoint, last_handshake, outbound, inbound, large_packets, round_trip, received, sent,
    }
}

oneof! {
    NetworkEntry => NetworkEntry in network_entry {
        values { Peer, Subnet, Service, Endpoint }
        records {}
        tuples {}
    }
}

oneof! {
    NetworkKey => NetworkKey in network_key {
        values { Peer, Subnet, Endpoint }
        records {}
        tuples { Service(namespace, name) }
    }
}
