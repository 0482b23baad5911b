//! Tests of the translation from views to scripts.

use ring_types::network::{AddressPlan, Endpoint, NodeTunnel, Peer, Service, Subnet, subnet_of};
use ring_types::{InstanceId, Name, Networks, RuntimeKind};

use super::*;

/// Each namespace has one service with one endpoint. Only `billing` runs on another node.
fn view(allow_from: &[&str]) -> NetworkView {
    let plan = AddressPlan { range: "10.160.0.0/12".parse().unwrap(), node_prefix: AddressPlan::NODE_PREFIX };
    let mut view =
        NetworkView { local: Some(LocalNetwork { plan, block: plan.blocks().next().unwrap() }), ..NetworkView::default() };
    for (namespace, address, virtual_ip) in [("shop", "10.160.0.34", "10.175.0.1"), ("billing", "10.160.8.34", "10.175.0.2")] {
        let (namespace, name, address) =
            (Name::new(namespace).unwrap(), Name::new("storefront").unwrap(), address.parse().unwrap());
        let prefix = subnet_of(address);
        view.subnets.insert(
            prefix,
            Subnet { prefix, namespace: namespace.clone(), runtime: RuntimeKind::Docker, networks: Networks::default() },
        );
        let allow_from = allow_from.iter().copied().map(str::to_owned).collect();
        let service =
            Service { virtual_ip: virtual_ip.parse().ok(), allow_from, ..Service::new(namespace.clone(), name.clone()) };
        view.services.insert((namespace.clone(), name.clone()), service);
        let instance = InstanceId(uuid::Uuid::nil());
        view.endpoints.insert(
            address,
            Endpoint {
                address,
                namespace,
                service: name,
                instance,
                slot: 0,
                ready: true,
                wanted: false,
                member: false,
                routed_ports: Vec::new(),
                host_suffix: None,
            },
        );
    }
    view
}

fn table_of(view: &NetworkView) -> Table {
    rules::build(view, view.local.unwrap(), &rules::backends(view), &cgroups::Cgroups::new())
}

#[test]
fn a_script_contains_no_names_and_no_variables() {
    let script = table_of(&view(&["shop", "billing"])).replacement();
    for text in ["shop", "billing", "storefront", "$"] {
        assert!(!script.contains(text), "{text} in {script}");
    }
}

#[test]
fn allow_from_changes_only_elements() {
    let changes = |allowed: &str| table_of(&view(&[allowed])).changes_since(&table_of(&view(&[]))).unwrap();
    assert_eq!(changes("other"), "");
    assert_eq!(changes("shop"), "add element ip ring allowed_0aa00020 { 10.160.8.34 }\n");
    assert_eq!(changes("billing"), "add element ip ring clients { 10.160.0.34 . 10.160.8.32 }\n");
    assert!(changes("*").ends_with("add element ip ring open_endpoints { 10.160.0.34 }\n"));
}

#[test]
fn a_virtual_ip_without_ready_endpoints_loses_its_chain() {
    let mut view = view(&[]);
    let old = table_of(&view);
    view.endpoints.values_mut().next().unwrap().ready = false;
    let expected = [
        "delete element ip ring virtual_ips { 10.175.0.1 : goto vip_0aaf0001 }\n",
        "flush chain ip ring vip_0aaf0001\n",
        "delete chain ip ring vip_0aaf0001\n",
    ];
    assert_eq!(table_of(&view).changes_since(&old), Some(expected.concat()));
}

#[test]
fn only_a_further_endpoint_of_a_working_virtual_ip_can_wait_for_a_batch() {
    let with_second = |first: bool, second: Option<bool>| {
        let mut view = view(&[]);
        let known = view.endpoints.values_mut().next().unwrap();
        known.ready = first;
        let added = second.map(|ready| Endpoint { address: "10.160.0.35".parse().unwrap(), slot: 1, ready, ..known.clone() });
        view.endpoints.extend(added.map(|added| (added.address, added)));
        view
    };
    let can_wait = |old: NetworkView, new: NetworkView| {
        rules::keeps_endpoints(&rules::backends(&old), &rules::backends(&new))
            && rules::differ_in_choices(&table_of(&old), &table_of(&new))
    };
    assert!(can_wait(with_second(true, Some(false)), with_second(true, Some(true))));
    assert!(!can_wait(with_second(false, Some(false)), with_second(false, Some(true))), "the first endpoint");
    assert!(!can_wait(with_second(true, Some(true)), with_second(false, Some(true))), "a removal");
}

