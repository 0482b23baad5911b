//! Reboots of servers, and restarts of their engines.

use ring_testkit::eventually;
use ring_testkit::lab::{Server, ServerKind};
use ring_testkit::work::{self, NAMESPACE, Runtime};
use serde_json::{Value, json};

use super::{
    SOON, Servers, apply, database, database_client, deploy_shop, found, install, join, polite_job, result, ring, under_requests,
    wait_for, wait_ready, wait_shop, wait_status,
};

/// Gives the stop marks the times that they have if the clock is set back during the stop. A container cannot set the clock.
const STEP_BACK: &str = "touch -d '1 hour' $(find /var/lib/ring -path '*/stop-marks/*/stop.*')";

#[test]
fn each_of_three_servers_reboots_under_load() {
    let Some(Servers { all, .. }) = &Servers::start("reboots", ServerKind::Container, 3, None) else { return };
    install(&all[0]);
    found(&all[0]);
    all[1..].iter().for_each(|server| join(server, &all[0], "control"));
    deploy_shop(all);
    let mut dependent = work::job("after", Runtime::Docker, "true");
    dependent["depends_on"] = json!([{ "deployment": "migrate", "condition": "completed" }]);
    apply(&all[0], [database(&all[1]), work::on(polite_job("migrate", Runtime::Docker), all[0].name()), dependent]);
    wait_status(&all[0], "migrate", "running");
    let client = database_client(&all[1]);

    for (number, server) in all.iter().enumerate() {
        let other = &all[(number + 1) % all.len()];
        eventually(SOON, "the leadership", || {
            let status = ring(other, "cluster status")?;
            let member = status["members"].as_array().into_iter().flatten().find(|member| member["name"] == server.name());
            let member = member.cloned().unwrap_or_default();
            if member["leader"] != true {
                other.ok(&format!("ring cluster transfer-leader --to {}", server.name()))?;
            }
            Ok((member["leader"] == true).then_some(()))
        })
        .unwrap();
        under_requests(other, || {
            server.reboot().unwrap();
            wait_ready(other, server);
            wait_shop(other);
        });
        let journal =
            server.ok("journalctl --boot -1 --output cat --unit ring-server | sed -n '/the host shuts down/,$p'").unwrap();
        assert!(journal.contains("transferred the leadership") && journal.contains("Deactivated successfully"), "{journal}");
    }

    client.check().unwrap();
    let log = all[0].ok(&format!("ring logs {NAMESPACE}/db 2>&1")).unwrap();
    assert!(log.contains("database system was shut down at") && !log.contains("recovery"), "{log}");
    assert_eq!(result(&all[0], "migrate"), json!(["failed", "host_shutdown", 0]));
    assert_eq!(ring(&all[0], &format!("deployment inspect {NAMESPACE}/after")).unwrap()["instances"], json!([]));
}

fn start_jobs(server: &Server, jobs: &[(&str, Runtime)]) {
    apply(server, jobs.iter().map(|(name, runtime)| polite_job(name, *runtime)));
    for (name, _) in jobs {
        wait_status(server, name, "running");
    }
}

/// Lets a job end by itself, and waits for its exit.
fn finish(server: &Server, name: &str) {
    let pattern = format!("'^sh -c : {name};'");
    server.ok(&format!("pkill -USR1 -of {pattern}; while pgrep -f {pattern} >/dev/null; do sleep 0.1; done")).unwrap();
    // The engine records the exit a little later.
    server.ok(&format!("for id in $(docker ps -q --filter name={name}); do docker wait $id; done")).unwrap();
}

/// A worker that appends its stop signal to `/srv/disk/stops`, with the state of the network and the disk.
fn recorder(name: &str, runtime: Runtime, signal: &str, needs: Option<&str>) -> Value {
    let record = format!(
        "sleep 1; grep -q host0 /proc/net/route || grep -q eth0 /proc/net/route && echo {name} {signal} >>/srv/disk/stops"
    );
    let mut worker =
        work::worker(name, runtime, &format!("trap '{record}; exit 0' {signal}; while :; do sleep 1 & wait $!; done"));
    worker["stop_signal"] = format!("SIG{signal}").into();
    worker["depends_on"] = needs.iter().map(|other| json!({ "deployment": other, "condition": "running" })).collect();
    if runtime == Runtime::Docker {
        worker["volumes"] = json!([{ "type": "bind", "source": "/srv/disk", "destination": "/srv/disk", "shared": true }]);
    }
    worker
}

