//! Backs up and restores PostgreSQL under pgbench, with a fault in each phase. A second server starts on each backup.

use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::{Context, Result, bail, ensure};
use ring_testkit::lab::has_programs;
use ring_testkit::postgres::Bank;
use ring_testkit::s3::{S3Server, TARGET};
use ring_testkit::volumes::restic;
use ring_testkit::work::IN_TIME;
use ring_testkit::{cleanup, wait};
use serde_json::{Value, json};

use super::database::{Database, cases, runs_all_faults, wait_clean};
use crate::cluster::volume_backups::end_snapshots;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BackupPhase {
    Opening,
    Uploading,
    Frozen,
    Committing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RestorePhase {
    Downloading,
    Stopping,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    KillLeader,
    KillAgent,
    RestartS3,
    /// The server returns only after a user has cancelled the transfer that waits for it.
    KillS3,
    Cancel,
}

const FAULTS: [Fault; 5] = [Fault::KillLeader, Fault::KillAgent, Fault::RestartS3, Fault::KillS3, Fault::Cancel];

#[test]
fn each_backup_of_a_database_under_load_and_faults_has_consistent_balances() {
    use BackupPhase::{Committing, Frozen, Opening, Uploading};
    use RestorePhase::{Downloading, Stopping};

    if !has_programs(&["restic"]) {
        return;
    }
    let Some(database) = &Database::start("backups").unwrap() else { return };
    let Some(s3) = &mut S3Server::start_or_skip(database.lab.own_ip()).unwrap() else { return };
    s3.create_target(database.cluster.cli()).unwrap();
    end_snapshots(&database.cluster, TARGET);
    set_policy(database, json!({ "target": TARGET, "mode": "pause", "max_pause": "2m" })).unwrap();
    let sample = [(Frozen, Fault::KillAgent), (Uploading, Fault::RestartS3), (Committing, Fault::KillLeader)];
    for (phase, fault) in cases(&[Opening, Uploading, Frozen, Committing], &FAULTS, &sample) {
        database.step(&format!("backup: {fault:?} in {phase:?}"), || interrupt_backup(database, s3, phase, fault));
    }
    for number in (1..=20).filter(|_| runs_all_faults()) {
        database.step(&format!("backup {number}"), || {
            let payments = database.bank.payments()?;
            database.cluster.ring("backup create test/bank")?;
            check_backup(database, payments)
        });
    }
    database.step("restore to a full disk", || restore_to_full_disk(database));
    let sample = [(Downloading, Fault::KillAgent), (Stopping, Fault::Cancel), (Downloading, Fault::RestartS3)];
    for (phase, fault) in cases(&[Downloading, Stopping], &FAULTS, &sample) {
        database.step(&format!("restore: {fault:?} in {phase:?}"), || interrupt_restore(database, s3, phase, fault));
    }
    database.step("dump", || dump(database));
    restic(database.cluster.cli(), "bank", "check --read-data").unwrap();
}

fn set_policy(database: &Database, mut policy: Value) -> Result<()> {
    // The test starts each backup itself, but the end of all scheduled backups would be a loss.
    policy["schedule"] = json!("0 0 29 2 *");
    let mut worker = database.bank.worker()?;
    worker["volumes"][0]["backup"] = policy;
    database.cluster.apply_one(worker).map(drop)
}

/// Causes a fault, lets the held transfer continue, and waits for its result.
fn inject(database: &Database, s3: &mut S3Server, fault: Fault, result: &str) -> Result<()> {
    match fault {
        Fault::KillLeader => database.replace_leader()?,
        Fault::KillAgent => database.nodes()?.0.restart()?,
        Fault::RestartS3 | Fault::KillS3 => s3.kill9(),
        Fault::Cancel => database.cancel()?,
    }
    s3.release();
    database.nodes()?.0.resume()?;
    database.bank.release_stop();
    if fault == Fault::RestartS3 {
        s3.up()?;
    }
    if fault == Fault::KillS3 && result == "failed" {
        let is_retrying = || database.cluster.get_any("/volumes/transfers").is_ok_and(|all| all[0]["message"] != "");
        wait::until(IN_TIME, "the cause of the wait", is_retrying)?;
        database.cancel()?;
    }
    database.cluster.wait_transfer(&[result])?;
    if fault == Fault::KillS3 {
        s3.up()?;
    }
    database.cluster.wait_agents()
}

fn interrupt_backup(database: &Database, s3: &mut S3Server, phase: BackupPhase, fault: Fault) -> Result<()> {
    let payments = database.bank.payments()?;
    match phase {
        BackupPhase::Opening => hold_request(database, s3, "GET", "/")?,
        BackupPhase::Uploading => hold_request(database, s3, "PUT", "/data/")?,
        BackupPhase::Frozen => hold_freeze(database, s3)?,
        BackupPhase::Committing => hold_request(database, s3, "PUT", "/snapshots/")?,
    }
    if matches!(fault, Fault::KillLeader | Fault::RestartS3) {
        inject(database, s3, fault, "succeeded")?;
        return check_backup(database, payments);
    }
    inject(database, s3, fault, "failed")
}

fn hold_request(database: &Database, s3: &S3Server, method: &'static str, path_part: &'static str) -> Result<()> {
    s3.hold(method, path_part);
    database.cluster.ring("backup create test/bank --detach")?;
    s3.wait_held()
}

/// Suspends the agent while the database is frozen. The freeze needs no request, so a busy test can miss it and then tries again.
fn hold_freeze(database: &Database, s3: &S3Server) -> Result<()> {
    let (agent, lock) = (database.nodes()?.0, fs::read_to_string(database.cluster.volume_dir("bank")?.join("postmaster.pid"))?);
    let server = lock.lines().next().context("no process id")?.parse()?;
    let is_frozen = || cleanup::state(server) == Some('T');
    for _ in 0..10 {
        hold_request(database, s3, "GET", "/")?;
        s3.hold("PUT", "/snapshots/");
        let deadline = Instant::now() + IN_TIME;
        // The intervals of `wait` are longer than a freeze.
        while !is_frozen() && !s3.is_holding() && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(2));
        }
        agent.pause()?;
        if is_frozen() {
            return Ok(());
        }
        agent.resume()?;
        s3.release();
        database.cluster.wait_transfer(&["succeeded"])?;
    }
    bail!("no backup has frozen the database")
}

