//! Tests of scheduled and parallel jobs, against a simulated control node.

use crate::support::{Answer, Cut, Home, Stub, judged};
use serde_json::{Value, json};

const JOB: &str = "1a2b0000-0000-7000-8000-000000000001";
const RUN: &str = "1a2b0000-0000-7000-8000-000000000002";
const TIME: &str = "2026-04-12T13:20:00Z";

fn deployment(id: &str, name: &str, status: &str) -> Value {
    json!({ "id": id, "created_at": TIME, "updated_at": TIME, "status": status, "namespace": "ci", "name": name, "kind": "job",
        "runtime": "docker", "image": "app:1", "replicas": 0, "desired_replicas": 0 })
}

fn applied(id: &str, name: &str) -> Value {
    json!({ "deployments": [{ "label": name, "id": id, "namespace": "ci", "name": name, "outcome": "created" }], "revision": 7 })
}

/// A scheduled job whose only run has three failed indexes.
fn control_node() -> Stub {
    let (mut job, mut run) = (deployment(JOB, "backup", "pending"), deployment(RUN, "backup-1", "failed"));
    job["schedule"] = json!({ "cron": "30 2 * * *", "timezone": "UTC", "overlap": "skip", "catch_up": "1h", "keep": 10 });
    run["indexes"] = json!({ "pending": 0, "active": 0, "completed": 7, "failed": 3 });
    let (job, run) = (judged(job), judged(run));
    let schedule = json!({ "id": JOB, "namespace": "ci", "name": "backup", "cron": "30 2 * * *", "timezone": "UTC",
        "overlap": "skip", "suspended": false, "next_run_at": "2099-01-01T02:30:00Z",
        "runs": [{ "id": RUN, "name": "backup-1", "scheduled_at": TIME, "manual": false, "status": "failed" }] });
    let line = json!({ "instance": RUN, "line": "no space", "index": 3 });
    let failed = [3, 4, 9].map(|index| json!({ "index": index, "status": "failed", "attempts": 1 }));
    Stub::start(move |request| {
        let path = request.path.replace(JOB, "JOB").replace(RUN, "RUN");
        let body = match path.as_str() {
            "/deployments" | "/deployments?rerun=true" if request.method == "POST" => applied(JOB, "backup"),
            "/deployments" => json!([job, run]),
            "/deployments/JOB" => job.clone(),
            "/deployments/RUN" => run.clone(),
            "/schedules" => json!([schedule]),
            "/schedules/JOB" => schedule.clone(),
            "/schedules/JOB/run" => applied(RUN, "backup-1"),
            "/deployments/RUN/indexes?status=failed" => json!(failed),
            path if path.starts_with("/deployments/RUN/logs") => {
                return Answer::Events(format!("data: {line}\n\nevent: end\ndata: end\n\n"), Cut::Orderly);
            }
            _ => json!([]),
        };
        Answer::Json(200, body.to_string())
    })
}

#[test]
fn apply_prints_the_next_run_and_does_not_wait() {
    let (stub, home) = (control_node(), Home::new());
    let file = home.file(
        "a.yaml",
        "deployments:\n  backup: {name: backup, namespace: ci, kind: job, image: 'app:1', schedule: '30 2 * * *'}\n",
    );
    for flags in [&[][..], &["--wait", "--logs", "--rerun"]] {
        let mut args = vec!["apply", file.as_str(), "--timeout", "10s"];
        args.extend_from_slice(flags);
        let ran = home.run(&stub.address, &args);
        assert!(ran.code == 0 && ran.out.contains("next run at") && !ran.err.contains("hint"), "{ran:?}");
    }
    assert!(stub.seen().iter().all(|request| !request.path.contains("/logs")));
}

#[test]
fn a_schedule_shows_its_state_and_latest_run() {
    let (stub, home) = (control_node(), Home::new());
    let run = |args: &[&str]| home.run(&stub.address, args);
    let list = run(&["schedule", "ls"]).out;
    assert!(list.contains("failed") && list.lines().all(|line| line.len() <= 80), "{list}");
    assert_eq!(run(&["schedule", "runs", "backup", "-q"]).out, "ci/backup-1\n");
    assert!(run(&["schedule", "ls", "-n", "other"]).err.contains("no scheduled jobs"));
    assert!(run(&["ps"]).out.contains("scheduled") && run(&["status", "backup"]).out.contains("scheduled"));
    assert!(run(&["status", "backup", "-o", "json"]).out.contains("\"status\": \"pending\""));
    assert_eq!(run(&["logs", "backup"]).out, "index 3 | no space\n");
    assert_eq!(run(&["logs", "backup", "--index", "3"]).out, "no space\n");
}

#[test]
fn a_failed_run_names_its_failed_indexes() {
    let (stub, home) = (control_node(), Home::new());
    let ran = home.run(&stub.address, &["schedule", "run", "backup", "-e", "A=1", "--wait", "--logs", "--timeout", "10s"]);
    assert!(ran.code == 1 && ran.out.contains("index 3 | no space"), "{ran:?}");
    assert!(ran.err.contains("failed indexes: 3-4, 9") && ran.err.contains("rerun ci/backup-1 --failed"), "{ran:?}");
    assert!(stub.seen().iter().any(|request| request.body == r#"{"environment":{"A":"1"}}"#));
}
