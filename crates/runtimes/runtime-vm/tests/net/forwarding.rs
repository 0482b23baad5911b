//! Tests IP forwarding together with the cluster network, and after an upgrade.

use std::fs;

use ring_host_network::forwarding::{Forwarding, User, is_enabled};
use ring_runtime_vm::net::{Network, NetworkConfig, PacketFilter};

use super::filter::for_each_filter;
use super::world::{instance, ip, name, output};

fn rules() -> String {
    output("iptables -S 2>/dev/null; nft list ruleset 2>/dev/null; true")
}

#[test]
fn forwarding_ends_with_the_last_of_guests_and_cluster_network() {
    for_each_filter(async |config| {
        let shared = config.dir.with_file_name("shared");
        let cluster = Forwarding::new(&shared, User::ClusterNetwork);
        let network = Network::new(NetworkConfig { forwarding_dir: shared, ..config }).unwrap();
        network.attach(instance(1), &name("shop"), &[]).await.unwrap();
        cluster.enable().await.unwrap();
        network.detach(instance(1)).await.unwrap();
        assert!(is_enabled().unwrap(), "the cluster network needs forwarding, even while its tunnel is closed");
        network.attach(instance(2), &name("shop"), &[]).await.unwrap();
        cluster.release().await.unwrap();
        assert!(is_enabled().unwrap(), "the guest needs forwarding");
        network.detach(instance(2)).await.unwrap();
        assert!(!is_enabled().unwrap());
    });
}

#[test]
fn the_record_and_the_rules_of_an_earlier_release_are_taken_over_and_removed() {
    for_each_filter(async |config| {
        ip("tuntap add uplink0 mode tap");
        // With this setting, the agent adds neither rules nor a record for forwarding. The test adds those of the release.
        output("echo 1 > /proc/sys/net/ipv4/ip_forward");
        let given = Network::new(config.clone()).unwrap().attach(instance(1), &name("shop"), &[]).await.unwrap();
        fs::write(config.dir.join("host"), r#"{"range":"10.214.0.0/16","switched_on":["uplink0"]}"#).unwrap();
        output(if config.filter == Some(PacketFilter::Iptables) {
            "iptables -N RING-RVM-HOST && iptables -A RING-RVM -i uplink0 -j RING-RVM-HOST && \
             iptables -A RING-RVM-HOST -o uplink0 -j DROP"
        } else {
            "nft add rule ip ring_rvm forward iifname uplink0 oifname uplink0 drop"
        });

        let network = Network::new(config.clone()).unwrap();
        assert_eq!(network.adopt(instance(1)).await.unwrap(), given);
        let guard = output("nft list table ip ring_forwarding 2>/dev/null || iptables -S RING-FORWARDING");
        assert!(is_enabled().unwrap() && guard.contains("uplink0"), "{guard}");
        network.detach(instance(1)).await.unwrap();
        assert!(!is_enabled().unwrap());
        assert!(!rules().contains("RING") && !rules().contains("ring_"), "{}", rules());
        assert_eq!(fs::read_dir(&config.dir).unwrap().count(), 0);
    });
}
