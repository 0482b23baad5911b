//! Compares who reaches whom in a project with three networks, under Docker Compose and under ring.

use std::path::Path;

use anyhow::{Result, ensure};
use ring_testkit::network::{CONTROL, NetworkLab};
use ring_testkit::work::IN_TIME;
use ring_testkit::workstation::{self, HOST, Workstation};
use ring_testkit::{Lab, wait};

use super::checkout::SOURCES;

/// Each service, with the servers that it reaches by their name and by an address. `outside` is on another host.
const REACHED: [(&str, &str); 5] = [
    ("proxy", "api outside proxy"),
    ("api", "api db outside proxy"),
    ("db", "api db"),
    ("tool", "outside tool"),
    ("sandbox", ""),
];
const OUTSIDE_PORT: u16 = 8099;

/// The namespace and the variables of each copy of the project. `local` has no cluster network, as with `ring dev`.
const COPIES: [(&str, &str); 4] =
    [("one-host", ""), ("two-hosts", "SECOND=a2"), ("podman", "SECOND=a2 RUNTIME=podman"), ("local", "")];

#[test]
fn networks_separate_services_as_with_docker_compose() {
    let Some(compose) = workstation::compose_or_skip() else { return };
    let hosts = Lab::builder("networks").docker_hosts(["a1", "a2", HOST]).with_podman();
    let Some(mut net) = NetworkLab::start(hosts).unwrap() else { return };
    net.join(&["a1", "a2"]).unwrap();
    let laptop = Workstation::new(&net.lab, &net.cluster).unwrap();
    let control = net.lab.host(CONTROL);
    std::fs::write(control.dir().join("index.html"), "outside\n").unwrap();
    let (port, pages) = (OUTSIDE_PORT.to_string(), control.dir().display().to_string());
    let _server = control.spawn("outside", control.command("busybox", ["httpd", "-f", "-p", &port, "-h", &pages])).unwrap();
    let outside = format!("{}:{port}", control.ip());
    let copy = |name: &str, script: &str| {
        let folder = laptop.folder(name).unwrap();
        laptop.shell(&folder, &format!("cp '{SOURCES}/networks/compose.yaml' . && {script}")).unwrap().ok().unwrap();
        folder
    };

    let folder = copy("original", &format!("'{}' --progress quiet up --detach", compose.display()));
    compare("Compose", &outside, |service, script| exec_with_compose(&laptop, &compose, &folder, [service, script]));

    for namespace in ["local", "refused"] {
        laptop.ring.ok(["namespace", "create", namespace]).unwrap();
        laptop.ring.ok(["network", "disable", namespace]).unwrap();
    }
    for (namespace, variables) in COPIES {
        copy(namespace, &format!("{variables} ring apply --detach -n {namespace}"));
    }
    for (namespace, _) in COPIES {
        compare(namespace, &outside, |service, script| {
            laptop.ring.ok(["exec", "-n", namespace, service, "--", "sh", "-c", script])
        });
    }
    let refused = laptop.shell(&folder, "RUNTIME=podman ring apply --detach -n refused").unwrap().error().unwrap();
    assert!(refused.contains("Podman separates networks only in the cluster network"), "{refused}");
    // A container without a way out is no fault of its host.
    let check = || laptop.ring.ok(["network", "check", "--target", &outside]).map(Some);
    wait::eventually(IN_TIME, "a passed check of the network", check).unwrap();
}

fn exec_with_compose(laptop: &Workstation, compose: &Path, folder: &Path, [service, script]: [&str; 2]) -> Result<String> {
    laptop.ring.clone().in_dir(folder).binary(compose).ok(["exec", "-T", service, "sh", "-c", script])
}

/// `exec` runs a script in a service. Each service reaches itself, so no closed port passes for a separation.
fn compare(copy: &str, outside: &str, exec: impl Fn(&str, &str) -> Result<String>) {
    let list_addresses = "wget -q -O - 127.0.0.1 >/dev/null && ip -o -4 address show scope global | awk -F '[ /]+' '{print $4}'";
    let addresses = REACHED.map(|(service, _)| {
        wait::eventually(3 * IN_TIME, &format!("{service} in {copy}"), || exec(service, list_addresses).map(Some)).unwrap()
    });
    let (names, addresses) = (REACHED.map(|(service, _)| service).join(" "), addresses.join(" ").replace('\n', " "));
    let reached = |targets: &str| {
        format!(
            "echo $({{ for one in {targets} {outside}; do timeout 3 wget -q -O - $one 2>/dev/null & done; wait; }} | sort -u)"
        )
    };
    // Both probes wait for their closed targets at the same time.
    let script = format!("{} >/by-name & {}; wait; cat /by-name", reached(&names), reached(&addresses));
    for (client, expected) in REACHED {
        wait::eventually(IN_TIME, &format!("{client} in {copy} to reach only '{expected}'"), || {
            let found = exec(client, &script)?;
            // A repetition must not hide a connection that has succeeded once.
            let is_allowed = |server| expected.split(' ').any(|allowed| allowed == server);
            assert!(found.split_whitespace().all(is_allowed), "{client} in {copy} reaches by address and by name: {found:?}");
            ensure!(found.trim() == format!("{expected}\n{expected}").trim(), "it reaches by address and by name: {found:?}");
            Ok(Some(()))
        })
        .unwrap();
    }
}
