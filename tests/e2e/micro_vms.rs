//! Tests jobs, updates and autoscaling in micro-VMs. A simulated VMM runs each guest as a process of the host, with the real init
//! program. The images come from the Docker daemon of the host.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use ring_guard::Need;
use ring_testkit::cluster::Options;
use ring_testkit::lab::{IMAGE, Lab};
use ring_testkit::work::{IN_TIME, NAMESPACE, manifest};
use ring_testkit::{Cluster, Docker, cli, wait};
use serde_json::{Value, json};

use crate::e2e::lab_cluster;

/// The time limit for autoscaling. It needs several measurements, and each one takes some seconds.
const SCALING_TIMEOUT: Duration = Duration::from_mins(3);

const AGENTS: [&str; 2] = ["a1", "a2"];

/// Copies the files of the test image to a directory. The simulated guests use it as their root file system.
fn copy_image_files(docker: &Docker, dir: &Path) {
    let container = docker.ok(["create", IMAGE, "true"]).unwrap();
    docker.ok(["cp", &format!("{container}:/."), &dir.display().to_string()]).unwrap();
    docker.ok(["rm", &container]).unwrap();
}

/// Starts two agents with Docker and micro-VMs. Returns `None` if the host does not support this.
fn start(name: &str) -> Option<(Lab, Cluster)> {
    if !ring_guard::has(&[Need::Device("/dev/kvm")]) {
        return None;
    }
    let lab = Lab::builder(name).docker_hosts(AGENTS).hosts(lab_cluster::CONTROLS).start_or_skip()?;
    let dir = lab.dir().join("vmm");
    fs::create_dir(&dir).unwrap();
    copy_image_files(lab.docker("a1"), &dir.join("root"));
    fs::write(dir.join("vmlinux"), "an unused kernel").unwrap();
    let standin = cli::binary().unwrap().with_file_name("ring-vm-standin");
    let simulate = |name: &str, arguments: &str| {
        let program = dir.join(name);
        fs::write(&program, format!("#!/bin/sh\nexec {} {arguments} \"$@\"\n", standin.display())).unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        program
    };
    let config = format!(
        "[server.runtime.cloud_hypervisor]\nenabled = true\nbinary_path = {:?}\nvirtiofsd_path = {:?}\nkernel_path = {:?}\n\
         network.enabled = false\n",
        simulate("cloud-hypervisor", &format!("--standin-root {}", dir.join("root").display())).display().to_string(),
        simulate("virtiofsd", "--standin-virtiofsd").display().to_string(),
        dir.join("vmlinux").display().to_string()
    );
    let options = Options::default().config(&config).env("RING_AUTOSCALE_PAUSE", "1s");
    let cluster = Cluster::in_lab_with(&lab, &lab_cluster::CONTROLS, &AGENTS, &options).unwrap();
    Some((lab, cluster))
}

fn vm_deployment(kind: &str, name: &str, script: &str) -> Value {
    json!({
        "name": name,
        "namespace": NAMESPACE,
        "runtime": "cloud-hypervisor",
        "kind": kind,
        "image": IMAGE,
        "command": ["sh", "-c", script],
        "config": { "image_pull_policy": "IfNotPresent" },
        "resources": { "requests": { "cpu": "100m", "memory": "64Mi" }, "limits": { "cpu": "1", "memory": "128Mi" } },
    })
}

/// Returns the number of VMMs in a lab.
fn count_vmms(lab: &Lab) -> usize {
    let lab = lab.dir().display().to_string();
    let all = fs::read_dir("/proc").unwrap().flatten();
    let lines = all.filter_map(|entry| fs::read(entry.path().join("cmdline")).ok());
    let lines = lines.map(|line| String::from_utf8_lossy(&line).into_owned());
    lines.filter(|line| line.contains("ring-vm-standin") && line.contains(&lab)).count()
}

fn wait_all_ready(cluster: &Cluster, id: &str, replicas: u64) -> Value {
    cluster
        .wait_deployment(id, "all replicas", |one| one["ready_replicas"] == replicas && one["conditions"] == json!([]))
        .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log_tails()))
}

