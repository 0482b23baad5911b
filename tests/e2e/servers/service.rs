//! ring as a service of systemd: its state, journal, helper processes, configuration and checks.

use ring_testkit::eventually;
use ring_testkit::lab::{Server, ServerKind};
use ring_testkit::work::{self, Runtime};
use serde_json::{Value, json};

use super::{SOON, Servers, apply, found, install, join, ring, wait_for, wait_ready, wait_status};

/// The result and the detail of a check of `ring doctor`.
fn doctor(server: &Server, name: &str) -> (String, String) {
    let checks: Vec<Value> = serde_json::from_str(&server.run("ring doctor -o json").unwrap().stdout).unwrap();
    let check = checks.iter().find(|check| check["check"] == name).unwrap_or_else(|| panic!("no check '{name}': {checks:?}"));
    (check["result"].as_str().unwrap().to_owned(), check["detail"].as_str().unwrap().to_owned())
}

fn an_old_processor_stops_the_installation(server: &Server) {
    let fake = "sed 's/ sse4_2//' /proc/cpuinfo >cpuinfo; unshare --mount sh -c 'mount --bind cpuinfo /proc/cpuinfo; $0'";
    for command in ["sh release/install.sh", "dpkg -i release/*.deb"] {
        let refused = server.run(&format!("{fake} '{command}'")).unwrap();
        assert!(!refused.success() && refused.stderr.contains("x86-64-v2"), "{}", refused.stderr);
        server.ok("test ! -e /usr/bin/ring").unwrap();
    }
}

fn a_broken_configuration_fails_the_unit(server: &Server) {
    server.write("/etc/ring/config.toml", "[server").unwrap();
    assert!(!server.run("systemctl restart ring-server").unwrap().success());
    assert!(server.ok("systemctl --failed").unwrap().contains("ring-server"));
    assert!(server.ok("journalctl --unit ring-server --priority err").unwrap().contains("/etc/ring/config.toml"));
    let (result, detail) = doctor(server, "configuration");
    assert!(result == "failed" && detail.contains("/etc/ring/config.toml"), "{detail}");
    assert_eq!(doctor(server, "service").0, "failed");
    server.write("/etc/ring/config.toml", "[server.agent]\nmax_instances = 3").unwrap();
    server.ok("systemctl restart ring-server").unwrap();
    assert_eq!(doctor(server, "configuration"), ("ok".to_owned(), "/etc/ring/config.toml".to_owned()));
}

fn requests_reach_the_kernel(server: &Server) {
    let sleeper =
        |name: &str, runtime| work::on(work::worker(name, runtime, &format!(": {name}; sleep 9999; true")), server.name());
    let mut reserved = sleeper("reserved", Runtime::Docker);
    reserved["resources"] = json!({ "requests": { "cpu": "500m", "memory": "64Mi" }, "limits": { "memory": "64Mi" } });
    // In a user namespace, a process must not break the network of the containers that follow it.
    apply(server, [sleeper("process", Runtime::Process)]);
    wait_status(server, "process", "running");
    apply(server, [sleeper("container", Runtime::Docker), reserved]);
    for (name, score) in [("process", "1000"), ("container", "1000"), ("reserved", "0")] {
        wait_status(server, name, "running");
        assert_eq!(server.ok(&format!("cat /proc/$(pgrep -of '^sh -c : {name};')/oom_score_adj")).unwrap(), score, "{name}");
    }
    apply(server, [sleeper("surplus", Runtime::Process)]);
    wait_for(server, "surplus", "the limit", |one| one["message"].as_str().is_some_and(|text| text.contains("max_instances")));
}

fn a_new_address_is_noticed(control: &Server, agent: &Server) {
    let other = |server: &Server| {
        let [a, b, c, d] = server.ip().octets();
        format!("{a}.{b}.{c}.{}", d + 50)
    };
    // The old address stays for the connection of the test, but is no longer the source of new ones.
    let route = format!("ip route add {} dev host0 src {}", control.ip(), other(agent));
    agent.ok(&format!("ip address add {}/32 dev host0 && {route}", other(agent))).unwrap();
    let shown = || Ok((ring(control, &format!("node inspect {}", agent.name()))?["address"] == other(agent)).then_some(()));
    eventually(SOON, "the new address of the agent", shown).unwrap();

    let logged = "until journalctl --unit ring-server --priority err | grep -q 'no longer has the address'; do sleep 0.5; done";
    let without = format!(
        "ip address delete {0}/24 dev host0; timeout 60 sh -c \"{logged}\" && ring doctor >doctor.log; ip address add {0}/24 dev host0",
        control.ip()
    );
    control.ok(&format!("{without}; grep 'no longer has the address' doctor.log")).unwrap();
}

#[test]
fn ring_behaves_like_a_service() {
    let Some(Servers { all, .. }) = &Servers::start("service", ServerKind::Container, 2, None) else { return };
    let (server, agent) = (&all[0], &all[1]);
    an_old_processor_stops_the_installation(server);
    install(server);
    found(server);
    wait_ready(server, server);
    for check in ["configuration", "data directory", "service", "cluster"] {
        assert_eq!(doctor(server, check).0, "ok", "{check}");
    }
    let anonymous = server.ok("HOME=/nonexistent ring doctor").unwrap();
    assert!(anonymous.contains("answers with HTTPS") && !anonymous.contains("with resource limits (cgroup v1"), "{anonymous}");
    a_broken_configuration_fails_the_unit(server);
    requests_reach_the_kernel(server);

    join(agent, server, "agent");
    for (server, helper) in [(server, "ring-shim"), (server, "ring-network"), (agent, "ring-network")] {
        let group = server.ok(&format!("grep ^0:: /proc/$(pgrep -ox {helper})/cgroup")).unwrap();
        assert!(group.starts_with("0::/ring/"), "{helper}: {group}");
    }
    let mut crowd = work::worker("crowd", Runtime::Docker, "sleep 9999");
    crowd["replicas"] = 10_000.into();
    server.write("crowd.json", &work::manifest([crowd]).to_string()).unwrap();
    server
        .ok(&format!(
            "ring apply --dry-run -f crowd.json 2>&1 | grep \"about 5000 instances would run on node '{}'\"",
            agent.name()
        ))
        .unwrap();
    a_new_address_is_noticed(server, agent);
}
