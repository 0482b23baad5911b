//! Commands in a job, whose token can end before they do.

use ring_testkit::issuer::{COMMIT, now};
use ring_testkit::work::{Gate, IN_TIME, Runtime, manifest};
use ring_testkit::{Process, RingCli, wait};
use serde_json::json;

use super::Scene;
use crate::cluster::secret_leaks::{SearchText, files};

/// Applies a release with a job that waits for its gate, and waits for its first line.
fn start_migration(scene: &Scene, cli: &RingCli, name: &str, code: u8) -> (Process, Gate) {
    scene.cluster.allow_processes().unwrap();
    let gate = Gate::new(&scene.dir.path().join(name)).unwrap();
    let mut release = manifest([gate.job(name, Runtime::Process, code)]);
    release["release"] = name.into();
    let file = scene.file(&format!("{name}.yaml"), release.to_string());
    let ring = cli.spawn(name, &scene.dir.path().join(format!("{name}.log")), ["apply", &file, "--wait", "--logs"]).unwrap();
    ring.wait_log("\nstarted\n", IN_TIME).unwrap();
    (ring, gate)
}

#[test]
fn a_migration_that_outlasts_its_token_reports_its_true_result() {
    let scene = Scene::start(1, 1, json!({ "ttl": "3s" }));
    // In GitLab, a job has only one ID token.
    let gitlab = scene.job().env("RING_ID_TOKEN", scene.id_token(json!({ "actor": "other" })));
    let migrations = [start_migration(&scene, &scene.github_job(), "good", 0), start_migration(&scene, &gitlab, "bad", 5)];
    let logins = || ["builder", "other"].map(|actor| scene.audit(&format!("action=trust.login&user=ci:{actor}")).len());
    let before = logins();
    // The stream of the second token has no output.
    wait::until(IN_TIME, "two renewals", || logins().iter().zip(before).all(|(now, before)| *now >= before + 2)).unwrap();
    for ((ring, gate), (name, exit, result)) in migrations.iter().zip([("good", 0, "succeeded"), ("bad", 1, "code 5")]) {
        gate.open().unwrap();
        let (code, log) = (ring.wait_exit(IN_TIME).unwrap().code(), ring.log().unwrap());
        let output: Vec<_> = log.lines().filter(|line| ["started", "ended"].contains(line)).collect();
        assert!(code == Some(exit) && log.contains(result) && output == ["started", "ended"], "{log}");
        assert_eq!(gate.starts(name), 1);
    }
    let origin = format!("repository=acme/shop commit={COMMIT} run=42");
    assert_eq!(scene.audit("action=deployment.apply&user=ci:builder")[0]["token"], origin);
    let history = scene.cluster.cli().ok(["release", "list"]).unwrap();
    assert!(history.contains(&format!("ci:builder ({origin})")), "{history}");
}

#[test]
fn the_deletion_of_a_rule_ends_streams_and_waits_but_not_their_job() {
    let scene = Scene::start(1, 1, json!({}));
    let (apply, gate) = start_migration(&scene, &scene.github_job(), "migrate", 0);
    let logs = scene.github_job().spawn("logs", &scene.dir.path().join("logs"), ["logs", "-f", "test/migrate"]).unwrap();
    logs.wait_log("started", IN_TIME).unwrap();
    assert_eq!(scene.issuer.requests("/runner"), 1, "the commands of a job share a token");
    scene.cluster.cli().ok(["trust", "delete", "ci"]).unwrap();
    for ring in [logs, apply] {
        let (code, log) = (ring.wait_exit(IN_TIME).unwrap().code(), ring.log().unwrap());
        assert!(code == Some(2) && log.contains("started releases and jobs continue"), "{log}");
    }
    gate.open().unwrap();
    gate.wait_ended("migrate").unwrap();
}

#[test]
fn a_later_command_of_the_job_needs_no_valid_id_token() {
    let scene = Scene::start(1, 0, json!({}));
    // Only the leeway keeps this token valid, for a few seconds.
    let (id_token, token) = wait::eventually(IN_TIME, "a login", || {
        let id_token = scene.id_token(json!({ "exp": now() - 56 }));
        Ok(Some((id_token.clone(), scene.job().env("RING_ID_TOKEN", id_token).ok(["context", "user-token"])?)))
    })
    .unwrap();
    wait::until(IN_TIME, "the end of the ID token", || scene.exchange(0, "ci", &id_token).status == 401).unwrap();
    scene.job().env("RING_ID_TOKEN", id_token).ok(["ps"]).unwrap();

    let next_job = scene.job().env("RING_ID_TOKEN", scene.id_token(json!({ "repository_id": "75" })));
    assert_eq!(next_job.line("ps").unwrap().code, Some(2));
    let token = SearchText::new("the token", &token);
    assert!(files(scene.dir.path()).iter().all(|file| !token.occurs_in(&std::fs::read(file).unwrap())));
}

#[test]
fn each_mistake_in_the_variables_has_its_next_step() {
    let scene = Scene::start(1, 0, json!({}));
    for (cli, code, text) in [
        (scene.job().env("GITHUB_ACTIONS", "true"), 2, "id-token: write"),
        (scene.job().env("GITHUB_ACTIONS", "").env("GITLAB_CI", "true"), 2, "id_tokens"),
        (scene.job().env("RING_ID_TOKEN_FILE", "absent"), 2, "cannot read RING_ID_TOKEN_FILE"),
        (scene.github_job().env("RING_AUDIENCE", "cloud.test"), 1, "start with `ring:`"),
        (scene.github_job().env("RING_TOKEN", "old"), 1, "not both"),
        (scene.github_job().env("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "wrong"), 2, "the runner gives no ID token"),
        (scene.github_job().env("RING_TRUST", "other"), 2, "ring cluster audit"),
    ] {
        let outcome = cli.line("ps").unwrap();
        assert!(outcome.code == Some(code) && outcome.error().unwrap().contains(text), "{outcome:?}");
    }
    assert_eq!(scene.issuer.requests("/runner"), 2);
}
