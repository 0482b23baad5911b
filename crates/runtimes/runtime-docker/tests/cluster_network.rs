//! Tests of containers in the cluster network, with real engines.

use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::common::{Daemon, workload};
use ring_runtime::conformance::exec::run;
use ring_runtime::{ClusterAttachment, Observed, Runtime, Workload};
use ring_types::{Name, Span};

fn member(namespace: &str, host: u8) -> Workload {
    let mut member = workload(&["sleep", "600"]);
    Arc::make_mut(&mut member.spec).namespace = Name::new(namespace).unwrap();
    member.network = Some(ClusterAttachment {
        address: Ipv4Addr::new(10, 160, 0, host),
        range: "10.160.0.0/12".parse().unwrap(),
        dns: Ipv4Addr::new(10, 160, 0, 1),
        host_search: Vec::new(),
        mtu: 1380,
        cgroup: None,
    });
    member
}

/// Starts a container and returns its interfaces, routes and resolver settings.
async fn launch(runtime: &dyn Runtime, workload: &Workload) -> String {
    runtime.prepare(workload).await.unwrap();
    runtime.start(workload.instance).await.unwrap();
    run(runtime, workload.instance, &["sh", "-c", "busybox ip address; busybox ip route; cat /etc/resolv.conf"]).await.0
}

async fn check(daemon: &Daemon, runtime: &dyn Runtime, first: Workload) {
    assert_eq!(runtime.probe().await.problem, None);
    assert!(runtime.supports_cluster_network());
    let settings = launch(runtime, &first).await;
    for expected in ["10.160.0.34/27", "02:42:0a:a0:00:22", "mtu 1380", "via 10.160.0.33", "search early.ring.internal"] {
        assert!(settings.contains(expected), "{expected}: {settings}");
    }
    assert!(!settings.contains("eth1"), "{settings}");
    runtime.stop(first.instance, Span(0)).await.unwrap();

    // The subnet goes to a namespace that has a container outside the cluster network.
    let (old, mut new) = (Workload { network: None, ..member("late", 0) }, member("late", 35));
    Arc::make_mut(&mut new.spec).name = Name::new("api").unwrap();
    launch(runtime, &old).await;
    let settings = launch(runtime, &new).await;
    assert!(settings.matches("default via").count() == 1 && settings.contains("default via 10.160.0.33"), "{settings}");
    // The name server of Podman learns a name after the start has returned.
    let deadline = Instant::now() + Duration::from_mins(1);
    while run(runtime, old.instance, &["busybox", "ping", "-c1", "-W5", "api"]).await.2 != 0 {
        assert!(Instant::now() < deadline, "the old container does not reach the new one by its name");
    }
    let Observed::Running { address, .. } = runtime.inspect(new.instance).await.unwrap() else { panic!("not running") };
    assert_eq!(address.as_deref(), Some("10.160.0.35"));

    for instance in [first.instance, old.instance, new.instance] {
        runtime.stop(instance, Span(0)).await.unwrap();
        runtime.remove(instance).await.unwrap();
    }
    let left = daemon.docker(&["network", "ls"]);
    assert!(!left.contains("10.160.0.32") && !left.contains("ring_late"), "{left}");
}

#[tokio::test(flavor = "multi_thread")]
async fn docker_restores_replaces_and_removes_subnets() {
    let Some(daemon) = Daemon::get() else { return };
    let (runtime, first) = (daemon.runtime(), member("early", 34));
    runtime.prepare(&first).await.unwrap();
    daemon.docker(&["network", "rm", "ring-early-10.160.0.32"]);
    check(&daemon, &runtime, first).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_container_of_a_burst_has_its_address_at_its_first_command() {
    let Some(daemon) = Daemon::get() else { return };
    let runtime = &daemon.runtime();
    let burst = (98..110).map(|host| async move {
        let mut one = member("burst", host);
        let script = "busybox ip address > /seen; sleep 600";
        Arc::make_mut(&mut one.spec).command = ["sh", "-c", script].map(str::to_owned).into();
        runtime.prepare(&one).await.unwrap();
        runtime.start(one.instance).await.unwrap();
        let deadline = Instant::now() + Duration::from_mins(1);
        while !run(runtime, one.instance, &["cat", "/seen"]).await.0.contains(&format!("10.160.0.{host}/27")) {
            assert!(Instant::now() < deadline, "container {host} had no address");
        }
        runtime.stop(one.instance, Span(0)).await.unwrap();
        runtime.remove(one.instance).await.unwrap();
    });
    futures::future::join_all(burst).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn podman_replaces_and_removes_subnets() {
    let Some(daemon) = Daemon::podman() else { return };
    check(&daemon, &daemon.runtime(), member("early", 34)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_name_server_of_ring_has_priority_over_a_host_name_in_docker() {
    let Some(daemon) = Daemon::get() else { return };
    let Some(pid) = daemon.pid() else { return };
    let gateway = Ipv4Addr::new(10, 160, 0, 65);
    let (runtime, mut server, mut client) = (daemon.runtime(), member("names", 66), member("names", 67));
    Arc::make_mut(&mut server.spec).process.hostname = Some("db".to_owned());
    Arc::make_mut(&mut client.spec).stable_name = true;
    client.network.as_mut().unwrap().dns = gateway;
    launch(&runtime, &server).await;
    serve_names(&pid, gateway, Ipv4Addr::new(10, 160, 0, 67));
    launch(&runtime, &client).await;
    let answer = run(&runtime, client.instance, &["busybox", "ping", "-4", "-c1", "db"]).await;
    for instance in [server.instance, client.instance] {
        runtime.stop(instance, Span(0)).await.unwrap();
        runtime.remove(instance).await.unwrap();
    }
    assert!(answer.0.contains("db (10.160.0.67)"), "{answer:?}");
}

/// Answers each query with `answer`, in the network namespace of a daemon.
fn serve_names(pid: &str, address: Ipv4Addr, answer: Ipv4Addr) {
    let namespace = std::fs::File::open(format!("/proc/{pid}/ns/net")).unwrap();
    let binding = std::thread::spawn(move || {
        rustix::thread::move_into_link_name_space(namespace.as_fd(), None).unwrap();
        UdpSocket::bind((address, 53)).unwrap()
    });
    let (socket, mut query) = (binding.join().unwrap(), [0; 512]);
    std::thread::spawn(move || {
        while let Ok((length, client)) = socket.recv_from(&mut query) {
            // The flags of a response, and one address record for the name of the question.
            (query[2], query[3], query[7]) = (0x81, 0x80, 1);
            let record = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4];
            socket.send_to(&[&query[..length], &record, &answer.octets()].concat(), client).unwrap();
        }
    });
}
