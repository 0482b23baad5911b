//! Tests that guests cannot reach metadata services and the host.
//!
//! The tests read the default rules from the kernel. They send no packets to link-local or metadata addresses. The effect of such
//! rules is tested with a network of the test instead.

use std::net::Ipv4Addr;

use ring_runtime_vm::net::{Network, NetworkConfig, PacketFilter};
use ring_types::{Port, Protocol};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::timeout;

use super::filter::{connect, for_each_filter, mirror, try_connect};
use super::world::{DEADLINE, guest, instance, name, output, outside, port};

/// The outside network, and the address of the host in it.
const OUTSIDE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
const HOST: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 2);

const BLOCKED: [&str; 4] = ["169.254.0.0/16", "168.63.129.16/32", "100.100.100.200/32", "192.0.0.192/32"];

/// Returns the networks that a rule drops. The rule has the format of `nft -j`.
fn dropped(rule: &Value) -> Vec<String> {
    let parts = rule["expr"].as_array().expect("expressions");
    if !parts.iter().any(|part| part.get("drop").is_some()) {
        return Vec::new();
    }
    let sets = parts.iter().filter(|part| part["match"]["left"]["payload"]["field"] == "daddr");
    let elements = sets.flat_map(|part| part["match"]["right"]["set"].as_array().cloned().unwrap_or_default());
    let text = |element: Value| match &element["prefix"] {
        Value::Null => format!("{}/32", element.as_str().expect("an address")),
        prefix => format!("{}/{}", prefix["addr"].as_str().expect("an address"), prefix["len"]),
    };
    elements.map(text).collect()
}

#[test]
fn the_loaded_rules_drop_link_local_and_metadata_addresses() {
    for_each_filter(async |config| {
        let filter = config.filter.expect("the test selects a filter");
        let network = Network::new(config).unwrap();
        network.attach(instance(1), &name("shop"), &[]).await.unwrap();
        if filter == PacketFilter::Nft {
            let all: Value = serde_json::from_str(&output("nft -j list ruleset")).unwrap();
            let rules: Vec<&Value> = all["nftables"].as_array().unwrap().iter().filter_map(|one| one.get("rule")).collect();
            for chain in ["source", "forward"] {
                let found = rules.iter().filter(|rule| rule["chain"] == chain).find(|rule| !dropped(rule).is_empty());
                let mut closed = dropped(found.unwrap_or_else(|| panic!("chain {chain} blocks nothing: {all}")));
                closed.sort_by_key(|network| BLOCKED.iter().position(|one| one == network));
                assert_eq!(closed, BLOCKED, "{chain}");
            }
        } else {
            for chain in ["-t raw -S RING-RVM", "-S RING-RVM"] {
                let rules = output(&format!("iptables {chain}"));
                let lines = BLOCKED.map(|network| rules.find(&format!("-A RING-RVM -d {network} -i rvm-+ -j DROP\n")));
                let accepted = rules.find("ACCEPT").unwrap_or(usize::MAX);
                assert!(lines.iter().all(|line| line.is_some_and(|at| at < accepted)), "{rules}");
            }
        }
        network.detach(instance(1)).await.unwrap();
    });
}

#[test]
fn a_guest_reaches_published_ports_and_dns_of_its_host_and_no_other_service() {
    for_each_filter(async |config| {
        let _world = outside().await;
        let listeners =
            [TcpListener::bind((Ipv4Addr::UNSPECIFIED, 82)).await.unwrap(), TcpListener::bind((HOST, 53)).await.unwrap()];
        let network = Network::new(NetworkConfig { dns: Some(vec![HOST]), ..config }).unwrap();
        let published = Port { host_ip: "0.0.0.0".to_owned(), ..port(8080, 80, Protocol::Tcp) };
        let one = guest(&network, instance(1), "shop", &[]).await;
        let two = guest(&network, instance(2), "bank", &[published]).await;
        mirror(&two.space, 80).await;
        network.forward(instance(2)).await.unwrap();
        assert_eq!(connect(&one.space, (HOST, 8080)).await, two.given.gateway.to_string());
        let dns =
            one.space.run(|| async { timeout(DEADLINE, TcpStream::connect((HOST, 53))).await.is_ok_and(|done| done.is_ok()) });
        assert!(dns.await, "the guest cannot reach the name server of the host");
        for address in [HOST, one.given.gateway] {
            let open = one.space.run(move || async move {
                timeout(super::world::NEVER, TcpStream::connect((address, 82))).await.is_ok_and(|done| done.is_ok())
            });
            assert!(!open.await, "the guest can reach a service of the host at {address}");
        }
        network.detach(instance(2)).await.unwrap();
        let again = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 8080)).await.unwrap();
        assert_eq!(
            try_connect(&one.space, None, (HOST, 8080)).await,
            None,
            "the port is still accessible after the removal of its instance"
        );
        drop((listeners, again));
        network.detach(instance(1)).await.unwrap();
    });
}