/// Starts a server on the backup of the newest transfer, on the other node. The database had `payments` before the backup.
fn check_backup(database: &Database, payments: u64) -> Result<()> {
    let (cluster, node) = (&database.cluster, database.nodes()?.1.name());
    let transfer = cluster.wait_transfer(&["succeeded"])?;
    let backup = transfer["backup"].as_str().context("the transfer names no backup")?;
    cluster.ring(&format!("volume restore test/bank --backup {backup} --to copy --node {node}"))?;
    let copy = Bank::new(&database.lab, "copy", 5433);
    let id = cluster.apply_one(copy.worker()?)?;
    copy.check_balances().with_context(|| cluster.ring("logs test/copy").unwrap_or_default())?;
    ensure!(copy.payments()? >= payments);
    cluster.ring(&format!("deployment delete {id}"))?;
    let delete = || cluster.ring("volume delete --delete-data test/copy").map(|_| Some(()));
    wait::eventually(IN_TIME, "the deletion of the copy", delete)
}

fn interrupt_restore(database: &Database, s3: &mut S3Server, phase: RestorePhase, fault: Fault) -> Result<()> {
    let (cluster, node) = (&database.cluster, database.nodes()?.0);
    let (folder, stored) = (cluster.volume_dir("bank")?, node.stored_volumes());
    match phase {
        RestorePhase::Downloading => s3.hold("GET", "/data/"),
        RestorePhase::Stopping => database.bank.hold_stop()?,
    }
    cluster.ring("volume restore test/bank --detach")?;
    match phase {
        RestorePhase::Downloading => s3.wait_held()?,
        RestorePhase::Stopping => drop(cluster.wait_transfer(&["stopping"])?),
    }
    // The data is complete before the instances stop.
    if matches!((phase, fault), (_, Fault::RestartS3) | (RestorePhase::Stopping, Fault::KillAgent | Fault::KillS3)) {
        inject(database, s3, fault, "succeeded")?;
        ensure!(database.client.accept_loss()? > 0, "the database must return to the time of the backup");
        ensure!(folder.join("PG_VERSION").exists(), "the former data must stay");
        return Ok(());
    }
    inject(database, s3, fault, "failed")?;
    ensure!(cluster.volume_dir("bank")? == folder);
    wait_clean(node, &stored)
}

