//! Tests real firewalls and deleted rules on a host with running traffic.

use anyhow::ensure;
use ring_testkit::lab::{Builder, DockerOptions, Firewalls};
use ring_testkit::network::NetworkLab;
use ring_testkit::work::IN_TIME;
use ring_testkit::{Lab, wait};
use serde_json::{Value, json};

use super::hosts::shell;

/// The host with the firewall. The other host must never get the blame.
const HOST: &str = "a2";
const PUBLISHED: u16 = 9001;
const OUTSIDE: u16 = 9003;

fn hosts(name: &str) -> Builder {
    let options = DockerOptions { live_restore: true, ..DockerOptions::default() };
    Lab::builder(name).hosts(["a1"]).docker_hosts([HOST]).docker_options(options)
}

/// `near` runs on [`HOST`], and `far` on the other host, where it also is a server outside the cluster network.
fn start_traffic(net: &mut NetworkLab) {
    net.join(&["a1", HOST]).unwrap();
    let mut near = net.worker("near", "docker", &[HOST]);
    near["ports"] = json!([{ "published": PUBLISHED, "target": 8080 }]);
    let mut outside = net.worker("outside", "process", &["a1"]);
    outside["environment"]["PORT"] = OUTSIDE.to_string().into();
    outside["environment"]["LISTEN"] = "0.0.0.0".into();
    net.deploy([near, outside, net.worker("far", "process", &["a1"])]).unwrap();
    wait_healthy(net);
    net.call("far", json!(["start_requests", "near", 5])).unwrap();
}

fn wait_outgoing(net: &NetworkLab, client: &str) {
    let reply = net.wait_reply(client, &net.lab.host("a1").ip().to_string(), OUTSIDE).unwrap();
    assert_eq!(reply["peer"], net.lab.host(HOST).ip().to_string());
}

/// Waits until all traffic passes, the check has tested it, and no node shows a problem.
fn wait_healthy(net: &NetworkLab) {
    for (client, server) in [("near", "far"), ("far", "near")] {
        assert_eq!(net.wait_reply(client, server, 8080).unwrap()["name"], server);
    }
    wait_outgoing(net, "near");
    wait::eventually(IN_TIME, "the published port", || {
        // The proxy of Docker also answers without rules, but hides the client.
        let reply = net.lab.http(HOST, "GET", PUBLISHED, "/").send()?.json()?;
        ensure!(reply["peer"] == net.lab.own_ip().to_string(), "{reply}");
        Ok(Some(()))
    })
    .unwrap();
    wait::eventually(IN_TIME, "a complete check and no problem", || {
        let check = net.cluster.cli().json(["network", "check", HOST, "-o", "json"])?;
        ensure!(check[0]["paths"].as_array().is_some_and(|paths| paths.iter().all(|path| path["passed"] == true)), "{check}");
        let problems = problems(net, HOST);
        ensure!(problems.is_empty(), "{problems:?}");
        Ok(Some(()))
    })
    .unwrap();
}

fn problems(net: &NetworkLab, host: &str) -> Vec<Value> {
    let nodes = net.cluster.get_any("/nodes").unwrap();
    let node = nodes.as_array().unwrap().iter().find(|node| node["name"] == host).unwrap();
    node["problems"].as_array().cloned().unwrap_or_default()
}

/// Waits for a problem with this cause, and returns its command. All commands that show problems must print it.
fn wait_remedy(net: &NetworkLab, cause: &str) -> String {
    let has_cause = |problem: &Value| problem["message"].as_str().unwrap().contains(cause);
    let problem = wait::eventually(IN_TIME, cause, || Ok(problems(net, HOST).into_iter().find(has_cause))).unwrap();
    assert_eq!(problem["kind"], "network_blocked");
    let command = problem["next_step"].as_str().unwrap().split('`').nth(1).unwrap();
    let (cli, local) = (net.cluster.cli(), net.agent(HOST).cli());
    let checks = [cli.line("network check").unwrap(), local.line("doctor -o json").unwrap()];
    assert!(checks.iter().all(|outcome| outcome.code == Some(1)), "{checks:?}");
    for outcome in [&checks[0], &cli.line("nodes").unwrap(), &cli.line("status").unwrap()] {
        assert!(format!("{}{}", outcome.stdout, outcome.stderr).contains(command), "{outcome:?}");
    }
    assert!(checks[1].stdout.contains("on the host, "), "{:?}", checks[1]);
    assert_eq!(problems(net, "a1"), [] as [Value; 0]);
    command.to_owned()
}

/// The hosts of the lab have no systemd.
fn restart_docker_as_printed(net: &NetworkLab) {
    assert_eq!(wait_remedy(net, "rules of Docker"), "systemctl restart docker");
    net.lab.docker(HOST).restart().unwrap();
}

fn assert_requests_continue(net: &NetworkLab) {
    let count = || net.call("far", json!(["progress"])).unwrap()["counts"]["null"].as_u64().unwrap_or(0);
    let before = count();
    wait::until(IN_TIME, "more replies", || count() > before).unwrap();
}