#[test]
fn the_agent_forwards_guest_dns_queries_to_closed_networks() {
    for_each_filter(async |config| {
        let world = outside().await;
        let closed = vec![format!("{OUTSIDE}/32").parse().unwrap()];
        let network = Network::new(NetworkConfig { dns: Some(vec![OUTSIDE]), blocked: closed, ..config }).unwrap();
        let one = guest(&network, instance(1), "shop", &[]).await;
        network.forward(instance(1)).await.unwrap();
        assert_eq!(one.given.dns, [OUTSIDE]);
        for port in [53, 80] {
            mirror(&world, port).await;
        }
        world
            .run(|| async {
                let socket = UdpSocket::bind((OUTSIDE, 53)).await.expect("a free port");
                tokio::spawn(async move {
                    let mut query = [0; 512];
                    while let Ok((length, from)) = socket.recv_from(&mut query).await {
                        let _ = socket.send_to(&query[..length], from).await;
                    }
                });
            })
            .await;
        assert_eq!(connect(&one.space, (OUTSIDE, 53)).await, HOST.to_string(), "the query must come from the agent");
        let answer = one.space.run(|| async {
            let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await.expect("a socket");
            socket.connect((OUTSIDE, 53)).await.expect("a route");
            socket.send(b"query").await.expect("the query is sent");
            let mut answer = [0; 512];
            let length = timeout(DEADLINE, socket.recv(&mut answer)).await.expect("in time").expect("an answer");
            answer[..length].to_vec()
        });
        assert_eq!(answer.await, b"query");
        assert_eq!(try_connect(&one.space, None, (OUTSIDE, 80)).await, None, "another port of a blocked address is accessible");
        network.detach(instance(1)).await.unwrap();
    });
}

/// Removes the rules that an older agent did not create.
fn remove_new_rules(filter: PacketFilter) {
    match filter {
        PacketFilter::Iptables => output(
            "iptables -F INPUT; iptables -F RING-RVM-IN; iptables -X RING-RVM-IN; iptables -t nat -F PREROUTING; \
             iptables -t nat -F RING-RVM-DNS; iptables -t nat -X RING-RVM-DNS",
        ),
        PacketFilter::Nft => output("nft flush chain ip ring_rvm host; nft delete chain ip ring_rvm host"),
    };
}

/// Sends a word and waits for its echo.
async fn echo(mut stream: TcpStream) -> TcpStream {
    stream.write_all(b"word").await.expect("the word is sent");
    let mut word = [0; 4];
    timeout(DEADLINE, stream.read_exact(&mut word)).await.expect("in time").expect("an echo");
    stream
}

#[test]
fn an_agent_that_is_upgraded_closes_the_host_and_cuts_no_connection() {
    for_each_filter(async |config| {
        let world = outside().await;
        world
            .run(|| async {
                let listener = TcpListener::bind((OUTSIDE, 80)).await.expect("a free port");
                tokio::spawn(async move {
                    let (mut client, _) = listener.accept().await.expect("a client");
                    let (mut from, mut to) = client.split();
                    let _ = tokio::io::copy(&mut from, &mut to).await;
                });
            })
            .await;
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 82)).await.unwrap();
        let network = Network::new(config.clone()).unwrap();
        let one = guest(&network, instance(1), "shop", &[]).await;
        drop(network);
        remove_new_rules(config.filter.expect("the test selects a filter"));
        let gateway = one.given.gateway;
        let open = one.space.run(move || async move {
            TcpStream::connect((gateway, 82)).await.expect("the host accepts connections");
            echo(TcpStream::connect((OUTSIDE, 80)).await.expect("the outside network is reachable"))
                .await
                .into_std()
                .expect("a socket")
        });
        let open = open.await;
        let network = Network::new(config).unwrap();
        network.adopt(instance(1)).await.unwrap();
        one.space.run(move || async move { drop(echo(TcpStream::from_std(open).expect("a socket")).await) }).await;
        assert_eq!(try_connect(&one.space, None, (gateway, 82)).await, None, "the guest can reach the host");
        drop(listener);
        network.detach(instance(1)).await.unwrap();
    });
}
