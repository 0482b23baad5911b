//! Tests restarts of the agent and the removal of unused resources.

use std::collections::BTreeSet;

use ring_runtime::RuntimeErrorKind;
use ring_runtime_vm::net::{Network, NetworkConfig};
use ring_types::{Protocol, StartFailure};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use super::ports::greet;
use super::world::{config, guest, host, instance, ip, name, output, port};

fn taps() -> usize {
    ip("-o link show").lines().filter(|line| line.contains(": rvm-")).count()
}

#[test]
fn network_state_survives_an_agent_restart() {
    host(|| async {
        let dir = tempfile::tempdir().unwrap();
        let ports = [port(8080, 80, Protocol::Tcp)];
        let network = Network::new(config(dir.path())).unwrap();
        let one = guest(&network, instance(1), "shop", &ports).await;
        greet(&one.space, 80, "hello").await;
        network.forward(instance(1)).await.unwrap();
        assert_eq!(
            network.attach(instance(1), &name("shop"), &ports).await.unwrap(),
            one.given,
            "a second attach must return the same result"
        );
        // Simulates a killed agent.
        drop(network);

        let network = Network::new(config(dir.path())).unwrap();
        assert_eq!(network.leftovers().await, [instance(1)]);
        assert_eq!(network.adopt(instance(1)).await.unwrap(), one.given);
        assert_eq!(network.adopt(instance(1)).await.unwrap(), one.given);
        let mut text = String::new();
        TcpStream::connect("127.0.0.1:8080").await.unwrap().read_to_string(&mut text).await.unwrap();
        assert_eq!(text, "hello");
        assert_eq!(network.clean(&BTreeSet::from([instance(1)])).await.unwrap(), 0);
        assert_eq!(network.adopt(instance(2)).await.unwrap_err().kind, RuntimeErrorKind::NotFound);

        ip(&format!("link del {}", one.given.tap));
        let gone = network.adopt(instance(1)).await.unwrap_err();
        assert!(gone.message.contains(&one.given.tap), "{gone}");
        network.detach(instance(1)).await.unwrap();
        assert_eq!((network.leftovers().await, taps()), (Vec::new(), 0));
    });
}

#[test]
fn orphaned_resources_are_removed() {
    host(|| async {
        let dir = tempfile::tempdir().unwrap();
        ip("tuntap add other0 mode tap");
        let before = output("iptables -S 2>/dev/null || true");
        let network = Network::new(config(dir.path())).unwrap();
        for number in 1..=4 {
            network.attach(instance(number), &name("shop"), &[]).await.unwrap();
        }
        drop(network);
        // Simulates a missing record and an incomplete one.
        std::fs::remove_file(dir.path().join("net").join(instance(1).to_string())).unwrap();
        std::fs::write(dir.path().join("net").join(instance(2).to_string()), "{").unwrap();
        let network = Network::new(config(dir.path())).unwrap();
        assert_eq!(network.clean(&BTreeSet::from([instance(3)])).await.unwrap(), 3);
        assert_eq!((network.leftovers().await, taps()), (vec![instance(3)], 1));
        assert_eq!(network.clean(&BTreeSet::new()).await.unwrap(), 1);
        assert_eq!(taps(), 0);
        assert_eq!(output("iptables -S 2>/dev/null || true"), before);
        ip("link show other0");
    });
}

