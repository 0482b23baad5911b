//! Tests the errors of backup targets, and scheduled backups with their retention and their alarms.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use ring_guard::Need;
use ring_testkit::cluster::Options;
use ring_testkit::lab::has_programs;
use ring_testkit::s3::{BUCKET, S3Server, with_credentials};
use ring_testkit::volumes::{restic, with_volume};
use ring_testkit::work::{IN_TIME, Runtime, worker};
use ring_testkit::{Cluster, RingCli, wait};
use serde_json::json;

use crate::cluster::schedules::EACH_SECOND;
use crate::cluster::secret_leaks::files;
use crate::cluster::webhook_receiver::WebhookReceiver;

const BACK_UP: &str = "backup create test/notes --target offsite --mode live";
const RESTORE: &str = "volume restore test/notes";

fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    files(dir).into_iter().map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

/// Checks that a command names the cause of its failure, and changes no target, volume or object.
fn assert_refused(cluster: &Cluster, s3: &S3Server, ring: &RingCli, line: &str, cause: &str) {
    let state = || {
        let (targets, volume) = (cluster.get_any("/cluster/backup-targets").unwrap(), cluster.volume_dir("notes").unwrap());
        let count = cluster.get_any("/volumes").unwrap().as_array().unwrap().len();
        (targets, count, contents(&volume), contents(s3.bucket_dir().parent().unwrap()))
    };
    let (before, stored) = (state(), cluster.agent(0).stored_volumes());
    let error = ring.line(line).unwrap().error().unwrap();
    assert!(error.contains(cause), "{line}: {error}");
    assert!(state() == before, "`{line}` has changed something");
    wait::until(IN_TIME, "the deletion of the incomplete volume", || cluster.agent(0).stored_volumes() == stored).unwrap();
}

/// Waits for the first snapshot of a new target, and turns the others off. They would change the target at any time.
pub(crate) fn end_snapshots(cluster: &Cluster, target: &str) {
    let has_ended =
        || Ok((!cluster.get_any("/cluster/backup-targets")?[0]["snapshots"]["last_attempt_at"].is_null()).then_some(()));
    wait::eventually(IN_TIME, "the first snapshot", has_ended).unwrap();
    cluster.ring(&format!("backup cluster --target {target} --off")).unwrap();
}

fn cluster_with_notes(s3: &S3Server, content: &[u8]) -> Cluster {
    let cluster = Cluster::loopback(1, 1).unwrap();
    s3.create_target(cluster.cli()).unwrap();
    end_snapshots(&cluster, "offsite");
    cluster.import_file("notes", "a1", content).unwrap();
    cluster
}

#[test]
fn a_wrong_key_a_missing_bucket_and_a_damaged_pack_give_one_error_and_change_nothing() {
    let Some(mut s3) = S3Server::start_or_skip(Ipv4Addr::LOCALHOST).unwrap() else { return };
    let content: Vec<u8> = rand::random_iter().take(100_000).collect();
    let cluster = cluster_with_notes(&s3, &content);
    let ring = with_credentials(cluster.cli());
    cluster.ring(BACK_UP).unwrap();

    let replace = format!("backup target create offsite --replace {}", s3.location());
    assert_refused(&cluster, &s3, &ring.clone().env("AWS_SECRET_ACCESS_KEY", "wrong"), &replace, "rejects the credentials");
    assert_refused(&cluster, &s3, &ring, &replace.replace(BUCKET, "missing"), "bucket missing does not exist");

    // Another cluster has another secret key.
    let other = cluster_with_notes(&s3, b"other");
    for line in [BACK_UP, RESTORE, "backup list test/notes"] {
        assert_refused(&other, &s3, other.cli(), line, "key");
    }

    let (pack, intact) = contents(&s3.bucket_dir()).into_iter().max_by_key(|(_, bytes)| bytes.len()).unwrap();
    let mut damaged = intact.clone();
    damaged[50_000] ^= 1;
    fs::write(&pack, damaged).unwrap();
    for line in [RESTORE, "volume restore test/notes --to copy"] {
        assert_refused(&cluster, &s3, &ring, line, "damaged");
    }
    // The next backup reuses the damaged pack, so it must not succeed.
    let problems = || ring.json(["status", "-o", "json"]).unwrap()["backup_problems"].to_string();
    assert!(problems().contains("damaged"));
    assert!(ring.line(BACK_UP).unwrap().error().unwrap().contains("damaged"));
    fs::write(&pack, intact).unwrap();
    cluster.ring(BACK_UP).unwrap();
    assert!(!problems().contains("damaged"));
    cluster.ring(RESTORE).unwrap();
    assert!(fs::read(cluster.volume_dir("notes").unwrap().join("file")).unwrap() == content);

    s3.kill9();
    fs::remove_dir_all(s3.bucket_dir()).unwrap();
    s3.up().unwrap();
    for line in [BACK_UP, RESTORE] {
        assert_refused(&cluster, &s3, &ring, line, "bucket backups does not exist");
    }
}