#[test]
fn a_new_block_replaces_the_table() {
    let mut view = view(&[]);
    let old = table_of(&view);
    view.local.as_mut().unwrap().block = "10.160.8.0/21".parse().unwrap();
    assert_eq!(table_of(&view).changes_since(&old), None);
}

#[test]
fn ingress_nodes_reach_only_routed_ports_of_local_endpoints() {
    let mut view = view(&[]);
    let old = table_of(&view);
    for endpoint in view.endpoints.values_mut() {
        endpoint.routed_ports.push(8080);
    }
    let tunnel = NodeTunnel { public_key: [1; 32], port: 3032, endpoints: Vec::new(), mtu: 1420 };
    let (node, name) = (NodeId(uuid::Uuid::nil()), Name::new("edge").unwrap());
    view.peers.insert(node, Peer { node, name, block: "10.160.8.0/21".parse().unwrap(), tunnel, ingress: true });
    let expected = "add element ip ring ingress_nodes { 10.160.8.1 }\nadd element ip ring routed_ports { 10.160.0.34 . 8080 }\n";
    assert_eq!(table_of(&view).changes_since(&old).unwrap(), expected);
}

#[test]
fn only_the_blocks_of_known_nodes_and_their_virtual_ips_are_assigned() {
    let table = table_of(&view(&[]));
    let elements = |set: &str| table.sets[set].elements.iter().map(String::as_str).collect::<Vec<_>>();
    assert_eq!(elements("blocks"), ["10.160.0.0", "10.160.8.0"]);
    assert_eq!(elements("service_addresses"), ["10.175.0.1", "10.175.0.2"]);
}

#[test]
fn a_stable_virtual_ip_uses_unready_endpoints_only_without_a_ready_one() {
    let mut view = view(&[]);
    let (old, new, virtual_ip) = ([10, 160, 0, 34].into(), [10, 160, 0, 35].into(), [10, 175, 0, 1].into());
    view.endpoints.insert(new, Endpoint { address: new, ready: false, wanted: true, ..view.endpoints[&old].clone() });
    let ready = view.endpoints.remove(&old).unwrap();
    assert_eq!(rules::backends(&view).get(&virtual_ip), None);
    view.services.values_mut().for_each(|service| service.stable = true);
    assert_eq!(rules::backends(&view)[&virtual_ip], [new].into());
    view.endpoints.insert(old, ready);
    assert_eq!(rules::backends(&view)[&virtual_ip], [old].into());
}

#[test]
fn an_internal_subnet_reaches_only_the_members_of_its_network() {
    let mut view = view(&["*"]);
    let (front, back) = (vec!["front".to_owned()], vec!["back".to_owned()]);
    for (prefix, open, internal) in [("10.160.0.64/27", vec![], &back), ("10.160.8.64/27", front, &back)] {
        let (prefix, networks) = (prefix.parse().unwrap(), Networks { open, internal: internal.clone() });
        view.subnets
            .insert(prefix, Subnet { prefix, namespace: Name::new("shop").unwrap(), runtime: RuntimeKind::Docker, networks });
    }
    let table = table_of(&view);
    let elements = |set: &str| table.sets[set].elements.iter().map(String::as_str).collect::<Vec<_>>();
    assert_eq!(elements("internal_subnets"), ["10.160.0.64"]);
    assert_eq!((elements("subnets_0aa00040"), elements("allowed_0aa00040")), (vec!["10.160.0.64", "10.160.8.64"], vec![]));
    assert_eq!((elements("subnets_0aa00020"), elements("allowed_0aa00020")), (vec!["10.160.0.32"], vec!["10.160.8.34"]));
}
