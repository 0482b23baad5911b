//! Connects two containers without ring. Only the route between their hosts differs between the measurements.

use anyhow::{Context, Result};
use ring_testkit::lab::IMAGE;
use ring_testkit::work::IN_TIME;
use ring_testkit::{Lab, Process, wait};

use super::{HOSTS, newest_containers, shell, traffic};
use crate::table::Table;

/// Adds the rows for plain TCP, VXLAN and wireguard-go, and compares them with `ring_rate` in Gbit/s.
pub(super) fn measure(lab: &Lab, table: &mut Table, rounds: usize, ring_rate: f64) -> Result<()> {
    for (own, host) in HOSTS.into_iter().enumerate() {
        let (subnet, routed) =
            (format!("--subnet=192.168.{own}.0/24"), "--opt=com.docker.network.bridge.enable_ip_masquerade=false");
        lab.docker(host).ok(["network", "create", &subnet, routed, "baseline"])?;
        lab.docker(host).ok(["run", "--detach", "--network=baseline", IMAGE, "sleep", "3600"])?;
    }
    let pair = newest_containers(lab, "192.168.1.2".to_owned())?;
    let mut row = |name: &str, mtu: u16, script: &str| -> Result<()> {
        on_both_hosts(lab, script)?;
        for place in [&pair.client, &pair.server] {
            shell(place, &format!("ip link set eth0 mtu {mtu}"))?;
        }
        let rate = traffic(lab, table, name, &pair, rounds)?;
        table.compare("throughput", name, ring_rate / rate);
        Ok(())
    };
    let plain = "iptables --wait -I FORWARD -s 192.168.0.0/23 -j ACCEPT
        ip route add 192.168.$peer.0/24 via $remote";
    row("TCP, not encrypted", 1500, plain)?;
    let vxlan = "ip link add vx0 up type vxlan id 1 remote $remote dstport 4789 dev eth0
        ip address add 192.168.9.1$own/24 dev vx0
        ip route replace 192.168.$peer.0/24 via 192.168.9.1$peer";
    row("VXLAN, not encrypted", 1450, vxlan)?;
    let devices = [start_wireguard(lab, 0)?, start_wireguard(lab, 1)?];
    on_both_hosts(lab, "umask 077; wg genkey > key$own")?;
    let wireguard = "wg set $device listen-port 51820 private-key key$own
        wg set $device peer $(wg pubkey < key$peer) endpoint $remote:51820 allowed-ips 192.168.$peer.0/24
        ip link set $device up
        ip route replace 192.168.$peer.0/24 dev $device";
    let result = row("wireguard-go", 1420, wireguard);
    for device in devices {
        device.stop(IN_TIME)?;
    }
    result
}

/// Runs a script with the numbers of both hosts, the address of the other host, and the name of the WireGuard device.
fn on_both_hosts(lab: &Lab, script: &str) -> Result<()> {
    for (own, peer) in [(0, 1), (1, 0)] {
        let variables = format!("own={own} peer={peer} remote={} device={}", lab.host(HOSTS[peer]).ip(), device_name(own));
        shell(lab.host(HOSTS[own]).place(), &format!("cd {}; {variables}; {script}", lab.dir().display()))?;
    }
    Ok(())
}

/// The control sockets of all devices of the machine share one directory, so the name must be unique.
fn device_name(host: usize) -> String {
    format!("wg{}-{host}", std::process::id())
}

fn start_wireguard(lab: &Lab, number: usize) -> Result<Process> {
    let (host, device) = (lab.host(HOSTS[number]), device_name(number));
    let process = host.spawn("wireguard-go", host.command("wireguard-go", ["--foreground", &device]))?;
    wait::eventually(IN_TIME, "wireguard-go", || host.exec("wg", ["show", &device])?.ok().map(Some))
        .with_context(|| process.tail())?;
    Ok(process)
}
