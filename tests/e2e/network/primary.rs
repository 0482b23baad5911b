//! Tests the field `primary` and the commands for single slots with Redis. The test acts as the program that elects.

use std::thread;
use std::time::{Duration, Instant};

use ring_testkit::lab::has_programs;
use ring_testkit::network::NetworkLab;
use ring_testkit::old_copy::problem;
use ring_testkit::work::IN_TIME;
use ring_testkit::{Lab, report, wait};
use serde_json::{Value, json};

use super::HOSTS;

const CLIENTS: [&str; 3] = ["docker", "podman", "process"];
const ROUTE_PORT: u16 = 6380;
/// An earlier claim would displace no primary.
const START_TIME: Duration = Duration::from_secs(30);

#[test]
fn clients_and_commands_follow_the_primary_of_redis() {
    if !has_programs(&["redis-server", "redis-cli"]) {
        return;
    }
    let Some(mut net) = NetworkLab::start(Lab::builder("primary").docker_hosts(HOSTS).with_podman()).unwrap() else { return };
    net.join(&HOSTS).unwrap();
    ring(&net, "ingress enable a1");
    net.deploy(CLIENTS.map(|runtime| net.worker(runtime, runtime, &["a1"]))).unwrap();
    net.cluster.wait_deployment(&net.cluster.apply_one(redis(&net)).unwrap(), "members", |kv| kv["ready_replicas"] == 2).unwrap();

    let started = Instant::now();
    the_name_leads_to_no_standby(&net);
    let rest = START_TIME.saturating_sub(started.elapsed());
    wait::holds(rest, "the same primary", || redis_cli(&net, "process", "-h kv role").starts_with("master")).unwrap();
    a_promotion_ends_the_connections_to_a_silent_host(&net);
    a_second_primary_is_a_problem_until_its_slot_stops(&net);
    an_emptied_member_copies_again(&net);
}

fn ring(net: &NetworkLab, line: &str) -> String {
    net.cluster.cli().ok(line.split(' ')).unwrap()
}

/// Each member starts as a standby.
fn redis(net: &NetworkLab) -> Value {
    let mut kv = net.worker("kv", "docker", &["a2", "a3"]);
    kv["command"] =
        "/usr/bin/redis-server --dir /data --protected-mode no --replicaof kv 6379 --repl-diskless-sync-delay 0".into();
    let data = json!({ "type": "volume", "source": "data", "destination": "/data", "per_replica": true });
    kv["volumes"].as_array_mut().unwrap().push(data);
    kv["health_checks"] = json!([{ "type": "tcp", "port": 6379, "readiness": true, "min_healthy_time": "0s" }]);
    kv["primary"] = json!({ "type": "command", "command": "/usr/bin/redis-cli role | grep -qx master", "timeout": "20s" });
    kv["routes"] = json!([{ "listen": ROUTE_PORT, "port": 6379, "protocol": "tcp" }]);
    kv
}

/// The output of `redis-cli` in a client, with its errors.
fn redis_cli(net: &NetworkLab, client: &str, arguments: &str) -> String {
    let script = format!("/usr/bin/redis-cli {arguments} 2>&1; true");
    net.call(client, json!(["output", "/usr/bin/sh", "-c", script])).unwrap().as_str().unwrap().to_owned()
}

fn wait_answer(net: &NetworkLab, client: &str, arguments: &str, part: &str) {
    let answered = wait::eventually(IN_TIME, arguments, || {
        let answer = redis_cli(net, client, arguments);
        anyhow::ensure!(answer.contains(part), "{answer}");
        Ok(Some(()))
    });
    answered.unwrap();
}

fn through_route(net: &NetworkLab) -> String {
    format!("-h {} -p {ROUTE_PORT}", net.lab.host("a1").ip())
}

fn the_name_leads_to_no_standby(net: &NetworkLab) {
    wait_answer(net, "docker", "-h 0.kv ping", "PONG");
    assert!(redis_cli(net, "docker", "-h kv ping").contains("refused"));
    assert!(problem(&net.cluster, "no_primary").unwrap().is_some());
    let refused = net.cluster.cli().line("exec test/kv -- true").unwrap();
    assert!(!refused.success() && refused.stderr.contains("--slot"), "{refused:?}");

    ring(net, "exec test/kv --slot 0 -- /usr/bin/redis-cli replicaof no one");
    for client in CLIENTS {
        wait_answer(net, client, "-h kv set order 1", "OK");
    }
    wait_answer(net, "docker", &format!("{} set order 2", through_route(net)), "OK");
    wait_answer(net, "docker", "-h 1.kv get order", "2");
    assert_eq!(ring(net, "exec test/kv -- /usr/bin/printenv RING_SLOT"), "0");
    let list = ring(net, "ps");
    assert!(list.contains("primary, slot 0") && list.contains("standby, slot 1"), "{list}");
}

/// The clients wait for an answer and send nothing, so only ring can tell them.
fn a_promotion_ends_the_connections_to_a_silent_host(net: &NetworkLab) {
    let kv = net.deployment("kv").unwrap();
    let host = kv["instances"].as_array().unwrap().iter().find(|one| one["slot"] == 0).unwrap()["node"].as_str().unwrap();
    let ways = CLIENTS.map(|client| (client, "-h kv".to_owned())).into_iter().chain([("docker", through_route(net))]);
    thread::scope(|scope| {
        let waiting: Vec<_> =
            ways.map(|(client, way)| scope.spawn(move || redis_cli(net, client, &format!("{way} blpop none 0")))).collect();
        wait_answer(net, "docker", "-h kv info clients", "blocked_clients:4");
        net.lab.isolate(host).unwrap();
        redis_cli(net, "docker", "-h 1.kv replicaof no one");
        let promoted = Instant::now();
        for answer in waiting.into_iter().map(|client| client.join().unwrap()) {
            assert!(answer.starts_with("Error"), "{answer}");
        }
        report::line(&format!("the connections to the former primary have ended after {:.2?}", promoted.elapsed()));
    });
    wait_answer(net, "process", "-h kv set order 3", "OK");
    net.lab.heal().unwrap();
}

fn a_second_primary_is_a_problem_until_its_slot_stops(net: &NetworkLab) {
    let found = wait::eventually(2 * IN_TIME, "the problem", || problem(&net.cluster, "two_primaries")).unwrap();
    assert!(found.to_string().contains("ring stop test/kv --slot 0"), "{found}");
    assert_eq!(redis_cli(net, "docker", "-h kv get order"), "3");
    assert_eq!(ring(net, "stop test/kv --slot 0"), "slot 0 of deployment test/kv stopped");
    assert!(problem(&net.cluster, "two_primaries").unwrap().is_none());
    assert!(ring(net, "logs test/kv --slot 0").contains("bye bye") && !ring(net, "logs test/kv --slot 1").contains("bye bye"));
}

fn an_emptied_member_copies_again(net: &NetworkLab) {
    ring(net, "start test/kv --slot 0 --empty --wait");
    wait_answer(net, "docker", "-h 0.kv get order", "3");
    assert!(ring(net, "volume list -n test").contains("data-0.before-"));
    ring(net, "deployment restart test/kv --slot 0 --wait");
    assert_eq!(ring(net, "exec test/kv -- /usr/bin/printenv RING_SLOT"), "1");
}
