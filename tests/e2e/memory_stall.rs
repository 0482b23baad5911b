//! Tests the kill during a memory stall with real instances and imitated counters. `servers/machine.rs` has the real stall.

use std::fs;
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::time::Instant;

use anyhow::ensure;
use ring_testkit::work::{IN_TIME, Runtime, job, worker};
use ring_testkit::{Cluster, Lab, wait};
use serde_json::json;

/// Holds this many MiB in two children, and exits with 0 if only they are killed.
fn holding(mebibytes: u32) -> String {
    format!("for i in 1 2; do dd if=/dev/zero bs={}M | (head -c 1 >/dev/null; sleep 100000) & done; wait", mebibytes / 2)
}

#[test]
fn a_stall_ends_the_instance_that_exceeds_its_request() {
    let Some(lab) = Lab::builder("stall").hosts(["c1"]).docker_hosts(["a1"]).start_or_skip() else { return };
    let cluster = Cluster::in_lab(&lab, &["c1"], &["a1"]).unwrap();
    let (dir, agent) = (lab.dir().join("counters"), cluster.agent(0));
    fs::create_dir(&dir).unwrap();
    // The texts keep their length and their file, so the agent never reads an empty one.
    let write = |name: &str, text: String| {
        let file = fs::File::options().write(true).create(true).truncate(false).open(dir.join(name)).unwrap();
        file.write_all_at(text.as_bytes(), 0).unwrap();
    };
    let set_waited = |micros: u128| {
        write("memory", format!("some total={micros:020}\n"));
        write("vmstat", format!("pgscan_kswapd {micros:020}\n"));
    };
    set_waited(0);
    write("meminfo", "MemTotal: 307200 kB\nMemFree: 1000 kB\nMemAvailable: 1000 kB\n".to_owned());
    let mounts = "for file in meminfo vmstat pressure/memory; do mount --bind ${0%/*}/${file#*/} /proc/$file; done";
    let ring = ring_testkit::cli::binary().unwrap();
    write(
        "ring",
        format!("#!/bin/sh\nexec unshare -m --propagation slave sh -ec '{mounts}; exec \"$@\"' $0 {} \"$@\"\n", ring.display()),
    );
    fs::set_permissions(dir.join("ring"), fs::Permissions::from_mode(0o755)).unwrap();
    agent.use_binary(Some(&dir.join("ring")));
    agent.restart().unwrap();
    cluster.wait_agents().unwrap();

    let mut reserved = worker("reserved", Runtime::Docker, &holding(80));
    reserved["resources"] = json!({ "requests": { "memory": "100Mi" } });
    let survivors = [reserved, worker("small", Runtime::Process, &holding(2))].map(|one| cluster.apply_one(one).unwrap());
    let hogs = [job("container", Runtime::Docker, &holding(50)), job("process", Runtime::Process, &holding(40))];
    let hogs = hogs.map(|one| cluster.apply_one(one).unwrap());
    for id in survivors.iter().chain(&hogs) {
        cluster.wait_status(id, "running").unwrap();
    }
    let start = Instant::now();
    let relieved = wait::eventually(IN_TIME * 2, "a stall without a victim", || {
        set_waited(start.elapsed().as_micros());
        for id in &hogs {
            ensure!(cluster.deployment(id)?["status"] != "running", "{}", agent.tail());
        }
        Ok(agent.tail().contains("no instance is the cause").then_some(()))
    });
    relieved.unwrap();
    for ended in hogs.map(|id| cluster.wait_final(&id).unwrap()) {
        let message = ended["message"].as_str().unwrap();
        assert!(ended["reason"] == "oom_killed" && message.contains("its host ran out of memory"), "{ended}");
    }
    for found in survivors.map(|id| cluster.deployment(&id).unwrap()) {
        assert!(found["status"] == "running" && found["restart_count"] == 0, "{found}");
    }
}
