//! Runs the conformance suite with a real Podman.

use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use crate::common::{Daemon, workload};
use futures::future::LocalBoxFuture;
use futures::{FutureExt, StreamExt};
use ring_runtime::conformance::{self as suite, exec, mounts, stats};
use ring_runtime::{LogRequest, Runtime};
use ring_types::{ExitOutcome, MountSpec, Permission, VolumeDriver, VolumeKind};
use serde_json::json;

/// Known deviations. Podman rejects the start of a command that cannot be executed, instead of storing an exit code. When only
/// the last lines are requested, it joins output without a line end to the previous output.
const DEPARTS: [&str; 2] = ["commands that cannot be executed", "output"];

#[tokio::test(flavor = "multi_thread")]
async fn the_driver_and_a_real_podman() {
    let Some(daemon) = Daemon::podman() else { return };
    let runtime = daemon.runtime();
    let report = runtime.probe().await;
    assert_eq!(report.problem, None);
    println!("podman {}", report.version);
    let temp = tempfile::tempdir().unwrap();
    let everybody = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(temp.path(), everybody).unwrap();
    let (driver, make, dir): (&dyn Runtime, suite::Make<'_>, _) = (&runtime, &workload, temp.path());
    let cases: Vec<(&str, LocalBoxFuture<'_, ()>)> = vec![
        ("what is not there", suite::missing_instance(driver, make).boxed_local()),
        ("codes", suite::codes(driver, make).boxed_local()),
        ("commands that cannot be executed", suite::commands_that_cannot_be_executed(driver, make).boxed_local()),
        ("one execution", suite::one_execution(driver, make).boxed_local()),
        ("stopping", suite::stopping(driver, make).boxed_local()),
        ("stopping before the start", suite::stopping_before_the_start(driver, make).boxed_local()),
        ("output", suite::output(driver, make).boxed_local()),
        ("environment", suite::environment(driver, make).boxed_local()),
        ("hints and list", suite::hints_and_list(driver, make).boxed_local()),
        ("removing", suite::removing(driver, make).boxed_local()),
        ("process options", suite::options::check(driver, make).boxed_local()),
        ("exec", exec::check(driver, make).boxed_local()),
        ("stats", stats::check(driver, make).boxed_local()),
        ("a limit", stats::memory_limit(driver, make).boxed_local()),
        ("mounts", mounts::check(driver, make, dir).boxed_local()),
        ("volumes of the image", daemon.check_image_volumes().boxed_local()),
        ("container options", container_options(driver, dir).boxed_local()),
        ("a stop by a user", a_stop_by_a_user_is_noticed(&daemon, driver).boxed_local()),
        ("an unknown GPU", unknown_gpu(driver).boxed_local()),
    ];
    let mut departs = Vec::new();
    for (name, case) in cases {
        if AssertUnwindSafe(case).catch_unwind().await.is_err() {
            departs.push(name);
        }
    }
    assert_eq!(departs, DEPARTS, "the deviations of Podman from the suite have changed");
}

async fn a_stop_by_a_user_is_noticed(daemon: &Daemon, driver: &dyn Runtime) {
    let script = "trap 'sleep 1; exit 3' TERM; echo ready; sleep 100 & wait";
    let (stopped, untouched) = (workload(&["sh", "-c", script]), workload(&["true"]));
    for job in [&stopped, &untouched] {
        suite::launch(driver, job).await;
    }
    let mut output = driver.logs(stopped.instance, LogRequest { follow: true, ..LogRequest::default() }).await.unwrap();
    assert_eq!(output.next().await.unwrap().unwrap().line, "ready");
    let id = daemon.docker(&["ps", "--quiet", "--filter", &format!("label=ring_instance={}", stopped.instance)]);
    let mut stop = Command::new("docker").args(["--host", &daemon.host, "stop", id.trim()]).spawn().unwrap();
    assert_eq!(suite::outcome(driver, stopped.instance).await, ExitOutcome::Code(3));
    assert!(stop.wait().unwrap().success());
    assert_eq!(driver.was_signalled(stopped.instance).await, Some(true));
    assert_eq!(suite::outcome(driver, untouched.instance).await, ExitOutcome::Code(0));
    assert_eq!(driver.was_signalled(untouched.instance).await, None);
    for job in [stopped, untouched] {
        driver.remove(job.instance).await.unwrap();
    }
}

async fn container_options(driver: &dyn Runtime, dir: &Path) {
    let device = dir.join("zero");
    let options = json!({
        "devices": [{ "source": device, "destination": "/dev/probe", "permissions": "rw" }],
        "cap_add": ["NET_ADMIN"],
        "cap_drop": ["ALL"],
        "ulimits": { "nofile": { "soft": 100, "hard": 200 }, "nproc": { "soft": 1024, "hard": 1024 } },
        "shm_size": ring_types::Memory(8 << 20),
        "sysctls": { "net.ipv4.ip_default_ttl": "42" },
        "extra_hosts": { "db.test": "192.0.2.7" },
        "tmpfs": { "/scratch": "size=1m" },
        "read_only": true,
    });
    let mut job = workload(&["sh", "-c", include_str!("options.sh")]);
    let spec = Arc::make_mut(&mut job.spec);
    spec.container = serde_json::from_value(options).unwrap();
    spec.volumes.push(MountSpec {
        kind: VolumeKind::Volume,
        source: "options".to_owned(),
        destination: "/data".to_owned(),
        key: None,
        driver: VolumeDriver::Local,
        permission: Permission::ReadWrite,
        rollout_on_change: false,
        shared: false,
        per_replica: false,
        no_backup: false,
        mode: None,
        upload: None,
        create: false,
        backup: None,
    });
    let missing = driver.prepare(&job).await.unwrap_err();
    assert!(missing.message.starts_with("a device is missing on this node"), "{missing}");

    assert!(Command::new("mknod").arg(&device).args(["c", "1", "5"]).status().unwrap().success());
    suite::launch(driver, &job).await;
    assert_eq!(suite::outcome(driver, job.instance).await, ExitOutcome::Code(0));
    let printed = suite::texts(driver, job.instance, LogRequest::default()).await;
    assert_eq!(printed, include_str!("options.txt").lines().collect::<Vec<_>>());
    suite::finish(driver, &job).await;
}

/// No version of Podman may start the container without its GPU.
async fn unknown_gpu(driver: &dyn Runtime) {
    let mut job = workload(&["true"]);
    job.gpus.push("ring.test/gpu=0".to_owned());
    let error = match driver.prepare(&job).await {
        Ok(_) => driver.start(job.instance).await.unwrap_err(),
        Err(error) => error,
    };
    assert!(error.message.starts_with("gpus: "), "{error}");
    driver.remove(job.instance).await.unwrap();
}
