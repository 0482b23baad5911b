//! Tests container options and GPUs with Docker. Device files of the test replace the GPUs.

use std::path::Path;
use std::process::Command;

use ring_testkit::Cluster;
use ring_testkit::cluster::Options;
use ring_testkit::lab::Lab;
use ring_testkit::work::{Gate, Runtime, job};
use serde_json::json;

use crate::e2e::lab_cluster::container;

/// The tests of Podman use the same script and output.
const SCRIPT: &str = include_str!("../../crates/runtimes/runtime-docker/tests/options.sh");
const OUTPUT: &str = include_str!("../../crates/runtimes/runtime-docker/tests/options.txt");

/// Creates a device file that returns zeros.
fn make_device(path: &Path) -> String {
    assert!(Command::new("mknod").arg(path).args(["c", "1", "5"]).status().unwrap().success());
    path.display().to_string()
}

/// Starts one control node, and one agent with two GPUs.
fn start(name: &str) -> Option<(Lab, Cluster, [String; 2])> {
    let lab = Lab::builder(name).docker_hosts(["a1"]).hosts(["c1"]).start_or_skip()?;
    let gpus = ["gpu0", "gpu1"].map(|gpu| make_device(&lab.dir().join(gpu)));
    let options = Options::default().config(&format!("[server.agent]\ngpus = {}\n", json!(gpus)));
    let cluster = Cluster::in_lab_with(&lab, &["c1"], &["a1"], &options).unwrap();
    Some((lab, cluster, gpus))
}

#[test]
fn containers_get_their_options_devices_and_gpus() {
    let Some((lab, cluster, gpus)) = start("devices") else { return };
    a_container_waits_for_its_device_and_has_all_options(&lab, &cluster);
    two_jobs_have_different_gpus_and_a_third_job_waits(&lab, &cluster, &gpus);
}

fn a_container_waits_for_its_device_and_has_all_options(lab: &Lab, cluster: &Cluster) {
    let device = lab.dir().join("probe");
    let mut one = job("options", Runtime::Docker, SCRIPT);
    one["devices"] = json!([format!("{}:/dev/probe:rw", device.display())]);
    one["cap_add"] = json!(["NET_ADMIN"]);
    one["cap_drop"] = json!(["ALL"]);
    one["ulimits"] = json!({ "nofile": { "soft": 100, "hard": 200 } });
    one["shm_size"] = json!("8Mi");
    one["sysctls"] = json!({ "net.ipv4.ip_default_ttl": "42" });
    one["extra_hosts"] = json!(["db.test:192.0.2.7"]);
    one["tmpfs"] = json!(["/scratch:size=1m"]);
    one["read_only"] = json!(true);
    one["volumes"] = json!([{ "type": "volume", "destination": "/data" }]);
    let id = cluster.apply_one(one).unwrap();
    cluster
        .wait_deployment(&id, "a failed start", |shown| shown.to_string().contains("a device is missing on this node"))
        .unwrap();

    make_device(&device);
    cluster.wait_status(&id, "completed").unwrap();
    assert_eq!(cluster.cli().ok(["deployment", "logs", &id]).unwrap(), OUTPUT.trim_end());
}

fn two_jobs_have_different_gpus_and_a_third_job_waits(lab: &Lab, cluster: &Cluster, gpus: &[String; 2]) {
    let apply = |name: &str| {
        let gate = Gate::new(&lab.dir().join(name)).unwrap();
        let mut one = gate.job(name, Runtime::Docker, 0);
        one["gpus"] = json!(1);
        (cluster.apply_one(one).unwrap(), gate)
    };
    let script = format!("test -c $RING_GPUS && echo $RING_GPUS {}/gpu?", lab.dir().display());
    let assert_only_gpu = |id: &str, gpu: &str| {
        cluster.wait_status(id, "running").unwrap();
        let seen = lab.docker("a1").ok(["exec", &container(lab, "a1", id), "sh", "-c", &script]).unwrap();
        assert_eq!(seen, format!("{gpu} {gpu}"));
    };
    let (first, _) = apply("first");
    assert_only_gpu(&first, &gpus[0]);
    let (second, second_gate) = apply("second");
    assert_only_gpu(&second, &gpus[1]);

    let (third, third_gate) = apply("third");
    cluster.wait_deployment(&third, "a message about GPUs", |shown| shown.to_string().contains("GPU")).unwrap();
    assert_eq!(third_gate.starts("third"), 0);
    second_gate.open().unwrap();
    assert_only_gpu(&third, &gpus[1]);
}
