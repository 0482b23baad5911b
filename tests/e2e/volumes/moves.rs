//! Moves PostgreSQL under pgbench, with a fault in each phase. The cluster has no backup target.

use std::fs;

use anyhow::{Result, ensure};
use ring_testkit::work::{Gate, IN_TIME, Runtime, new_key};
use ring_testkit::{RingNode, wait};
use serde_json::json;

use super::database::{Database, cases, wait_clean};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Copying,
    Stopping,
    Final,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    KillLeader,
    KillSource,
    KillDestination,
    FillDisk,
    Cancel,
}

#[test]
fn a_database_keeps_each_acknowledged_transaction_in_moves_with_faults() {
    use Fault::{Cancel, FillDisk, KillDestination, KillLeader, KillSource};
    use Phase::{Copying, Final, Stopping};

    let Some(database) = &Database::start("moves").unwrap() else { return };
    let sample = [(Copying, KillDestination), (Stopping, KillSource), (Stopping, FillDisk), (Final, KillLeader)];
    for (phase, fault) in
        cases(&[Copying, Stopping, Final], &[KillLeader, KillSource, KillDestination, FillDisk, Cancel], &sample)
    {
        database.step(&format!("{fault:?} in {phase:?}"), || interrupt(database, phase, fault));
    }
    database.step("cancel with a cordoned source", || {
        let source = database.nodes()?.0.name();
        database.cluster.ring(&format!("node cordon {source}"))?;
        interrupt(database, Final, Cancel)?;
        database.check()?;
        database.cluster.ring(&format!("node uncordon {source}")).map(drop)
    });
    database.step("move", || {
        let (former, destination) = (database.cluster.volume_dir("bank")?, database.nodes()?.1.name());
        database.cluster.ring(&format!("volume move test/bank {destination}"))?;
        ensure!(database.nodes()?.0.name() == destination);
        ensure!(former.join("PG_VERSION").exists(), "the source must keep its copy");
        Ok(())
    });
    database.step("drain", || drain(database));
}

fn interrupt(database: &Database, phase: Phase, fault: Fault) -> Result<()> {
    let (cluster, (source, other)) = (&database.cluster, database.nodes()?);
    let destination = if fault == Fault::FillDisk { cluster.agent(2) } else { other };
    let (folder, stored) = (cluster.volume_dir("bank")?, destination.stored_volumes());
    let gate = Gate::new(&database.lab.dir().join(new_key()))?;
    hold(database, phase, destination, &gate)?;
    match fault {
        Fault::KillLeader => database.replace_leader()?,
        Fault::KillSource => source.restart()?,
        Fault::KillDestination => destination.restart()?,
        Fault::FillDisk => database.disk.fill()?,
        Fault::Cancel => database.cancel()?,
    }
    if phase == Phase::Copying {
        add_file(database)?;
    }
    gate.open()?;
    database.bank.release_stop();
    destination.resume()?;
    let transfer = cluster.wait_transfer(&["failed"])?;
    ensure!(cluster.volume_dir("bank")? == folder, "the volume must stay on the source");
    wait_clean(destination, &stored)?;
    if fault == Fault::FillDisk {
        ensure!(transfer["message"].to_string().contains("space"), "{transfer}");
        database.disk.free()?;
    }
    Ok(fs::remove_file(folder.join("added"))?)
}

/// Starts a move that cannot leave a phase.
fn hold(database: &Database, phase: Phase, destination: &RingNode, gate: &Gate) -> Result<()> {
    let cluster = &database.cluster;
    let start = || cluster.ring(&format!("volume move test/bank {} --detach", destination.name()));
    if phase == Phase::Copying {
        // A move stops no worker while a job mounts the volume.
        let (mut job, mount) = (gate.job("reader", Runtime::Process, 0), database.lab.dir().join("reader"));
        job["volumes"] = json!([{ "type": "volume", "source": "bank", "destination": mount, "permission": "ro" }]);
        cluster.apply_one(job)?;
        gate.wait_started("reader")?;
        let before = destination.stored_volumes();
        start()?;
        let has_data = || destination.stored_volumes().difference(&before).any(|copy| copy.join("base").exists());
        wait::until(IN_TIME, "the first files of the copy", has_data)?;
        return cluster.wait_transfer(&["copying"]).map(drop);
    }
    database.bank.hold_stop()?;
    start()?;
    cluster.wait_transfer(&["stopping"])?;
    add_file(database)?;
    if phase == Phase::Final {
        destination.pause()?;
        database.bank.release_stop();
        cluster.wait_transfer(&["final"])?;
    }
    Ok(())
}

/// The next pass then needs space on the destination. It also needs the source, because the file exceeds the buffers between them.
fn add_file(database: &Database) -> Result<()> {
    let block: Vec<u8> = rand::random_iter().take(1 << 20).collect();
    Ok(fs::write(database.cluster.volume_dir("bank")?.join("added"), block.repeat(32))?)
}

fn drain(database: &Database) -> Result<()> {
    let (cluster, (source, other)) = (&database.cluster, database.nodes()?);
    let drain = format!("node drain {} --move-volumes", source.name());
    let started = || database.bank.query("SELECT pg_postmaster_start_time()");
    let before = started()?;
    // The only possible destination is full, so the node must keep its instance.
    cluster.ring(&format!("node cordon {}", other.name()))?;
    database.disk.fill()?;
    cluster.cli().line(&drain)?.error()?;
    database.check()?;
    ensure!(started()? == before, "the failed drain has restarted the database");
    cluster.ring(&format!("node uncordon {}", other.name()))?;
    cluster.ring("node cordon small")?;
    cluster.import_file("unmounted", source.name(), b"content")?;
    cluster.ring(&drain)?;
    for volume in ["bank", "unmounted"] {
        ensure!(cluster.volume(volume)?.0.name() == other.name(), "{volume} has not moved");
    }
    Ok(())
}
