//! Tests that failed and slow requests show in the problems, the usage and the access log.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use ring_testkit::work::{IN_TIME, Runtime, worker};
use ring_testkit::{Cluster, wait};
use serde_json::json;

use crate::cluster::alerts::{alerts, chat, ring, start, wait_alerts};

/// Answers for the worker, on its port.
fn serve(listener: &TcpListener) {
    for mut stream in listener.incoming().flatten() {
        std::thread::spawn(move || {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            if head.contains("/slow") {
                std::thread::sleep(Duration::from_millis(1100));
            }
            let status = if head.contains("/broken") { 500 } else { 200 };
            let _gone = write!(stream, "HTTP/1.1 {status} X\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
        });
    }
}

fn get(port: u16, path: &str) -> String {
    let mut answer = String::new();
    if let Ok(mut stream) = TcpStream::connect(("127.0.0.1", port)) {
        stream.set_read_timeout(Some(IN_TIME)).unwrap();
        let _refused = write!(stream, "GET {path} HTTP/1.1\r\nhost: shop.test\r\nconnection: close\r\n\r\n");
        let _reset = stream.read_to_string(&mut answer);
    }
    answer
}

/// Returns the port of the ingress, which has answered one request.
fn publish(dir: &tempfile::TempDir) -> (Cluster, u16) {
    let [port, http, https] = [(); 3].map(|()| ring_testkit::ports::free_one().unwrap());
    let backend = TcpListener::bind(("127.0.0.1", port)).unwrap();
    std::thread::spawn(move || serve(&backend));
    let cluster = start(dir, 1, &format!("[server.ingress]\nhttp_port = {http}\nhttps_port = {https}\n"));
    let mut web = worker("web", Runtime::Process, "sleep 600");
    web["routes"] = json!([{ "host": "shop.test", "port": port, "tls": false, "unavailable_page": "<h1>Back soon</h1>" }]);
    cluster.apply_one(web).unwrap();
    ring(&cluster, "ingress enable a1");
    wait::until(IN_TIME, "the route", || get(http, "/").starts_with("HTTP/1.1 200")).unwrap();
    (cluster, http)
}

fn count_requests(cluster: &Cluster, options: &str) -> usize {
    ring(cluster, &format!("logs test/web --requests {options}")).lines().count()
}

#[test]
fn a_healthy_worker_that_answers_500_shows_everywhere() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, http) = publish(&dir);
    let slack = chat(&cluster, "slack", &Arc::default());
    std::thread::scope(|scope| {
        for _ in 0..10 {
            scope.spawn(|| get(http, "/slow"));
        }
        for _ in 0..100 {
            assert!(get(http, "/broken?key=secret").starts_with("HTTP/1.1 500"));
        }
    });
    wait_alerts(&slack, "route shop.test/", &["DOWN"]);
    let status = ring(&cluster, "status");
    assert!(status.starts_with("DOWN  route shop.test/ fails"), "{status}");
    assert!(ring(&cluster, "status test/web").contains("DOWN  route shop.test/"));
    assert!(cluster.get_from(0, "/metrics").unwrap().body.contains("subject=\"route/shop.test/\"} 1"));
    let found = ring(&cluster, status.split_once("next: ring ").unwrap().1.lines().next().unwrap());
    assert!(found.contains("GET shop.test/broken") && !found.contains("secret"), "{found}");
    assert_eq!((count_requests(&cluster, "--status 500"), count_requests(&cluster, "--slower 1s --status 2xx")), (100, 10));
    let measured = wait::eventually(IN_TIME, "the usage", || {
        let usage = cluster.cli().json(["top", "test/web", "--since", "1h", "-o", "json"])?;
        let total = &usage["series"][0]["total"];
        ensure!(total["errors"].as_u64() >= Some(100) && total["p99_micros"].as_u64() > Some(1_000_000), "{usage}");
        ensure!(total["memory_peak_bytes"].as_u64() > Some(0) && total["cpu_millis"].is_u64(), "{usage}");
        Ok(Some(()))
    });
    measured.unwrap();
    assert!(ring(&cluster, "top --nodes").contains("a1"));

    ring(&cluster, "namespace create other");
    let token = ring(&cluster, "token create other --scope deployments:read -n other");
    let stranger = ring_testkit::RingCli::clone(cluster.cli()).env("RING_TOKEN", token.trim());
    for line in ["top --since 1h -o json", "events -o json", "logs -n other --requests", "logs -n test --requests"] {
        assert!(!stranger.line(line).unwrap().stdout.contains("web"), "{line}");
    }

    for line in ["status -n test --check", "events -n test", "top -n test"] {
        assert!(stranger.line(line).unwrap().error().unwrap().contains("no access to namespace 'test'"), "{line}");
    }
    ring(&cluster, "silence test/web --for 1h");
    assert!(cluster.get_any("/problems").unwrap()[0]["silenced_until"].is_string(), "the silence of a worker covers its route");
    let own = stranger.line("status --check").unwrap();
    assert!(own.code == Some(0) && own.stdout.trim() == "No problems" && own.stderr.contains("cluster:read"), "{own:?}");

    ring(&cluster, "stop test/web");
    wait::until(IN_TIME, "the own page", || get(http, "/").ends_with("<h1>Back soon</h1>")).unwrap();
    assert!(get(http, "/").starts_with("HTTP/1.1 503"));
}

#[test]
fn a_silent_node_sends_one_alert_and_makes_results_incomplete() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = start(&dir, 1, "");
    let slack = chat(&cluster, "slack", &Arc::default());
    for name in ["one", "two"] {
        cluster.apply_one(worker(name, Runtime::Process, "sleep 600")).unwrap();
        ring(&cluster, &format!("deployment wait test/{name}"));
    }
    cluster.agent(0).kill9().unwrap();
    wait_alerts(&slack, "node a1 is", &["DOWN"]);
    ring(&cluster, "node lost a1 --yes");
    wait::until(IN_TIME, "the workers", || ring(&cluster, "status").contains("DOWN  test/two")).unwrap();
    wait::holds(Duration::from_secs(6), "no alert of a worker", || alerts(&slack, "test/").is_empty()).unwrap();
    assert!(slack.texts().join("").contains("it ran test/one, test/two"));
    assert!(cluster.cli().line("top").unwrap().stderr.contains("incomplete, because node 'a1' is missing"));
    cluster.agent(0).start().unwrap();
    wait::until(IN_TIME, "the end", || alerts(&slack, "node a1 has recovered") == ["OK"]).unwrap();
    assert!(ring(&cluster, "events --node a1").contains("ready again, after"));
}