#[test]
fn ufw_blocks_nothing_and_the_printed_command_opens_firewalld() {
    if !Firewalls::are_unpacked() {
        return;
    }
    let Some(mut net) = NetworkLab::start(hosts("firewalls")).unwrap() else { return };
    start_traffic(&mut net);
    let host = Firewalls::on(net.lab.host(HOST)).unwrap();
    for command in ["ufw --force enable", "ufw reload"] {
        host.shell(command).unwrap();
        assert!(host.shell("iptables -S INPUT").unwrap().contains("-P INPUT DROP"));
        wait_healthy(&net);
    }
    host.shell("ufw disable").unwrap();

    let _firewalld = host.start_firewalld().unwrap();
    let command = wait_remedy(&net, "firewalld");
    assert!(net.call("near", json!(["get", "far", 8080, 2])).is_err(), "firewalld blocks nothing");
    host.shell(&command).unwrap();
    net.wait_reply("near", "far", 8080).unwrap();

    // firewalld has also deleted the rules of Docker. After this start, Docker registers with firewalld, as it does after a boot.
    restart_docker_as_printed(&net);
    wait_healthy(&net);
    assert!(host.shell("firewall-cmd --get-active-zones").unwrap().contains("docker"));
    host.shell("firewall-cmd --reload").unwrap();
    wait_healthy(&net);
    assert_requests_continue(&net);
}

#[test]
fn deleted_rules_and_foreign_tables_are_reported_with_their_repair() {
    let Some(mut net) = NetworkLab::start(hosts("flush").with_podman()).unwrap() else { return };
    start_traffic(&mut net);
    only_the_named_target_is_tested(&net);

    shell(&net, HOST, "nft 'add chain ip filter own; add rule ip filter own ct state { established, related } accept'");
    let has_remedy = |problem: &Value| problem["next_step"].as_str().unwrap().contains("a table of your own");
    wait::until(IN_TIME, "the problem of a rule that iptables cannot read", || problems(&net, HOST).iter().any(has_remedy))
        .unwrap();
    shell(&net, HOST, "nft 'flush chain ip filter own; delete chain ip filter own'");
    wait_healthy(&net);

    shell(&net, HOST, "iptables --wait -F");
    restart_docker_as_printed(&net);
    wait_healthy(&net);

    net.deploy([net.worker("pod", "podman", &[HOST])]).unwrap();
    wait_healthy(&net);
    shell(&net, HOST, "nft flush ruleset");
    wait_outgoing(&net, "near");
    wait_outgoing(&net, "pod");
    net.wait_reply("far", "near", 8080).unwrap();
    let command = wait_remedy(&net, "rules of Podman");

    let chain = |hook: &str| format!("chain {hook} {{ type filter hook {hook} priority 0; policy drop; {STATEFUL}; }}");
    const STATEFUL: &str = "ct state established,related accept; iifname lo accept; meta l4proto icmp accept";
    shell(&net, HOST, &format!("nft 'table inet office {{ {}; {}; }}'", chain("input"), chain("forward")));
    let opening = wait_remedy(&net, "inet office");
    assert_outgoing_remedy_has(&net, &[&opening, "systemctl restart docker", &command]);
    let nodes = net.cluster.cli().line("nodes").unwrap().stdout;
    assert_eq!(nodes.matches("network_blocked").count(), 1, "{nodes}");
    shell(&net, HOST, &opening);
    restart_docker_as_printed(&net);
    net.lab.podman(HOST, command.strip_prefix("podman ").unwrap()).unwrap();
    wait_healthy(&net);
    assert_requests_continue(&net);
}

fn assert_outgoing_remedy_has(net: &NetworkLab, commands: &[&str]) {
    let line = format!("network check {HOST} --target {}:{OUTSIDE} -o json", net.lab.host("a1").ip());
    let check: Value = serde_json::from_str(&net.cluster.cli().line(&line).unwrap().stdout).unwrap();
    let outgoing = check[0]["paths"].as_array().unwrap().iter().find(|path| path["path"] == "outgoing").unwrap();
    assert!(commands.iter().all(|command| outgoing["remedy"].as_str().unwrap().contains(command)), "{outgoing}");
}

fn only_the_named_target_is_tested(net: &NetworkLab) {
    let ip = net.lab.host("a1").ip();
    let check = |port: u16| net.cluster.cli().line(&format!("network check {HOST} --target {ip}:{port}")).unwrap();
    let (open, closed) = (check(OUTSIDE), check(OUTSIDE + 1));
    assert!(open.success() && !open.stdout.contains("tested"), "{open:?}");
    assert!(closed.code == Some(1) && closed.stderr.contains("the host cannot connect either"), "{closed:?}");

    shell(net, HOST, &format!("iptables --wait -I FORWARD -d {ip} -j REJECT"));
    let blocked = check(OUTSIDE);
    assert!(blocked.code == Some(1) && blocked.stderr.contains("the host reaches"), "{blocked:?}");
    shell(net, HOST, blocked.stderr.rsplit('`').nth(1).unwrap());
    check(OUTSIDE).ok().unwrap();
    shell(net, HOST, "for rule in 1 2 3; do iptables --wait -D FORWARD 1; done");

    // The other host has no container.
    let other = net.cluster.cli().line("network check a1").unwrap();
    assert!(other.success() && other.stdout.contains("not tested") && other.stderr.contains("no container"), "{other:?}");
}
