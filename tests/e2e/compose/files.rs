//! Tests that a service keeps its files outside of volumes through each restart that is no update.

use anyhow::ensure;
use ring_testkit::lab::{Docker, DockerOptions, IMAGE};
use ring_testkit::network::NetworkLab;
use ring_testkit::work::IN_TIME;
use ring_testkit::workstation::{HOST, Workstation};
use ring_testkit::{Lab, Outcome, wait};

const SCRIPT: &str = include_str!("../../../crates/runtimes/runtime-docker/tests/files.sh");
/// The program counts its starts, and crashes when the file `/crash` appears.
const PROJECT: &str = "
services:
  app:
    build: .
    restart: ${RESTART:-always}
    command: [sh, -c, 'trap exit TERM; echo x >>/starts; sync; until rm /crash 2>/dev/null; do sleep 0.2; done; exit 1']
    secrets: [key]
    volumes: ['rows:/var/run/rows']
    depends_on: {base: {condition: service_started, restart: true}}
  base:
    build: .
    init: true
    command: [sleep, '${BASE:-1000}']
secrets: {key: {environment: KEY}}
volumes: {rows: {}}
";
const CRASH: &str = "ring exec shop/app -- sh -c ': >/crash' || true";

#[test]
fn a_service_keeps_its_files_with_the_containerd_store() {
    check("files", false);
}

#[test]
fn a_service_keeps_its_files_with_the_classic_store() {
    check("files-old", true);
}

fn check(name: &str, classic_store: bool) {
    let hosts = Lab::builder(name).docker_options(DockerOptions { classic_store, ..DockerOptions::default() });
    let Some(mut net) = NetworkLab::start(hosts.docker_hosts(["a1", HOST])).unwrap() else { return };
    net.join(&["a1"]).unwrap();
    let (laptop, docker, agent) = (Workstation::new(&net.lab, &net.cluster).unwrap(), net.lab.docker("a1"), net.agent("a1"));
    let folder = laptop.folder("shop").unwrap();
    write_project(&folder);
    let shell = |script: &str| laptop.shell(&folder, script).and_then(Outcome::ok);
    let ok = |script: &str| shell(script).unwrap();
    let wait_for = |script: &str, expected: &str| {
        let has_printed = || {
            let found = shell(script)?;
            ensure!(found == expected, "{found}");
            Ok(Some(()))
        };
        wait::eventually(2 * IN_TIME, &format!("'{expected}' from `{script}`"), has_printed).unwrap();
    };
    let wait_start = |count: u32| wait_for("ring exec shop/app -- sh -c 'wc -l </starts'", &count.to_string());
    let list = "ring exec shop/app -- sh -c 'sh /files.sh list | busybox cat -v; cat /run/secrets/key; ls /run/rows'";
    let files = ok(&format!("ring apply --wait >&2; ring exec shop/app -- sh -c 'sh /files.sh change; : >/run/rows/1'; {list}"));

    let reboot = || {
        agent.kill9().unwrap();
        docker.kill9().and_then(|()| net.lab.host("a1").kill_processes()).unwrap();
        wait_for("ring node list | grep a1 | grep -ci lost", "1");
        docker.up().and_then(|()| agent.start()).unwrap();
    };
    let kill_agent = || {
        let latest = || docker.ok(["ps", "--latest", "--quiet"]);
        let last = latest().unwrap();
        ok(CRASH);
        wait::eventually(IN_TIME, "the next container", || Ok((latest()? != last).then_some(()))).unwrap();
        agent.kill9().and_then(|()| agent.start()).unwrap();
    };
    let fail_and_apply = || {
        ok(&format!("RESTART=no ring apply --wait; {CRASH}"));
        wait_for("ring deployment inspect shop/app -o json | grep -c -m 1 '\"status\": *\"failed\"'", "1");
        ok("ring apply");
    };
    let (crash, stop_and_start) = (|| drop(ok(CRASH)), || drop(ok("ring stop shop/app; ring start shop/app")));
    let restart = || drop(ok("ring deployment restart shop/app --wait"));
    let change_base = || drop(ok("echo BASE=2000 >>.env; ring apply --wait"));
    let engine = || docker.restart().unwrap();
    let steps: [&dyn Fn(); _] = [&crash, &kill_agent, &stop_and_start, &fail_and_apply, &restart, &change_base, &engine, &reboot];
    for (starts, step) in (2..).zip(steps) {
        step();
        wait_start(starts);
        assert_eq!(ok(list), files, "in start {starts}");
    }
    let warnings = "ring deployment events shop/app | grep -c 'without the files' || true";
    assert_eq!(ok(warnings), "0");

    ok("ring apply app --force --wait");
    wait_start(1);
    wait_containers(docker, 2);
    ok("ring stop shop/app");
    docker.ok(["container", "prune", "--force"]).unwrap();
    ok("ring start shop/app");
    wait_start(1);
    wait_for(warnings, "1");
    ok(CRASH);
    wait_start(2);
    ok("ring delete .");
    wait_containers(docker, 0);
}

fn write_project(folder: &std::path::Path) {
    let dockerfile = format!("FROM {IMAGE}\nCOPY files.sh /\nRUN sh /files.sh image\n");
    for (name, text) in [("compose.yaml", PROJECT), ("files.sh", SCRIPT), ("Dockerfile", &dockerfile), (".env", "KEY=one\n")] {
        std::fs::write(folder.join(name), text).unwrap();
    }
}

fn wait_containers(docker: &Docker, count: usize) {
    let has_count = || {
        let all = docker.ok(["ps", "--all", "--filter", "label=ring_instance", "--format", "{{.Status}}"])?;
        ensure!(all.lines().count() == count, "{all}");
        Ok(Some(()))
    };
    wait::eventually(IN_TIME, &format!("{count} containers"), has_count).unwrap();
}