#[test]
fn an_interrupted_job_is_never_completed() {
    let Some(Servers { all, .. }) = &Servers::start("interruptions", ServerKind::Container, 1, None) else { return };
    let server = &all[0];
    install(server);
    found(server);
    wait_ready(server, server);
    let completed = json!(["completed", null, 0]);

    start_jobs(server, &[("stopped", Runtime::Docker), ("engine", Runtime::Docker)]);
    server.ok("docker stop $(docker ps -q --filter name=stopped)").unwrap();
    assert_eq!(result(server, "stopped"), json!(["failed", "interrupted", 0]));
    let mut strict = work::worker("strict", Runtime::Docker, "trap exit TERM; sleep 9999 & wait");
    strict["restart"] = json!({ "max": 0 });
    apply(server, [strict]);
    let first = wait_status(server, "strict", "running")["instances"][0]["id"].clone();
    server.ok("systemctl restart docker").unwrap();
    assert_eq!(result(server, "engine"), json!(["failed", "engine_restarted", 0]));
    let is_replaced = |instance: &Value| instance["id"] != first && instance["status"] == "running";
    wait_for(server, "strict", "a replacement", |worker| worker["instances"].as_array().unwrap().iter().any(is_replaced));
    server.ok(&format!("ring rm {NAMESPACE}/strict")).unwrap();

    // The agent sees none of the following ends.
    start_jobs(server, &[("early", Runtime::Docker), ("late", Runtime::Docker), ("by-hand", Runtime::Docker)]);
    server.ok("systemctl stop ring-server && docker stop $(docker ps -q --filter name=by-hand)").unwrap();
    finish(server, "early");
    server.ok(&format!("systemctl restart docker && {STEP_BACK} && systemctl start ring-server")).unwrap();
    assert_eq!([result(server, "early"), result(server, "late")], [completed.clone(), json!(["failed", "engine_restarted", 0])]);
    assert_eq!(result(server, "by-hand"), json!(["failed", "interrupted", 0]));

    let jobs = [("own-a", Runtime::Docker), ("own-b", Runtime::Process), ("cut-a", Runtime::Docker), ("cut-b", Runtime::Process)];
    start_jobs(server, &jobs);
    server.ok("systemctl disable --now ring-server").unwrap();
    finish(server, "own-a");
    finish(server, "own-b");
    server.reboot().unwrap();
    server.ok(&format!("{STEP_BACK} && systemctl enable --now ring-server")).unwrap();
    let interrupted = json!(["failed", "host_shutdown", 0]);
    assert_eq!(jobs.map(|(name, _)| result(server, name)), [completed.clone(), completed, interrupted.clone(), interrupted]);

    let jobs = [("power-a", Runtime::Docker), ("power-b", Runtime::Process)];
    start_jobs(server, &jobs);
    server.write("/etc/ring/config.toml", "[server.agent]\ndrain_on_stop = \"2m\"").unwrap();
    server.cut_power().unwrap();
    server.boot().unwrap();
    for (name, _) in jobs {
        assert_eq!(result(server, name), json!(["failed", "host_restarted", null]));
    }
    a_job_can_finish_during_the_drain_of_a_shutdown(server);
    a_worker_keeps_its_files_in_a_user_namespace(server);
}

