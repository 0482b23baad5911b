//! Servers with ufw and Podman, as many providers and distributions deliver them.

use std::fs;

use ring_testkit::lab::{Server, ServerKind, server_image_with};
use ring_testkit::operator::Operator;
use ring_testkit::work::{self, Runtime};
use ring_testkit::{Lab, eventually};
use serde_json::{Value, json};

use super::{SOON, Servers, ask, image_archives, succeeds};

fn start(name: &str) -> Option<Servers> {
    let image = server_image_with(ServerKind::Container, "ufw,podman,aardvark-dns")?;
    let lab = Lab::builder(name).start_or_skip()?;
    Some(Servers { all: lab.start_servers(1..=1, (ServerKind::Container, &image), &image_archives()[..1], &[]).unwrap(), lab })
}

fn apply(operator: &Operator, deployments: impl IntoIterator<Item = Value>) {
    fs::write(operator.dir().join("ring.json"), work::manifest(deployments).to_string()).unwrap();
    succeeds(operator, "apply -f ring.json --wait");
}

#[test]
fn a_host_with_a_limit_for_ssh_is_added_and_rebooted() {
    let Some(Servers { all, lab }) = &start("ufw") else { return };
    let (operator, server) = (Operator::new(lab, "operator", all).unwrap(), &all[0]);
    // The firewall counts each attempt before sshd listens.
    server.write("/etc/systemd/system/ssh.service.d/late.conf", "[Service]\nExecStartPre=/bin/sleep 5").unwrap();
    let enable =
        "sed -i 's/^IPT_MODULES=.*/IPT_MODULES=/' /etc/default/ufw && ufw limit ssh && ufw allow 3030/tcp && ufw --force enable";
    server.ok(enable).unwrap();
    succeeds(&operator, "host add s1 --new production --yes");
    apply(&operator, [work::worker("web", Runtime::Docker, "trap exit TERM; sleep 9999 & wait")]);

    let output = succeeds(&operator, "host reboot s1 --allow-downtime --yes --timeout 2m");
    assert!(output.contains("1 host rebooted"), "{output}");
    succeeds(&operator, "deployment wait test/web");
    let rules = server.ok("ufw status").expect("the operator must not be locked out");
    assert!(rules.contains("Status: active") && rules.contains("LIMIT"), "{rules}");
}

/// A worker that records its stop signal after a moment. The end of a shutdown would send SIGTERM to all at once.
fn recorder(name: &str, signal: &str, needs: Option<&str>) -> Value {
    let script =
        format!("trap 'sleep 1; echo {name} {signal} >>/srv/stops; exit 0' {signal}; while :; do sleep 1 & wait $!; done");
    let mut worker = work::worker(name, Runtime::Docker, &script);
    (worker["runtime"], worker["stop_signal"]) = ("podman".into(), format!("SIG{signal}").into());
    worker["config"] = json!({ "image_pull_policy": "Never" });
    worker["depends_on"] = needs.iter().map(|other| json!({ "deployment": other, "condition": "running" })).collect();
    worker["volumes"] = json!([{ "type": "bind", "source": "/srv", "destination": "/srv", "shared": true }]);
    worker
}

fn wait_for_podman(operator: &Operator, server: &Server) {
    let works = |one: &Value| one.to_string().contains("podman") && one["problem"].is_null();
    eventually(SOON, "Podman", || {
        let node = ask(operator, &format!("node inspect {}", server.name()));
        anyhow::ensure!(node["runtimes"].as_array().unwrap().iter().any(works), "{node}");
        Ok(Some(()))
    })
    .unwrap();
}

#[test]
fn a_shutdown_stops_the_containers_of_podman_in_order() {
    let Some(Servers { all, lab }) = &start("podman-boot") else { return };
    let (operator, server) = (Operator::new(lab, "operator", all).unwrap(), &all[0]);
    // A server has no controllers if this machine uses cgroup v1.
    server.write("/etc/containers/containers.conf", "[containers]\npids_limit = 0").unwrap();
    server.ok("podman load --quiet --input images/0 && systemctl enable --now podman.socket").unwrap();
    succeeds(&operator, "host add s1 --new production --yes");
    succeeds(&operator, "namespace create test");
    succeeds(&operator, "namespace security test privileged");
    wait_for_podman(&operator, server);
    apply(&operator, [recorder("store", "INT", None), recorder("api", "QUIT", Some("store"))]);

    assert_ne!(server.ok("systemctl show --value -p MemoryLow machine.slice").unwrap(), "0", "the slice of Podman");
    assert!(server.ok("systemctl show --value -p After ring-server").unwrap().contains("tailscaled.service"));

    server.reboot().unwrap();
    assert_eq!(server.ok("cat /srv/stops").unwrap(), "api QUIT\nstore INT");
    eventually(SOON, "the workers", || operator.ring.line("deployment wait test/api")?.ok().map(Some)).unwrap();
}
