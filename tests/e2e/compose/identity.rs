//! Tests what a service sees of its own host name and of a prepared data folder.

use ring_testkit::lab::IMAGE;
use ring_testkit::network::NetworkLab;
use ring_testkit::work::IN_TIME;
use ring_testkit::workstation::{HOST, Workstation};
use ring_testkit::{Lab, Outcome, wait};

/// Like RabbitMQ, the program keeps its data under its host name. It crashes when the file `crash` appears.
const PROGRAM: &str =
    "trap exit TERM; echo start >>/www/$$(hostname); until rm /www/crash 2>/dev/null; do sleep 0.2; done; exit 1";

#[test]
fn a_service_finds_its_data_in_a_prepared_folder_after_each_restart() {
    let Some(mut net) = NetworkLab::start(Lab::builder("identity").docker_hosts(["a1", "a2", HOST])).unwrap() else { return };
    net.join(&["a1", "a2"]).unwrap();
    let laptop = Workstation::new(&net.lab, &net.cluster).unwrap();
    let folder = laptop.folder("shop").unwrap();
    let shell = |script: &str| laptop.shell(&folder, script).and_then(Outcome::ok);
    let ok = |script: &str| shell(script).unwrap();
    let service = |node: &str| format!("image: '{IMAGE}', restart: always, x-ring: {{placement: {{nodes: [{node}]}}}}");
    let (queue, client) = (service("a1"), service("a2"));
    let project = format!(
        "services:\n  queue: {{{queue}, user: '1000', volumes: ['./data:/www'], command: [sh, -c, '{PROGRAM}']}}\n  \
         client: {{{client}, command: sleep 100000, stop_grace_period: 1s}}\n"
    );
    std::fs::write(folder.join("compose.yaml"), project).unwrap();
    ok("mkdir -m 750 data; touch data/.gitkeep; chown 1000:7 data; ring apply --wait");
    assert_eq!(ok("ring exec shop/queue -- busybox stat -c %u:%g:%a /www"), "1000:7:750");
    let name = ok("ring exec shop/queue -- hostname");
    assert_eq!(ok("ring exec shop/queue -- ls -A /www"), name, "the volume has neither the file of the image nor a placeholder");
    assert!(!ok("ring apply").contains("updated"));

    let steps = [
        "ring exec shop/queue -- sh -c ': >/www/crash' || true",
        "ring deployment restart shop/queue --wait",
        "ring delete compose.yaml && ring apply",
    ];
    for (starts, step) in (2..).zip(steps) {
        ok(step);
        let has_started = || {
            let lines = shell("ring exec shop/queue -- sh -c 'cat /www/$(hostname)'")?.lines().count();
            let address = shell("ring exec shop/queue -- sh -c 'echo $RING_INSTANCE_ADDRESS'")?;
            let answer = shell(&format!("ring exec shop/client -- busybox ping -c 1 {name}"))?;
            anyhow::ensure!(lines == starts && answer.contains(&format!("({address})")), "{lines} starts at {address}: {answer}");
            Ok(Some(()))
        };
        wait::eventually(IN_TIME, &format!("the same host name after `{step}`"), has_started).unwrap();
    }
}