#[test]
fn a_job_in_a_micro_vm_keeps_its_code_while_its_agent_is_killed() {
    let Some((lab, cluster)) = start("vm-job") else { return };
    let job = vm_deployment("job", "migrate", "echo begun; sleep 6; echo done; exit 7");
    let id = cluster.apply(&manifest([job])).unwrap().remove(0);
    let runs = cluster.wait_deployment(&id, "the job to run", |one| one["instances"][0]["status"] == "running").unwrap();
    let host = runs["instances"][0]["node"].as_str().unwrap().to_owned();
    let agent = cluster.agents().iter().find(|agent| agent.name() == host).unwrap();
    agent.kill9().unwrap();
    agent.start().unwrap();
    let ended = cluster.wait_final(&id).unwrap();
    assert_eq!((&ended["status"], &ended["exit_status"]["code"]), (&json!("failed"), &json!(7)), "{ended}");
    assert_eq!(ended["restart_count"], 0, "{ended}");
    let logs = cluster.cli().ok(["deployment", "logs", &id]).unwrap();
    assert_eq!((logs.matches("begun").count(), logs.matches("done").count()), (1, 1), "{logs}");
    wait::until(IN_TIME, "the VMM to stop", || count_vmms(&lab) == 0).unwrap();
}

#[test]
fn a_job_in_a_micro_vm_reads_and_writes_artifacts() {
    let Some((lab, cluster)) = start("vm-artifacts") else { return };
    let mut jobs = [("first", "echo one >/out/file"), ("second", "cp /artifacts/first/file /out/copy")]
        .map(|(name, script)| vm_deployment("job", name, script));
    for job in &mut jobs {
        job["artifacts"] = "/out".into();
    }
    jobs[1]["depends_on"] = json!([{ "deployment": "first" }]);
    for id in cluster.apply(&manifest(jobs)).unwrap() {
        cluster.wait_status(&id, "completed").unwrap();
    }
    let dir = lab.dir().join("fetched");
    cluster.ring(&format!("deployment artifacts test/second {}", dir.display())).unwrap();
    assert_eq!(fs::read_to_string(dir.join("copy")).unwrap(), "one\n");
}

#[test]
fn a_worker_in_micro_vms_is_updated_without_a_gap_and_scaled_by_its_load() {
    let Some((lab, cluster)) = start("vm-worker") else { return };
    let web = |version: &str| {
        let mut web = vm_deployment("worker", "web", "trap 'exit 0' TERM; while :; do sleep 0.1; done");
        web["replicas"] = 2.into();
        web["environment"] = json!({ "VERSION": version });
        web["stop_grace"] = "2s".into();
        web["health_checks"] = json!([{
            "type": "command", "command": "test -n \"$VERSION\"", "interval": "500ms", "timeout": "5s", "on_failure": "alert",
            "readiness": true, "min_healthy_time": "500ms",
        }]);
        web
    };
    let old = cluster.apply_one(web("1")).unwrap();
    let both = wait_all_ready(&cluster, &old, 2);
    let hosts: BTreeSet<_> = both["instances"].as_array().unwrap().iter().map(|one| one["node"].to_string()).collect();
    assert_eq!(hosts.len(), 2, "the instances must be on both hosts");
    let new = cluster.apply_one(web("2")).unwrap();
    let mut fewest = u64::MAX;
    wait::eventually(IN_TIME, "the end of the update", || {
        let Ok(all) = cluster.get_any("/deployments?name=web") else { return Ok(None) };
        let all = all.as_array().unwrap();
        fewest = fewest.min(all.iter().filter_map(|one| one["ready_replicas"].as_u64()).sum());
        Ok((all.len() == 1 && all[0]["rollout"] == "completed").then_some(()))
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log_tails()));
    assert_eq!(fewest, 2, "two instances must always be ready");
    wait_all_ready(&cluster, &new, 2);
    wait::until(IN_TIME, "the VMMs of the old version to stop", || count_vmms(&lab) == 2).unwrap();
    cluster.cli().ok(["deployment", "delete", &new]).unwrap();

    // Each instance uses a full processor for 30 seconds. So ring scales up first, and then down to one instance.
    let busy =
        "end=$(($(date +%s) + 30)); while [ $(date +%s) -lt $end ]; do :; done; trap 'exit 0' TERM; while :; do sleep 0.1; done";
    let mut busy = vm_deployment("worker", "busy", busy);
    busy["autoscale"] = json!({ "min": 1, "max": 3, "target_cpu": 50 });
    busy["stop_grace"] = "2s".into();
    let id = cluster.apply_one(busy).unwrap();
    for wanted in [3_u64, 1] {
        wait::eventually(SCALING_TIMEOUT, &format!("{wanted} replicas"), || {
            let now = cluster.deployment(&id)?;
            Ok((now["desired_replicas"] == wanted && now["replicas"] == wanted).then_some(()))
        })
        .unwrap_or_else(|error| panic!("{error:#}: {}\n{}", cluster.deployment(&id).unwrap(), cluster.log_tails()));
    }
    wait::until(IN_TIME, "all VMMs but one to stop", || count_vmms(&lab) == 1).unwrap();
    cluster.cli().ok(["deployment", "delete", &id]).unwrap();
    wait::until(IN_TIME, "the last VMM to stop", || count_vmms(&lab) == 0).unwrap();
}