/// Docker refuses all uploads there, because ring mounts the settings of the resolver from `/run`.
fn a_worker_keeps_its_files_in_a_user_namespace(server: &Server) {
    let script =
        "echo x >>/starts; echo starts $(grep -c x /starts) $FROM; [ $(grep -c x /starts) -ge 3 ] || exit 1; exec sleep 9999";
    let image = ring_testkit::lab::IMAGE;
    let service = json!({ "image": image, "restart": "always", "environment": { "FROM": "compose" }, "volumes": ["/cache"],
        "command": ["sh", "-c", script.replace('$', "$$")], "stop_grace_period": "1s" });
    server.write("files/compose.yaml", &json!({ "services": { "counter": service } }).to_string()).unwrap();
    server.ok("ring apply --detach -f files/compose.yaml").unwrap();
    eventually(SOON, "the third start", || Ok(server.ok("ring logs files/counter")?.contains("starts 3 compose").then_some(())))
        .unwrap();
    server.ok("ring rm files/counter --delete-data").unwrap();
    eventually(SOON, "the end of its images", || Ok(server.ok("docker images -q ring-files")?.is_empty().then_some(()))).unwrap();
}

fn a_job_can_finish_during_the_drain_of_a_shutdown(server: &Server) {
    start_jobs(server, &[("draining", Runtime::Docker)]);
    // This unit stops after the mark of the host, and leaves the other marks some time.
    server.write("finish.sh", "sleep 3; pkill -USR1 -of '^sh -c : draining;'").unwrap();
    let unit = "systemd-run --remain-after-exit -p 'ExecStop=sh /root/finish.sh' -p Before=$(basename /run/systemd/transient/ring-host-*)";
    eventually(SOON, "the marks", || server.ok("ls /run/systemd/transient/ring-engine-*").map(Some)).unwrap();
    server.ok(&format!("{unit} true")).unwrap();
    server.reboot().unwrap();
    assert_eq!(result(server, "draining"), json!(["completed", null, 0]));
}

#[test]
fn a_shutdown_stops_dependents_first_with_their_signals() {
    let Some(Servers { all, .. }) = &Servers::start("shutdown", ServerKind::Container, 1, None) else { return };
    let server = &all[0];
    server.write("/etc/docker/daemon.json", r#"{"live-restore": true}"#).unwrap();
    server.write("/etc/fstab", "/disk /srv/disk none bind,nofail").unwrap();
    server.ok("mkdir /disk /srv/disk && systemctl daemon-reload && mount /srv/disk && systemctl restart docker").unwrap();
    install(server);
    found(server);
    let mut stubborn = work::worker("stubborn", Runtime::Process, "trap '' TERM; while :; do sleep 1; done");
    stubborn["stop_grace"] = "2s".into();
    let chain = [
        recorder("store", Runtime::Process, "INT", None),
        recorder("api", Runtime::Docker, "QUIT", Some("store")),
        recorder("web", Runtime::Process, "TERM", Some("api")),
    ];
    apply(server, chain.into_iter().chain([stubborn]));
    wait_status(server, "web", "running");
    start_jobs(server, &[("survivor", Runtime::Docker), ("unseen", Runtime::Docker), ("backup", Runtime::Process)]);

    server.ok("systemctl stop ring-server && systemctl stop docker.socket docker").unwrap();
    finish(server, "unseen");
    // The unit of Docker allows only three starts in a minute.
    server.ok("systemctl start docker ring-server && systemctl reset-failed docker").unwrap();
    assert_eq!(result(server, "unseen"), json!(["completed", null, 0]));

    server.ok("systemctl restart ring-server && systemctl restart docker && test ! -e /srv/disk/stops").unwrap();
    finish(server, "survivor");
    assert_eq!(result(server, "survivor"), json!(["completed", null, 0]));
    wait_ready(server, server);

    server.reboot().unwrap();
    assert_eq!(server.ok("cat /disk/stops").unwrap(), "web TERM\napi QUIT\nstore INT");
    let problems = "Failed unmounting srv|timed out|ring-server.*(left-over|remains running)";
    assert_eq!(server.ok(&format!("journalctl --boot -1 | grep -E '{problems}'; true")).unwrap(), "");
    assert_eq!(result(server, "backup"), json!(["failed", "host_shutdown", 0]));
    for name in ["store", "api", "web", "stubborn"] {
        assert_eq!(wait_status(server, name, "running")["restart_count"], 0);
    }
}
