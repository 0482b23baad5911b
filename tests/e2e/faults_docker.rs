//! Tests Docker daemons that are restarted, killed or paused while jobs run.

use ring_testkit::Cluster;
use ring_testkit::cluster::Options;
use ring_testkit::lab::{Docker, DockerOptions, Lab};
use ring_testkit::work::{Gate, Runtime};
use serde_json::{Value, json};

use crate::e2e::lab_cluster::{self, container, starts_in_docker};

/// An agent with a Docker daemon, and a job that waits at its gate in a container.
struct GatedJob {
    gate: Gate,
    id: String,
    container: String,
    cluster: Cluster,
    lab: Lab,
}

impl GatedJob {
    fn start(name: &str, live_restore: bool) -> Option<Self> {
        let options = DockerOptions { live_restore, ..DockerOptions::default() };
        let builder = Lab::builder(name).docker_hosts(["a1"]).docker_options(options);
        let (lab, cluster) = lab_cluster::start(builder, &["a1"], &Options::default())?;
        let gate = Gate::new(&lab.dir().join("gate")).unwrap();
        let id = cluster.apply_one(gate.job("seven", Runtime::Docker, 7)).unwrap();
        cluster.wait_status(&id, "running").unwrap();
        let container = container(&lab, "a1", &id);
        Some(Self { gate, id, container, cluster, lab })
    }

    fn docker(&self) -> &Docker {
        self.lab.docker("a1")
    }

    /// Returns the exit code that the daemon reports.
    fn docker_exit_code(&self) -> i64 {
        let printed = self.docker().ok(["inspect", "--format", "{{.State.ExitCode}}", &self.container]).unwrap();
        printed.parse().unwrap()
    }

    /// Waits for the end of the job. It must have started once, and ring must report the exit code of the daemon.
    fn wait_same_exit_code(&self) -> Value {
        let ended = self.cluster.wait_final(&self.id).unwrap();
        assert_eq!(ended["exit_status"]["code"], json!(self.docker_exit_code()), "{ended}");
        assert_eq!(self.gate.starts("seven"), 1);
        ended
    }
}

#[test]
fn a_job_outlives_a_restarted_daemon_with_live_restore() {
    let Some(waiting) = GatedJob::start("live-restart", true) else { return };
    waiting.docker().restart().unwrap();
    waiting.gate.open().unwrap();
    assert_eq!(waiting.wait_same_exit_code()["exit_status"]["code"], 7);
}

#[test]
fn a_job_that_ends_while_its_daemon_is_dead_gets_no_invented_code() {
    let Some(waiting) = GatedJob::start("live-killed", true) else { return };
    waiting.docker().kill9().unwrap();
    waiting.gate.open().unwrap();
    waiting.gate.wait_ended("seven").unwrap();
    waiting.docker().up().unwrap();
    if waiting.docker_exit_code() == 255 {
        // A new containerd 2 discards the result of the container. ring must not report this number as that of the program.
        let ended = waiting.cluster.wait_final(&waiting.id).unwrap();
        assert_eq!((&ended["status"], &ended["exit_status"]["code"]), (&json!("failed"), &Value::Null), "{ended}");
        return assert_eq!(waiting.gate.starts("seven"), 1);
    }
    assert_eq!(waiting.wait_same_exit_code()["exit_status"]["code"], 7);
}

#[test]
fn a_job_stopped_with_its_daemon_has_failed() {
    let Some(waiting) = GatedJob::start("restart", false) else { return };
    waiting.docker().restart().unwrap();
    let ended = waiting.wait_same_exit_code();
    assert_eq!((&ended["status"], &ended["exit_status"]["code"]), (&json!("failed"), &json!(137)), "{ended}");
}

#[test]
fn a_job_whose_daemon_was_killed_has_the_exit_that_the_daemon_reports() {
    let Some(waiting) = GatedJob::start("killed", false) else { return };
    waiting.docker().kill9().unwrap();
    waiting.docker().up().unwrap();
    // Without live restore, the new daemon stops the containers of the old one.
    assert_eq!(waiting.wait_same_exit_code()["status"], "failed");
}

#[test]
fn an_unresponsive_daemon_only_delays_a_job() {
    let Some(waiting) = GatedJob::start("silent", false) else { return };
    waiting.docker().pause().unwrap();
    waiting.gate.open().unwrap();
    waiting.gate.wait_ended("seven").unwrap();
    waiting.docker().resume().unwrap();
    assert_eq!(waiting.wait_same_exit_code()["exit_status"]["code"], 7);
    assert_eq!(starts_in_docker(&waiting.lab, &waiting.id), 1);
}
