//! Tests the clean-up after finished jobs.

use std::time::Duration;

use ring_testkit::work::{Runtime, job};
use ring_testkit::{Cluster, wait};

/// The shortest retention is one minute, and an ended job stays in its runtime equally long.
const DEADLINE: Duration = Duration::from_mins(3);

#[test]
fn a_retention_deletes_a_job_and_another_job_keeps_only_its_output() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let ring = cluster.cli();
    let mut expiring = job("build", Runtime::Process, "echo built");
    expiring["namespace"] = "ci".into();
    let kept = cluster.apply_one(job("report", Runtime::Process, "echo one; echo two")).unwrap();
    cluster.wait_final(&kept).unwrap();
    cluster.wait_final(&cluster.apply_one(expiring).unwrap()).unwrap();
    for (namespace, time, error) in [("ci", "59s", "use 1m or more"), ("ci", "7", "or off"), ("none", "1h", "not found")] {
        let output = ring.run(["namespace", "retention", namespace, time]).unwrap();
        assert!(!output.success() && output.stderr.contains(error), "{}", output.stderr);
    }
    for (namespace, time) in [("ci", "1m"), ("test", "1m"), ("test", "off")] {
        ring.ok(["namespace", "retention", namespace, time]).unwrap();
    }
    assert_eq!(ring.ok(["namespace", "retention", "ci"]).unwrap().trim(), "retention of ci: 1m; it applies to 1 finished job");

    cluster.agent(0).wait_log("the archive holds its output", DEADLINE).unwrap();
    let is_deleted = || cluster.get_any("/namespaces/ci").is_ok_and(|namespace| namespace["deployments"] == 0);
    wait::until(DEADLINE, "the deletion of the job", is_deleted).unwrap();
    assert!(ring.ok(["logs", "ci/build", "--all"]).unwrap().contains("built"));
    assert_eq!(cluster.wait_final(&kept).unwrap()["status"], "completed");
    for (option, lines) in [("--follow", 2), ("--tail=1", 1), ("--grep=two", 1), ("--all", 2)] {
        let output = ring.run(["logs", "test/report", option]).unwrap();
        assert!(output.stdout.ends_with("two\n") && !output.stderr.contains("warning"), "{option}: {output:?}");
        assert_eq!(output.stdout.lines().count(), lines, "{option}");
    }
}