#[test]
fn a_volume_that_its_ready_node_cannot_find_counts_as_lost() {
    let Some(s3) = S3Server::start_or_skip(Ipv4Addr::LOCALHOST).unwrap() else { return };
    let cluster = cluster_with_notes(&s3, b"kept");
    cluster.ring(BACK_UP).unwrap();
    assert!(cluster.ring("volume restore test/notes --to notes").is_err());
    fs::remove_dir_all(cluster.volume_dir("notes").unwrap()).unwrap();
    cluster.ring("volume restore --lost --yes").unwrap();
    assert_eq!(fs::read(cluster.volume_dir("notes").unwrap().join("file")).unwrap(), b"kept");
    assert!(cluster.ring("volume restore --lost --yes").unwrap().contains("no volume is lost"));
}

#[test]
fn a_schedule_keeps_the_last_backups_and_reports_a_failure_everywhere() {
    if !ring_guard::has(&[Need::Mounts]) {
        return;
    }
    if !has_programs(&["restic"]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::loopback_with(1, 1, &Options::default().config("[server.webhooks]\nallow_local = true\n")).unwrap();
    let (target, unmounted, receiver) = (dir.path().join("target"), dir.path().join("unmounted"), WebhookReceiver::accepting());
    let create = format!("backup target create disk --path {}", target.display());
    assert!(cluster.cli().line(&create).unwrap().error().unwrap().contains("create or mount it"));
    fs::create_dir(&target).unwrap();
    cluster.ring(&create).unwrap();
    end_snapshots(&cluster, "disk");
    cluster.ring(&format!("webhook create {} -e backup.*", receiver.url())).unwrap();
    // Only a volume without data gets its retention at once.
    let policy = |schedule: &str| json!({ "target": "disk", "mode": "live", "schedule": schedule, "keep": { "last": 2 } });
    let mut worker = with_volume(worker("editor", Runtime::Process, "exec sleep 100000"), "notes", &dir.path().join("mount"));
    worker["volumes"][0]["backup"] = policy("0 0 29 2 *");
    cluster.wait_status(&cluster.apply_one(worker.clone()).unwrap(), "running").unwrap();
    cluster.ring(&format!("exec test/editor -- cp /etc/passwd {}", dir.path().join("mount").display())).unwrap();
    cluster.ring("backup create test/notes --target disk --mode live").unwrap();
    let first = cluster.backups("notes").unwrap().remove(0);
    worker["volumes"][0]["backup"] = policy(EACH_SECOND);

    fs::rename(&target, &unmounted).unwrap();
    cluster.apply_one(worker.clone()).unwrap();
    wait_problems(&cluster, 1);
    let has_event =
        |kind: &str| receiver.events().values().any(|event| event["kind"] == kind && event.to_string().contains("notes"));
    wait::until(IN_TIME, "both webhooks", || has_event("backup.succeeded") && has_event("backup.problem")).unwrap();
    assert!(!target.exists(), "a backup must not fill the mount point of a missing disk");

    fs::rename(&unmounted, &target).unwrap();
    wait_problems(&cluster, 0);
    let scheduled = wait::eventually(IN_TIME, "a scheduled backup", || Ok(cluster.backups("notes")?.get(1).cloned())).unwrap();
    wait::eventually(IN_TIME, "the deletion of the first scheduled backup", || {
        let backups = cluster.backups("notes")?;
        Ok((backups.len() == 3 && backups[0] == first && !backups.contains(&scheduled)).then_some(()))
    })
    .unwrap();
    worker["volumes"][0]["backup"] = json!({ "target": "disk", "mode": "live", "schedule": "0 0 29 2 *" });
    cluster.apply_one(worker).unwrap();
    cluster.wait_transfer(&["succeeded"]).unwrap();
    restic(cluster.cli(), "notes", "check --read-data").unwrap();
}

/// Waits until the metric and `ring status` show this number of problems.
fn wait_problems(cluster: &Cluster, count: usize) {
    wait::eventually(IN_TIME, &format!("{count} problems"), || {
        let metrics = cluster.get_from(0, "/metrics")?.body;
        let metric = metrics.lines().find(|line| line.starts_with("ring_backup_problem{") && line.contains("\"notes\""));
        ensure!(metric.is_some_and(|line| line.ends_with(&format!(" {count}"))), "{metric:?}");
        let status = cluster.cli().line("status")?;
        let lines = status.stdout.lines().chain(status.stderr.lines());
        ensure!(lines.filter(|line| line.contains("notes") && line.contains("backup has failed")).count() == count, "{status:?}");
        Ok(Some(()))
    })
    .unwrap();
}
