//! Tests guests with addresses of the cluster network. The table `ring` does not exist here, so nothing isolates namespaces.

use std::net::Ipv4Addr;

use ring_runtime_vm::net::{ClusterGuest, Network, NetworkAttachment};
use tokio::net::TcpListener;

use super::filter::{connect, for_each_filter, mirror, try_connect};
use super::world::{connect_guest, instance, ip, name, output, outside};

const NODE: Ipv4Addr = Ipv4Addr::new(10, 160, 0, 1);

async fn attach(network: &Network, number: u128, namespace: &str, last_byte: u8) -> NetworkAttachment {
    let cluster = ClusterGuest {
        address: Ipv4Addr::new(10, 160, 0, last_byte),
        range: "10.160.0.0/12".parse().expect("a network"),
        dns: NODE,
        search: vec![format!("{namespace}.ring.internal")],
        mtu: 1420,
    };
    network.attach_with(instance(number), &name(namespace), &[], Some(&cluster)).await.expect("the instance is attached")
}

#[test]
fn only_connections_to_the_outside_are_masqueraded() {
    for_each_filter(async |config| {
        let (outside, network) = (outside().await, Network::new(config).unwrap());
        let client = connect_guest(attach(&network, 1, "a", 34).await).await;
        let server = connect_guest(attach(&network, 2, "b", 66).await).await;
        mirror(&outside, 80).await;
        mirror(&server.space, 80).await;
        assert_eq!(connect(&client.space, (server.address(), 80)).await, "10.160.0.34");
        assert_eq!(connect(&client.space, (Ipv4Addr::new(192, 0, 2, 1), 80)).await, "192.0.2.2");
    });
}

#[test]
fn guests_reach_dns_and_processes_but_no_services_of_the_host() {
    for_each_filter(async |config| {
        let (process, network) = (Ipv4Addr::new(10, 160, 0, 98), Network::new(config).unwrap());
        let dns = (NODE, ring_runtime::ClusterAttachment::DNS_PORT);
        for (address, port) in [dns, (process, 80)] {
            ip(&format!("addr add {address}/32 dev lo"));
            let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await.unwrap();
            tokio::spawn(async move { while listener.accept().await.is_ok() {} });
        }
        let guest = connect_guest(attach(&network, 1, "a", 38).await).await;
        connect(&guest.space, dns).await;
        connect(&guest.space, (process, 80)).await;
        for host in [NODE, guest.given.gateway] {
            assert_eq!(try_connect(&guest.space, None, (host, 80)).await, None, "{host}");
        }
    });
}

#[test]
fn the_next_instance_takes_over_an_address_and_keeps_it_after_a_restart() {
    for_each_filter(async |config| {
        let network = Network::new(config.clone()).unwrap();
        attach(&network, 1, "a", 38).await;
        let given = attach(&network, 2, "b", 38).await;
        assert_eq!((given.guest.to_string().as_str(), given.mtu), ("10.160.0.38/30", 1420));
        assert_eq!(given.dns, [NODE]);
        assert_eq!(given.search, ["b.ring.internal"]);
        assert_eq!(ip("addr").matches("10.160.0.37/30").count(), 1);
        network.detach(instance(1)).await.unwrap();
        drop(network);
        let restarted = Network::new(config).unwrap();
        assert_eq!(restarted.adopt(instance(2)).await.unwrap(), given);
    });
}

#[test]
fn forwarding_stays_enabled_for_the_tunnel() {
    for_each_filter(async |config| {
        ip("tuntap add ring0 mode tun");
        let network = Network::new(config).unwrap();
        attach(&network, 1, "a", 34).await;
        network.detach(instance(1)).await.unwrap();
        assert_eq!(output("cat /proc/sys/net/ipv4/ip_forward"), "1\n");
    });
}
