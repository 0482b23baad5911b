//! A host whose disks run full while jobs print. Each output must be whole, or reported as cut.

use std::fs;
use std::thread;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use rand::RngExt;
use ring_testkit::lab::{Lab, SmallDisk};
use ring_testkit::work::{IN_TIME, NAMESPACE, Runtime, manifest, new_key, on, worker};
use ring_testkit::{Cluster, report, wait};

use crate::faults::inject::FaultInjector;

/// It is cordoned between its faults, because the other judges do not expect failed starts.
pub(crate) const OUTPUT_HOST: &str = "a4";
const DISK_BYTES: u64 = 200 << 20;
/// Workers without replicas, from which the jobs take their runtime and their node.
const TEMPLATES: [(&str, Runtime); 2] = [("print-process", Runtime::Process), ("print-docker", Runtime::Docker)];
const BURSTS: usize = 20;
/// Nodes with their own clocks read a file for each time, and so pass only a few hundred lines in a second.
const LINES_PER_BURST: usize = 50;

pub(crate) struct OutputHost {
    pub(crate) agent_disk: SmallDisk,
    pub(crate) engine_disk: SmallDisk,
}

impl OutputHost {
    pub(crate) fn mount_disks(lab: &Lab) -> Result<Self> {
        let docker = lab.docker(OUTPUT_HOST);
        docker.stop()?;
        fs::remove_dir_all(lab.host(OUTPUT_HOST).dir().join("docker/data"))?;
        let engine_disk = lab.small_disk(OUTPUT_HOST, "docker/data", DISK_BYTES)?;
        docker.up().and_then(|()| docker.load_image("1"))?;
        Ok(Self { agent_disk: lab.small_disk(OUTPUT_HOST, "small", DISK_BYTES)?, engine_disk })
    }

    pub(crate) fn prepare(cluster: &Cluster) -> Result<()> {
        let templates = TEMPLATES.map(|(name, runtime)| {
            let mut template = on(worker(name, runtime, "exec sleep 1000"), OUTPUT_HOST);
            (template["replicas"], template["config"]) = (0.into(), serde_json::json!({ "image_pull_policy": "Never" }));
            template
        });
        cluster.apply(&manifest(templates))?;
        cluster.cli().ok(["node", "cordon", OUTPUT_HOST]).map(drop)
    }
}

impl FaultInjector<'_> {
    /// Fills the disk at a random moment between the placement of the jobs and their end.
    pub(crate) fn fill_while_printing(&mut self, disk: &SmallDisk) -> Result<bool> {
        let (cluster, delay) = (self.cluster, Duration::from_millis(self.rng.random_range(0..3000)));
        // The cluster notices the free space of the last fault with a delay.
        wait::eventually(IN_TIME, "room on the host", || {
            let node = cluster.cli().json(["node", "inspect", OUTPUT_HOST, "-o", "json"])?;
            Ok((!node["problems"].to_string().contains("disk_pressure")).then_some(()))
        })?;
        cluster.cli().ok(["node", "uncordon", OUTPUT_HOST])?;
        let cut = thread::scope(|scope| {
            let jobs = TEMPLATES.map(|(template, _)| scope.spawn(move || is_cut(cluster, template)));
            thread::sleep(delay);
            let filled = disk.fill();
            self.wait_during_fault();
            filled.and(disk.free())?;
            jobs.into_iter().map(|job| job.join().map_err(|_| anyhow!("a client has panicked"))?).collect::<Result<Vec<_>>>()
        });
        cluster.cli().ok(["node", "cordon", OUTPUT_HOST])?;
        report::line(&format!("full disk after {delay:.1?}; cut output of the process and of the container: {cut:?}"));
        // A loss is a matter of timing, so the filled disk is the effect.
        cut.map(|_| true)
    }
}

/// Runs a job that prints for two seconds, and judges its result.
fn is_cut(cluster: &Cluster, template: &str) -> Result<bool> {
    let name = format!("output-{}", &new_key()[..8]);
    let script = format!("for burst in $(seq {BURSTS}); do seq {LINES_PER_BURST}; sleep 0.1; done");
    let line = format!("run --name {name} -n {NAMESPACE} --from {template} -- sh -c");
    let ran = cluster.cli().run(line.split(' ').chain([script.as_str()]))?;
    let expected = (0..BURSTS).flat_map(|_| 1..=LINES_PER_BURST).map(|number| number.to_string());
    let is_whole = ran.stdout.lines().eq(expected);
    let summary = format!("{template}: exit code {:?} with {} lines: {}", ran.code, ran.stdout.lines().count(), ran.stderr);
    ensure!(is_whole || !ran.success(), "a false success: {summary}");
    let names_cause =
        ["disk was full", "no space left", "disk is full"].iter().any(|text| ran.stderr.to_lowercase().contains(text));
    ensure!(ran.success() || names_cause, "a failure without its cause: {summary}");
    cluster.cli().ok(["rm", &format!("{NAMESPACE}/{name}")])?;
    Ok(!ran.success())
}
