//! Two devices in their own network namespaces.
#![cfg(test)]

mod host;

use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

use host::{DEADLINE, Host};
use ring_tunnel::{PeerConfig, Tunnel, generate_key};

async fn connect(a: &Host, b: &Host, endpoint: &str, mtu: u16) -> (Tunnel, Tunnel) {
    let tunnels = (a.start(b, mtu).await, b.start(a, mtu).await);
    tunnels.0.set_endpoint(&b.peer().public_key, endpoint.parse().unwrap()).await.unwrap();
    tunnels
}

/// Checks that the next datagram at `to` comes from `from`.
fn assert_delivers(from: &UdpSocket, to: &UdpSocket) {
    from.send_to(b"hello", to.local_addr().unwrap()).unwrap();
    assert_eq!(to.recv_from(&mut [0; 64]).unwrap(), (5, from.local_addr().unwrap()));
}

#[tokio::test]
async fn tcp_passes_over_ipv4_and_ipv6_with_and_without_fragmentation() {
    let data: Vec<u8> = (0..2_000_000).map(|index| (index % 251) as u8).collect();
    for (endpoint, mtu) in
        ["192.0.2.2:3032", "[fd00::2]:3032"].into_iter().flat_map(|endpoint| [576, 1420, 8920].map(|mtu| (endpoint, mtu)))
    {
        let Some((a, b)) = Host::pair() else { return };
        let (tunnel, _other) = connect(&a, &b, endpoint, mtu).await;
        b.enter();
        let listener = TcpListener::bind("10.0.2.1:80").unwrap();
        a.enter();
        let client = TcpStream::connect_timeout(&listener.local_addr().unwrap(), DEADLINE).unwrap();
        let server = listener.accept().unwrap().0;
        for (mut from, mut to) in [(&client, &server), (&server, &client)] {
            from.set_write_timeout(Some(DEADLINE)).unwrap();
            to.set_read_timeout(Some(DEADLINE)).unwrap();
            let mut received = vec![0; data.len()];
            std::thread::scope(|scope| {
                scope.spawn(|| from.write_all(&data).unwrap());
                to.read_exact(&mut received).unwrap();
            });
            assert!(received == data, "{endpoint}, MTU {mtu}");
        }
        let stats = &tunnel.peers().await.unwrap()[0];
        assert!(stats.last_handshake.is_some() && stats.sent.min(stats.received) > data.len() as u64, "{stats:?}");
    }
}

#[tokio::test]
async fn foreign_sources_and_removed_peers_are_rejected() {
    let Some((a, b)) = Host::pair() else { return };
    let (_other, tunnel) = connect(&a, &b, "192.0.2.2:3032", 1420).await;
    let (from, to) = (a.udp("10.0.1.1:7"), b.udp("10.0.2.1:7"));
    a.ip("address add 10.0.3.1/32 dev ring0");
    a.udp("10.0.3.1:7").send_to(b"foreign", "10.0.2.1:7").unwrap();
    assert_delivers(&from, &to);

    tunnel.set_peers(&[]).await.unwrap();
    from.send_to(b"removed", "10.0.2.1:7").unwrap();
    to.set_read_timeout(Some(Duration::from_millis(300))).unwrap();
    assert_eq!(to.recv(&mut [0; 64]).unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[tokio::test]
async fn invalid_datagrams_do_not_move_the_endpoint() {
    let Some((a, b)) = Host::pair() else { return };
    let tunnel = b.start(&a, 1420).await;
    let (endpoint, stranger) = (a.udp("192.0.2.1:7"), a.udp("192.0.2.1:8"));
    tunnel.set_endpoint(&a.peer().public_key, endpoint.local_addr().unwrap()).await.unwrap();
    // The datagrams keep the session index of the initiation.
    let mut datagram = vec![0; 60_000];
    assert_eq!(endpoint.recv(&mut datagram).unwrap(), 148);
    for kind in 0..6 {
        datagram[0] = kind;
        for length in [0, 1, 16, 31, 32, 64, 92, 148, 60_000] {
            stranger.send_to(&datagram[..length], "192.0.2.2:3032").unwrap();
        }
    }
    assert_eq!(endpoint.recv(&mut datagram).unwrap(), 148, "the timer repeats the initiation");
    assert_eq!(tunnel.peers().await.unwrap()[0].last_handshake, None);
    assert!(tunnel.is_alive());
}

#[tokio::test]
async fn a_session_survives_many_new_peers() {
    let Some((a, b)) = Host::pair() else { return };
    let (tunnel, _other) = connect(&a, &b, "192.0.2.2:3032", 1420).await;
    let (from, to) = (a.udp("10.0.1.1:7"), b.udp("10.0.2.1:7"));
    assert_delivers(&from, &to);
    let before = tunnel.peers().await.unwrap()[0].last_handshake.unwrap();
    let peer = |index: u32| PeerConfig { public_key: generate_key(), allowed: Ipv4Addr::from(0x0a01_0000 + index).into() };
    tunnel.set_peers(&(0..1000).map(peer).chain([b.peer()]).collect::<Vec<_>>()).await.unwrap();
    assert_delivers(&from, &to);
    let peers = tunnel.peers().await.unwrap();
    assert_eq!(peers.len(), 1001);
    assert_eq!(peers.iter().find_map(|peer| peer.last_handshake), Some(before));
}

#[tokio::test]
async fn a_new_device_adopts_the_interface_and_the_peer_follows_its_port() {
    let Some((a, b)) = Host::pair() else { return };
    let (other, tunnel) = connect(&a, &b, "192.0.2.2:3032", 1420).await;
    let (at_a, at_b) = (a.udp("10.0.1.1:7"), b.udp("10.0.2.1:7"));
    assert_delivers(&at_a, &at_b);
    drop(tunnel);
    let tunnel = b.open(3033).await.unwrap();
    tunnel.set_peers(&[a.peer()]).await.unwrap();
    tunnel.set_endpoint(&a.peer().public_key, "192.0.2.1:3032".parse().unwrap()).await.unwrap();
    assert_delivers(&at_b, &at_a);
    assert_delivers(&at_a, &at_b);
    assert_eq!(other.peers().await.unwrap()[0].endpoint, "192.0.2.2:3033".parse().ok());
}

#[tokio::test]
async fn occupied_ports_and_deleted_or_foreign_interfaces_are_reported() {
    let Some((a, b)) = Host::pair() else { return };
    for host in [a, b] {
        let _occupied = host.udp("0.0.0.0:3032");
        assert_eq!(host.open(3032).await.err().unwrap().kind(), ErrorKind::AddrInUse);
        let tunnel = host.open(3033).await.unwrap();
        assert!(tunnel.is_alive());
        host.ip("link delete ring0");
        let start = Instant::now();
        while tunnel.is_alive() {
            assert!(start.elapsed() < DEADLINE);
            std::thread::yield_now();
        }
        host.ip("link add ring0 type veth");
        assert_eq!(host.open(3034).await.err().unwrap().kind(), ErrorKind::AlreadyExists);
    }
}