#[test]
fn a_range_that_the_host_uses_is_not_selected() {
    host(|| async {
        let dir = tempfile::tempdir().unwrap();
        ip("link add d0 type veth peer name d1");
        ip("link set d0 up");
        ip("link set d1 up");
        ip("addr add 10.214.7.1/24 dev d0");
        ip("route add 10.87.0.0/20 dev d0");
        let network = Network::new(config(dir.path())).unwrap();
        let given = network.attach(instance(1), &name("shop"), &[]).await.unwrap();
        assert!(given.guest.to_string().starts_with("172.26."), "{}", given.guest);
        network.detach(instance(1)).await.unwrap();

        let wanted = NetworkConfig { range: Some("10.87.8.0/24".parse().unwrap()), ..config(dir.path()) };
        let refused = Network::new(wanted).unwrap().attach(instance(2), &name("shop"), &[]).await.unwrap_err();
        assert_eq!(refused.kind, RuntimeErrorKind::Start(StartFailure::Network));
        assert!(refused.message.contains("10.87.8.0/24") && refused.message.contains("10.87.0.0/20"), "{refused}");
        let wrong = NetworkConfig { range: Some("8.8.8.0/24".parse().unwrap()), ..config(dir.path()) };
        assert!(Network::new(wrong).unwrap_err().message.contains("8.8.8.0/24"));
        assert_eq!(taps(), 0);
    });
}

#[test]
fn a_full_range_is_reported_and_conflicting_slots_are_skipped() {
    host(|| async {
        let dir = tempfile::tempdir().unwrap();
        let small = NetworkConfig { range: Some("10.9.9.0/28".parse().unwrap()), ..config(dir.path()) };
        let network = Network::new(small).unwrap();
        network.attach(instance(1), &name("shop"), &[]).await.unwrap();
        ip("link add d0 type veth peer name d1");
        ip("link set d0 up");
        ip("addr add 10.9.9.9/30 dev d0");
        for number in 2..=3 {
            let given = network.attach(instance(number), &name("shop"), &[]).await.unwrap();
            assert_ne!(given.guest.to_string(), "10.9.9.10/30");
        }
        let full = network.attach(instance(4), &name("shop"), &[]).await.unwrap_err();
        assert!(full.message.contains("10.9.9.0/28 is full"), "{full}");
        assert_eq!(taps(), 3);
        for number in 1..=3 {
            network.detach(instance(number)).await.unwrap();
        }
    });
}

#[test]
fn forwarding_stays_enabled_for_later_users() {
    host(|| async {
        let dir = tempfile::tempdir().unwrap();
        let forwards = || output("cat /proc/sys/net/ipv4/ip_forward").trim() == "1";
        let network = Network::new(config(dir.path())).unwrap();
        network.attach(instance(1), &name("shop"), &[]).await.unwrap();
        ip("tuntap add other0 mode tap");
        network.detach(instance(1)).await.unwrap();
        assert!(forwards(), "another interface may need forwarding");
        ip("link del other0");
        let network = Network::new(config(dir.path())).unwrap();
        network.clean(&BTreeSet::new()).await.unwrap();
        assert!(!forwards(), "no other interface needs forwarding");
        assert_eq!(std::fs::read_dir(dir.path().join("net")).unwrap().count(), 0);
    });
}

#[test]
fn two_hundred_life_cycles_leak_no_resources() {
    host(|| async {
        let dir = tempfile::tempdir().unwrap();
        let files = || std::fs::read_dir("/proc/self/fd").unwrap().count();
        let network = Network::new(config(dir.path())).unwrap();
        network.attach(instance(0), &name("shop"), &[]).await.unwrap();
        let (before, begun) = (files(), std::time::Instant::now());
        for number in 1..=200 {
            let ports = [port(7000, 80, Protocol::Tcp), port(7000, 53, Protocol::Udp)];
            network.attach(instance(number), &name("shop"), &ports).await.unwrap();
            network.forward(instance(number)).await.unwrap();
            network.detach(instance(number)).await.unwrap();
        }
        println!("one life cycle of a network: {:?}", begun.elapsed() / 200);
        assert_eq!(taps(), 1);
        // Other tests of this process also open files.
        assert!(files() < before + 100, "the number of open files has grown from {} to {}", before, files());
        network.detach(instance(0)).await.unwrap();
        assert_eq!(std::fs::read_dir(dir.path().join("net")).unwrap().count(), 0);
    });
}
