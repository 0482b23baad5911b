//! Tests that a control node returns the memory of finished requests to the system.

use std::io::Write;
use std::net::TcpStream;

use anyhow::ensure;
use ring_testkit::cluster::Options;
use ring_testkit::work::IN_TIME;
use ring_testkit::{Cluster, RingCli, RingNode, wait};
use serde_json::json;

const MIB: u64 = 1 << 20;

/// The allocator of the C library keeps free memory.
fn has_jemalloc() -> bool {
    let ring = RingCli::new().unwrap().env("_RJEM_MALLOC_CONF", "stats_print:true");
    let has_statistics = ring.run(["--version"]).unwrap().stderr.contains("jemalloc");
    if !has_statistics {
        ring_guard::skip("ring was built without `--features jemalloc`");
    }
    has_statistics
}

fn wait_for_memory(node: &RingNode, what: &str, fits: impl Fn(u64) -> bool) {
    wait::eventually(IN_TIME, what, || {
        let own = node.memory()?.own;
        ensure!(fits(own), "the node has {own} bytes");
        Ok(Some(()))
    })
    .unwrap();
}

/// The hash of a password needs 19 MiB. The node has them at its peak, whatever else it needs.
#[test]
fn logins_leave_no_memory_behind() {
    if !has_jemalloc() {
        return;
    }
    let cluster = Cluster::loopback(1, 0).unwrap();
    let node = cluster.control(0);
    let login = json!({ "username": "admin", "password": "wrong" });
    for _ in 0..8 {
        assert_eq!(node.http("POST", "/login").json(&login).send().unwrap().status, 401);
    }
    let memory = node.memory().unwrap();
    assert!(memory.resident + 12 * MIB < memory.peak, "the memory of a hash is still in use: {memory:?}");
}

/// Most of these connections use the additional threads of the API, which have no work afterwards.
#[test]
fn idle_threads_return_the_memory_of_a_burst() {
    if !has_jemalloc() {
        return;
    }
    let cluster = Cluster::loopback_with(1, 0, &Options::default().tls(false)).unwrap();
    let node = cluster.control(0);
    let head = format!(
        "POST /deployments HTTP/1.1\r\nhost: {}\r\nauthorization: Bearer {}\r\ncontent-type: application/json\r\n",
        node.api(),
        cluster.token()
    );
    // The last byte of the body is missing, so the node holds the others until the connection closes.
    let request = format!("{head}content-length: {MIB}\r\n\r\n{}", " ".repeat(MIB as usize - 1));
    let mut uploads: Vec<_> = (0..60).map(|_| TcpStream::connect(node.api()).unwrap()).collect();
    for upload in &mut uploads {
        upload.write_all(request.as_bytes()).unwrap();
    }
    wait_for_memory(node, "the arrival of the uploads", |own| own > 60 * MIB);
    drop(uploads);
    wait_for_memory(node, "the release of the uploads", |own| own < 30 * MIB);
}
