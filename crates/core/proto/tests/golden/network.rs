//! Examples of the cluster network.

use std::sync::Arc;

use ring_state::{ClusterMeta, Command, Deployment, Instance, Namespace, Node, Row};
use ring_types::network::{AddressPlan, Ipv4Net, NodeNetwork, NodeTunnel};
use ring_types::{NodeInfo, Revision, RuntimeKind, Specification};
use std::net::Ipv4Addr;

use crate::{AT, name, object, spec};

const fn range(second: u8) -> Ipv4Net {
    Ipv4Net::new_assert(Ipv4Addr::new(10, second, 0, 0), 12)
}

const PLAN: AddressPlan = AddressPlan { range: range(160), node_prefix: 22 };

pub(crate) fn commands() -> Vec<Command> {
    vec![
        Command::ConfigureNetwork { enabled: true, plan: Some(PLAN) },
        Command::SetNamespaceNetwork { name: name("production"), enabled: true },
    ]
}

pub(crate) fn namespace(text: &str) -> Namespace {
    Namespace {
        name: name(text),
        security: None,
        keeps_host_access: false,
        job_retention: None,
        network: false,
        created_at: AT,
        version: Revision(3),
    }
}

pub(crate) fn rows() -> [(&'static str, Row); 5] {
    let network = NodeNetwork {
        problem: Some("nft is missing".into()),
        tunnel: Some(NodeTunnel { public_key: [7; 32], port: 3032, endpoints: vec![([192, 0, 2, 1], 3033).into()], mtu: 1420 }),
        runtimes: vec![RuntimeKind::Docker, RuntimeKind::Process],
        host_networks: vec![range(48)],
        ..NodeNetwork::default()
    };
    let info = NodeInfo { network: Some(Box::new(network)), ..object::info() };
    let spec = Arc::new(Specification { allow_from: vec!["staging".into()], ..spec::plain() });
    let (virtual_ip, network_address) = (Some([10, 175, 0, 9].into()), Some([10, 160, 0, 34].into()));
    let namespace = Namespace { network: true, ..namespace("production") };
    [
        ("meta_network", Row::Meta(Arc::new(ClusterMeta { network_enabled: true, address_plan: Some(PLAN), ..object::meta() }))),
        ("namespace_network", Row::Namespace(Arc::new(namespace))),
        ("deployment_network", Row::Deployment(Arc::new(Deployment { spec, virtual_ip, ..object::deployment() }))),
        ("instance_network", Row::Instance(Arc::new(Instance { network_address, ..object::instance() }))),
        ("node_network", Row::Node(Arc::new(Node { info, block: PLAN.blocks().next(), ..object::node() }))),
    ]
}
