//! Tests which networks and guests can reach each other.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use ring_runtime_vm::net::{Network, NetworkConfig, PacketFilter};
use ring_types::{Port, Protocol};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket};
use tokio::time::timeout;

use super::world::{DEADLINE, NEVER, NetworkNamespace, config, guest, host, instance, ip, output, outside, port};

/// Returns the packet filter programs of this host.
fn available_filters() -> Vec<PacketFilter> {
    let is_there = |program: &str| std::process::Command::new(program).arg("--version").output().is_ok();
    let all = [("iptables", PacketFilter::Iptables), ("nft", PacketFilter::Nft)];
    for (program, _) in all.iter().filter(|(program, _)| !is_there(program)) {
        ring_guard::skip(format!("{program} is not installed"));
    }
    all.into_iter().filter(|(program, _)| is_there(program)).map(|(_, filter)| filter).collect()
}

pub(crate) fn for_each_filter(test: impl AsyncFnOnce(NetworkConfig) + Clone + Send + 'static) {
    for filter in available_filters() {
        let test = test.clone();
        host(move || async move {
            let dir = tempfile::tempdir().expect("a directory");
            test(NetworkConfig { filter: Some(filter), ..config(dir.path()) }).await;
        });
    }
}

/// Replies to each client with its address.
pub(crate) async fn mirror(space: &NetworkNamespace, port: u16) {
    space
        .run(move || async move {
            let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await.expect("a free port");
            tokio::spawn(async move {
                while let Ok((mut client, from)) = listener.accept().await {
                    let _ = client.write_all(from.ip().to_string().as_bytes()).await;
                }
            });
        })
        .await;
}

/// Connects to a mirror from a namespace. Returns the reply, or None if the mirror is unreachable.
pub(crate) async fn try_connect(space: &NetworkNamespace, from: Option<Ipv4Addr>, to: (Ipv4Addr, u16)) -> Option<String> {
    connect_within(NEVER, space, from, to).await
}

/// Connects to a mirror that must be reachable, with a longer timeout.
pub(crate) async fn connect(space: &NetworkNamespace, to: (Ipv4Addr, u16)) -> String {
    connect_within(DEADLINE, space, None, to).await.unwrap_or_else(|| panic!("{to:?} is unreachable"))
}

async fn connect_within(
    limit: Duration,
    space: &NetworkNamespace,
    from: Option<Ipv4Addr>,
    to: (Ipv4Addr, u16),
) -> Option<String> {
    space
        .run(move || async move {
            let connect = async {
                let socket = TcpSocket::new_v4()?;
                if let Some(from) = from {
                    socket.bind(SocketAddr::from((from, 0)))?;
                }
                let mut stream = socket.connect(SocketAddr::from(to)).await?;
                let mut text = String::new();
                stream.read_to_string(&mut text).await?;
                std::io::Result::Ok(text)
            };
            timeout(limit, connect).await.ok()?.ok()
        })
        .await
}

#[test]
fn outbound_traffic_is_masqueraded_and_inbound_traffic_is_blocked() {
    for_each_filter(async |config| {
        let world = outside().await;
        let network = Network::new(config).unwrap();
        let one = guest(&network, instance(1), "shop", &[]).await;
        mirror(&world, 80).await;
        mirror(&one.space, 80).await;
        assert_eq!(connect(&one.space, (Ipv4Addr::new(192, 0, 2, 1), 80)).await, "192.0.2.2");
        let address = one.address();
        world.run(move || async move { drop(ip(&format!("route add {address} via 192.0.2.2"))) }).await;
        assert_eq!(try_connect(&world, None, (address, 80)).await, None, "the outside network can reach a guest");
        network.detach(instance(1)).await.unwrap();
    });
}

#[test]
fn guests_of_a_namespace_reach_each_other_and_no_others() {
    for_each_filter(async |config| {
        let network = Network::new(config).unwrap();
        let one = guest(&network, instance(1), "shop", &[]).await;
        let two = guest(&network, instance(2), "shop", &[]).await;
        let stranger = guest(&network, instance(3), "bank", &[]).await;
        for space in [&one.space, &two.space, &stranger.space] {
            mirror(space, 80).await;
        }
        let own = one.address().to_string();
        assert_eq!(connect(&one.space, (two.address(), 80)).await, own, "expected the address of the guest as source");
        assert_eq!(try_connect(&one.space, None, (stranger.address(), 80)).await, None);
        assert_eq!(try_connect(&stranger.space, None, (one.address(), 80)).await, None);
        network.detach(instance(2)).await.unwrap();
        assert_eq!(try_connect(&one.space, None, (two.address(), 80)).await, None, "a removed guest must be unreachable");
        for number in [1, 3] {
            network.detach(instance(number)).await.unwrap();
        }
    });
}