fn restore_to_full_disk(database: &Database) -> Result<()> {
    database.disk.fill()?;
    let error = database.cluster.cli().line("volume restore test/bank --node small")?.error()?;
    ensure!(error.contains("space"), "{error}");
    wait_clean(database.cluster.agent(2), &Default::default())?;
    database.disk.free()
}

fn dump(database: &Database) -> Result<()> {
    let cluster = &database.cluster;
    let started = || database.bank.query("SELECT pg_postmaster_start_time()");
    let (start, backups, payments) = (started()?, cluster.backups("bank")?, database.bank.payments()?);
    set_policy(
        database,
        json!({ "target": TARGET, "mode": "dump", "command": ["sh", "-c", "echo part; pg_dump missing | cat"] }),
    )?;
    let error = cluster.cli().line("backup create test/bank")?.error()?;
    ensure!(error.contains("does not exist"), "the error must quote the command: {error}");
    ensure!(cluster.backups("bank")? == backups, "a failed dump must leave no backup");
    for archive in ["pg_dump -Fc -t pgbench_branches", "pg_dump -Ft -t pgbench_branches"] {
        let back_up = |filter: &str| {
            let script = format!("{archive} | {filter}");
            set_policy(database, json!({ "target": TARGET, "mode": "dump", "command": ["sh", "-c", script] }))?;
            cluster.cli().line("backup create test/bank")
        };
        let (cut, whole) = (back_up("head -c -3")?, back_up("cat")?);
        ensure!(cut.error()?.contains("breaks off") && whole.success() && !whole.stderr.contains("cannot tell"), "{whole:?}");
    }
    // Docker closes the output two seconds after the end of a command.
    let late = "echo '-- begin'; (sleep 3; pg_dump --clean --if-exists) &";
    set_policy(database, json!({ "target": TARGET, "mode": "dump", "command": ["sh", "-c", late] }))?;
    cluster.ring("backup create test/bank")?;
    let refused = cluster.cli().line("volume restore test/bank")?;
    ensure!(refused.error()?.contains("--to"), "{refused:?}");
    ensure!(started()? == start, "a new policy must restart nothing");

    let copy = Bank::new(&database.lab, "loaded", 5434);
    cluster.wait_status(&cluster.apply_one(copy.worker()?)?, "running")?;
    copy.query("SELECT 1")?;
    let (_, section) = include_str!("../../../docs/reference/backups.md").split_once("### Load a dump").unwrap();
    let recipe = section.split("```").nth(1).unwrap().trim_start_matches("sh").replace(" -U postgres shop", "");
    let recipe = recipe.replace("shop/db-data", "test/bank").replace("shop/db ", "test/loaded ").replace("shop/", "test/");
    let shell = cluster.cli().clone().binary("sh".as_ref()).in_dir(database.lab.dir());
    let ring = ring_testkit::cli::binary()?;
    let run = |script: &str| shell.run(["-c", &format!("ring() {{ '{}' \"$@\"; }}; {script}", ring.display())]);
    // The second load must not stumble over the first one, and one that breaks off must change nothing.
    run(&recipe)?.ok()?;
    run(&recipe)?.ok()?;
    run(&format!("sed -i '/^COPY /,$d' load.sql; {}", recipe.lines().last().unwrap()))?.ok()?;
    ensure!(copy.payments()? >= payments);
    copy.check_balances()
}
