//! Power cuts and memory pressure, which need a machine with its own kernel.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ring_testkit::eventually;
use ring_testkit::http::Request;
use ring_testkit::lab::{SERVER_TIME, Server, ServerKind};
use ring_testkit::work::{self, NAMESPACE, Runtime};
use serde_json::{Value, json};

use super::{Servers, apply, database, database_client, found, install, wait_ready};

fn start(name: &str, memory: u32) -> Option<Servers> {
    let servers = Servers::start(name, ServerKind::Machine(memory), 1, None)?;
    let server = &servers.all[0];
    install(server);
    found(server);
    wait_ready(server, server);
    Some(servers)
}

/// Requests from outside. A login with the command line would take seconds of the one emulated processor.
struct Api {
    url: String,
    token: String,
    authority: tempfile::NamedTempFile,
}

impl Api {
    fn of(server: &Server) -> Self {
        let token =
            server.ok("ring token create test --scope configs:write --scope configs:read --scope deployments:read").unwrap();
        let authority = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(authority.path(), server.ok("cat /var/lib/ring/identity/ca.crt").unwrap()).unwrap();
        Self { url: format!("https://{}:3030", server.ip()), token, authority }
    }

    fn send(&self, method: &str, path: &str, body: Option<&Value>) -> anyhow::Result<Value> {
        // The workloads need their share of the processor.
        std::thread::sleep(Duration::from_secs(1));
        let request = Request::new(method, format!("{}{path}", self.url)).bearer(&self.token).authority(self.authority.path());
        let request = if let Some(body) = body { request.json(body) } else { request };
        let response = request.timeout(Duration::from_secs(20)).send()?;
        anyhow::ensure!(response.status < 300, "status {}: {}", response.status, response.body);
        Ok(serde_json::from_str(&response.body)?)
    }

    fn list(&self, kind: &str) -> anyhow::Result<Vec<Value>> {
        Ok(serde_json::from_value(self.send("GET", &format!("/{kind}?namespace={NAMESPACE}"), None)?)?)
    }

    /// Creates one config after another until `stop`, and adds the acknowledged names to `written`.
    fn write_configs(&self, round: u32, stop: &AtomicBool, written: &Mutex<BTreeSet<String>>) {
        for name in (0..).map(|number| format!("c{round}-{number}")).take_while(|_| !stop.load(Ordering::Relaxed)) {
            let config = json!({ "namespace": NAMESPACE, "name": name, "data": { "key": "value" } });
            if self.send("POST", "/configs", Some(&config)).is_ok() {
                written.lock().unwrap().insert(name);
            }
        }
    }
}

#[test]
fn power_cuts_lose_nothing_that_was_acknowledged() {
    let Some(Servers { all, .. }) = &start("power-cuts", 1536) else { return };
    let server = &all[0];
    apply(server, [database(server)]);
    let (api, client, written) = (Api::of(server), database_client(server), Mutex::new(BTreeSet::new()));
    // The entry script of the image creates the database without a sync.
    server.ok("sync").unwrap();
    let count = || written.lock().unwrap().len();
    let cuts = std::env::var("RING_POWER_CUTS").map_or(10, |count| count.parse().unwrap());
    for round in 0..cuts {
        let (stop, before) = (AtomicBool::new(false), count());
        std::thread::scope(|scope| {
            scope.spawn(|| api.write_configs(round, &stop, &written));
            let is_writing =
                eventually(SERVER_TIME, "writes", || client.wait_progress().map(|()| (count() > before + 3).then_some(())));
            let is_cut = is_writing.and_then(|()| server.cut_power());
            stop.store(true, Ordering::Relaxed);
            is_cut.unwrap();
        });
        server.power_on().unwrap();
        eventually(SERVER_TIME * 2, "the database", || client.wait_progress().map(Some)).unwrap();
        eventually(SERVER_TIME, "all transactions", || client.check().map(Some)).unwrap();
        let stored = eventually(SERVER_TIME, "the configs", || api.list("configs").map(Some)).unwrap();
        let stored: BTreeSet<_> = stored.iter().map(|one| one["name"].as_str().unwrap().to_owned()).collect();
        let lost = &*written.lock().unwrap() - &stored;
        assert!(lost.is_empty(), "cut {round} has lost {lost:?}");
        eprintln!("cut {round}: all {} acknowledged configs are stored", count());
    }
    ring_testkit::report::line(&format!("{cuts} power cuts, {} acknowledged configs, none lost", count()));
}

#[test]
fn memory_pressure_hits_the_workload_that_causes_it() {
    let Some(Servers { all, .. }) = &start("memory-pressure", 1024) else { return };
    let server = &all[0];
    let mut db = database(server);
    db["resources"] = json!({ "requests": { "cpu": "500m" }, "limits": { "memory": "200Mi" } });
    apply(server, [db]);
    let (api, client) = (Api::of(server), database_client(server));
    let survivors =
        || server.ok("pgrep -x ring-network; systemctl show --value -p MainPID ring-server; pgrep -ox postgres").unwrap();
    let before = survivors();
    let weights =
        server.ok("cd /sys/fs/cgroup/$(cut -d : -f 3 /proc/$(pgrep -ox postgres)/cgroup); cat memory.low cpu.weight").unwrap();
    let (low, weight) = weights.split_once('\n').unwrap();
    assert!(low == (200 << 20).to_string() && weight.parse::<u32>().unwrap() > 100, "{weights}");

    // Each `dd` fills its buffer, and then blocks on the pipe. A kill of single processes frees too little, and the shell continues.
    let small = "mkfifo /dev/shm/pipe; exec 3<>/dev/shm/pipe; \
        for i in $(seq 400); do dd if=/dev/zero bs=5M >&3 & done; wait";
    let hogs = [
        ("small", Runtime::Docker, small, None),
        ("large", Runtime::Docker, "exec tail /dev/zero", None),
        ("small-processes", Runtime::Process, small, None),
        ("process", Runtime::Process, "exec tail /dev/zero", None),
        ("limited", Runtime::Docker, "exec tail /dev/zero", Some("32Mi")),
    ];
    for (name, runtime, script, limit) in hogs {
        let mut job = work::job(name, runtime, script);
        if let Some(limit) = limit {
            job["resources"] = json!({ "limits": { "memory": limit } });
        }
        apply(server, [job]);
        // A host that thrashes can be lost for a while. The real result then replaces `node_lost`.
        let ended = eventually(SERVER_TIME * 2, "a kill", || {
            let job = api.list("deployments")?.into_iter().find(|one| one["name"] == name).unwrap_or_default();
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