#[test]
fn a_guest_cannot_spoof_its_address() {
    for_each_filter(async |config| {
        let world = outside().await;
        let network = Network::new(config).unwrap();
        let one = guest(&network, instance(1), "shop", &[]).await;
        // The agent listens on this port, so only the check of the source address can block the connection.
        let published = Port { host_ip: "0.0.0.0".to_owned(), ..port(81, 80, Protocol::Tcp) };
        let two = guest(&network, instance(2), "shop", &[published]).await;
        mirror(&two.space, 80).await;
        network.forward(instance(2)).await.unwrap();
        let gateway = one.given.gateway;
        let stolen = two.address();
        one.space.run(move || async move { drop(ip(&format!("addr add {stolen}/32 dev eth0"))) }).await;
        let tries = one.space.run(move || async move {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind(SocketAddr::from((stolen, 0))).unwrap();
            timeout(NEVER, socket.connect(SocketAddr::from((gateway, 81)))).await.is_ok_and(|done| done.is_ok())
        });
        assert!(!tries.await, "a packet with a foreign source address was accepted");
        assert_eq!(
            connect(&one.space, (gateway, 81)).await,
            two.given.gateway.to_string(),
            "packets with the correct source address must be accepted"
        );
        drop(world);
        for number in [1, 2] {
            network.detach(instance(number)).await.unwrap();
        }
    });
}

#[test]
fn the_host_does_not_become_a_router_between_its_own_networks() {
    for_each_filter(async |config| {
        let world = outside().await;
        let inside = NetworkNamespace::new().expect("a namespace");
        ip("link add in0 type veth peer name eth0");
        ip(&format!("link set eth0 netns {}", inside.thread));
        ip("addr add 198.51.100.1/24 dev in0");
        ip("link set in0 up");
        inside
            .run(|| async {
                ip("addr add 198.51.100.2/24 dev eth0");
                ip("link set eth0 up");
                ip("route add default via 198.51.100.1");
            })
            .await;
        world.run(|| async { drop(ip("route add 198.51.100.0/24 via 192.0.2.2")) }).await;
        mirror(&world, 80).await;
        let to = (Ipv4Addr::new(192, 0, 2, 1), 80);
        let network = Network::new(config).unwrap();
        let one = guest(&network, instance(1), "shop", &[]).await;
        assert_eq!(output("cat /proc/sys/net/ipv4/ip_forward").trim(), "1");
        assert_eq!(connect(&one.space, to).await, "192.0.2.2", "the guest must reach the outside network");
        assert_eq!(try_connect(&inside, None, to).await, None, "the host forwards packets of other networks");
        network.detach(instance(1)).await.unwrap();
        assert_eq!(output("cat /proc/sys/net/ipv4/ip_forward").trim(), "0");
    });
}

/// Returns all packet filter rules, without counters and time comments.
fn all_rules(filter: PacketFilter) -> String {
    match filter {
        PacketFilter::Iptables => output("iptables -S; iptables -t nat -S; iptables -t raw -S"),
        PacketFilter::Nft => output("nft list ruleset"),
    }
}

#[test]
fn the_host_is_restored_after_the_last_guest() {
    for_each_filter(async |config| {
        let filter = config.filter.expect("the test selects a filter");
        let _world = outside().await;
        let before = (all_rules(filter), ip("route show table all"), ip("link show"));
        let network = Network::new(config.clone()).unwrap();
        for number in 1..=3 {
            network.attach(instance(number), &super::world::name(&format!("n{number}")), &[]).await.unwrap();
        }
        assert_ne!(all_rules(filter), before.0);
        for number in 1..=3 {
            network.detach(instance(number)).await.unwrap();
            network.detach(instance(number)).await.unwrap();
        }
        assert_eq!((all_rules(filter), ip("route show table all"), ip("link show")), before);
        assert_eq!(std::fs::read_dir(&config.dir).unwrap().count(), 0);
    });
}

#[test]
fn flushed_rules_are_restored_and_foreign_rules_are_unchanged() {
    host(|| async {
        if !available_filters().contains(&PacketFilter::Iptables) {
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        output("iptables -P FORWARD DROP; iptables -A FORWARD -i docker0 -j ACCEPT");
        let config = NetworkConfig { filter: Some(PacketFilter::Iptables), ..config(dir.path()) };
        let network = Network::new(config).unwrap();
        network.attach(instance(1), &super::world::name("shop"), &[]).await.unwrap();
        let rules = output("iptables -S FORWARD");
        assert!(rules.lines().nth(1).is_some_and(|first| first.ends_with("-j RING-RVM")), "{rules}");
        output("iptables -F FORWARD");
        network.attach(instance(2), &super::world::name("shop"), &[]).await.unwrap();
        assert_eq!(output("iptables -S FORWARD").matches("RING-RVM").count(), 1);
        output("iptables -A FORWARD -i docker0 -j ACCEPT");
        for number in [1, 2] {
            network.detach(instance(number)).await.unwrap();
        }
        assert_eq!(output("iptables -S FORWARD"), "-P FORWARD DROP\n-A FORWARD -i docker0 -j ACCEPT\n");
    });
}
