//! Power cuts and memory pressure, which need a machine with its own kernel.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use ring_testkit::eventually;
use ring_testkit::http::Request;
use ring_testkit::lab::{SERVER_TIME, Server, ServerKind};
use ring_testkit::work::{self, NAMESPACE, Runtime};
use serde_json::json;

use super::{Servers, apply, database, database_client, found, install, ring, wait_ready};

fn start(name: &str, memory: u32) -> Option<Servers> {
    let servers = Servers::start(name, ServerKind::Machine(memory), 1, None)?;
    let server = &servers.all[0];
    install(server);
    found(server);
    wait_ready(server, server);
    Some(servers)
}

/// Creates one config after another until `stop`. Returns the names that the control node has acknowledged.
fn write_configs(server: &Server, (token, authority): (&str, &std::path::Path), round: u32, stop: &AtomicBool) -> Vec<String> {
    let names = (0..).map(|number| format!("c{round}-{number}")).take_while(|_| !stop.load(Ordering::Relaxed));
    let is_acknowledged = |name: &String| {
        // The database needs its share of the one emulated processor.
        std::thread::sleep(std::time::Duration::from_millis(500));
        let request = Request::new("POST", format!("https://{}:3030/configs", server.ip())).bearer(token).authority(authority);
        let request = request.json(&json!({ "namespace": NAMESPACE, "name": name, "data": { "key": "value" } }));
        request.timeout(std::time::Duration::from_secs(20)).send().is_ok_and(|response| response.status < 300)
    };
    names.filter(is_acknowledged).collect()
}

#[test]
fn power_cuts_lose_nothing_that_was_acknowledged() {
    let Some(Servers { all, .. }) = &start("power-cuts", 1536) else { return };
    let server = &all[0];
    apply(server, [database(server)]);
    let client = database_client(server);
    let token = server.ok("ring token create writer --scope configs:write").unwrap();
    let authority = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(authority.path(), server.ok("cat /var/lib/ring/identity/ca.crt").unwrap()).unwrap();
    let mut acknowledged = BTreeSet::new();
    let cuts = std::env::var("RING_POWER_CUTS").map_or(10, |count| count.parse().unwrap());
    for round in 0..cuts {
        let stop = AtomicBool::new(false);
        let written = std::thread::scope(|scope| {
            let writer = scope.spawn(|| write_configs(server, (&token, authority.path()), round, &stop));
            let is_writing = eventually(SERVER_TIME, "writes", || {
                server.ok(&format!("ring config list | grep -q c{round}-3"))?;
                client.wait_progress().map(Some)
            });
            let is_cut = is_writing.and_then(|()| server.cut_power());
            stop.store(true, Ordering::Relaxed);
            is_cut.unwrap();
            writer.join().unwrap()
        });
        assert!(!written.is_empty());
        acknowledged.extend(written);
        server.boot().unwrap();
        eventually(SERVER_TIME, "the database", || client.wait_progress().map(Some)).unwrap();
        eventually(SERVER_TIME, "all transactions", || client.check().map(Some)).unwrap();
        let stored = eventually(SERVER_TIME, "the configs", || ring(server, "config list").map(Some)).unwrap();
        let stored: BTreeSet<_> = stored.as_array().unwrap().iter().map(|one| one["name"].as_str().unwrap().to_owned()).collect();
        assert!(acknowledged.is_subset(&stored), "cut {round} has lost {:?}", &acknowledged - &stored);
        eprintln!("cut {round}: all {} acknowledged configs are stored", acknowledged.len());
    }
    ring_testkit::report::line(&format!("{cuts} power cuts, {} acknowledged configs, none lost", acknowledged.len()));
}

#[test]
fn memory_pressure_hits_the_workload_that_causes_it() {
    let Some(Servers { all, .. }) = &start("memory-pressure", 1024) else { return };
    let server = &all[0];
    let mut db = database(server);
    db["resources"] = json!({ "requests": { "cpu": "500m" }, "limits": { "memory": "200Mi" } });
    apply(server, [db]);
    let client = database_client(server);
    let survivors =
        || server.ok("pgrep -x ring-network; systemctl show --value -p MainPID ring-server; pgrep -ox postgres").unwrap();
    let before = survivors();
    let weights =
        server.ok("cd /sys/fs/cgroup/$(cut -d : -f 3 /proc/$(pgrep -ox postgres)/cgroup); cat memory.low cpu.weight").unwrap();
    let (low, weight) = weights.split_once('\n').unwrap();
    assert!(low == (200 << 20).to_string() && weight.parse::<u32>().unwrap() > 100, "{weights}");

    // `dd` fills its buffer, and then blocks on the pipe. The shell ends with the first kill.
    let hog = |count: u32, size: &str| {
        format!(
            "for i in $(seq {count}); do ({{ dd if=/dev/zero bs={size} count=2 || kill -USR1 $$; }} | sleep 9999) & done; wait"
        )
    };
    let hogs = [
        ("small", Runtime::Docker, hog(400, "5M"), None),
        ("large", Runtime::Docker, "exec tail /dev/zero".to_owned(), None),
        ("process", Runtime::Process, "exec tail /dev/zero".to_owned(), None),
        ("limited", Runtime::Docker, "exec tail /dev/zero".to_owned(), Some("32Mi")),
    ];
    for (name, runtime, script, limit) in hogs {
        let mut job = work::job(name, runtime, &format!("trap 'exit 137' USR1; {script}"));
        if let Some(limit) = limit {
            job["resources"] = json!({ "limits": { "memory": limit } });
        }
        apply(server, [job]);
        // A host that thrashes can be lost for a while. The real result then replaces `node_lost`.
        let ended = eventually(SERVER_TIME * 2, "a kill", || {
            let job = ring(server, &format!("deployment inspect {NAMESPACE}/{name}"))?;
            anyhow::ensure!(job["status"] == "failed" && job["reason"] != "node_lost", "{job}");
            Ok(Some(job))
        });
        let ended = ended.unwrap();
        let expected = if limit.is_some() { "memory limit exceeded" } else { "its host ran out of memory" };
        assert!(ended["reason"] == "oom_killed" && ended["message"].as_str().unwrap().contains(expected), "{ended}");
        assert_eq!(survivors(), before, "after {name}");
        eprintln!("{name}: {}", ended["message"]);
        wait_ready(server, server);
    }
    eventually(SERVER_TIME, "all transactions", || client.check().map(Some)).unwrap();
}
