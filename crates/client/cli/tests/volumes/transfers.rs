//! Tests of moves, restores and drains.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::cluster::{ID, TIME, assert_has, bodies, control_node, node, run, run_in, transfer, volume, with};
use crate::support::Home;

#[test]
fn a_move_survives_an_outage_and_reports_its_downtime() {
    let [copying, last, done] = ["copying", "final", "succeeded"].map(|phase| transfer("move", phase));
    let done = with(done, json!({ "stopped_at": "2026-04-12T13:20:06.5Z" }));
    let stub =
        control_node(json!({ "POST /volumes/ID/move": [copying], "GET /volumes/transfers/ID": [copying, 503, last, done] }));
    let ran = run(&stub, "volume move data b --max-downtime 5s --wait", 0);
    assert_eq!(ran.out, "volume shop/data moved from a to b (1.0KiB in 9.0s, downtime 2.5s plus the start of the service)\n");
    assert_has(&ran.err, &["move data: copying, 1.0KiB of 2.0KiB\n", "the last changes", "node a keeps its copy for 24 hours"]);
    assert_eq!(bodies(&stub, "POST"), [json!({ "node": "b", "max_downtime": "5s" })]);
}

#[test]
fn each_early_end_of_a_wait_says_how_to_cancel() {
    let running = [transfer("move", "copying")];
    let stub = control_node(json!({ "POST /volumes/ID/move": running, "GET /volumes/transfers/ID": running }));
    let cancel = ["ring volume cancel shop/data"];
    assert_has(&run(&stub, "volume move data --detach", 0).err, &cancel);
    assert_has(&run(&stub, "volume move data --timeout 50ms", 124).err, &cancel);

    let home = Home::new();
    let mut command = home.command(&stub.address, &["node", "drain", "a", "--move-volumes"]);
    let mut child = command.env("RING_TOKEN", "t").stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert_has(&lines.next().unwrap(), &["copying"]);
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    assert_has(&lines.collect::<String>(), &cancel);
    assert_eq!(child.wait().unwrap().code(), Some(130));
}

#[test]
fn only_a_running_transfer_is_cancelled() {
    let [running, failed, done] = ["copying", "failed", "succeeded"].map(|phase| transfer("move", phase));
    let stub = control_node(json!({
        "GET /volumes/transfers": [[running], [running], [failed]], "POST /volumes/transfers/ID/cancel": [failed, done] }));
    assert_eq!(run(&stub, "volume cancel data", 0).out, "move of volume shop/data cancelled\n");
    assert_has(&run(&stub, "volume cancel data", 1).err, &["already succeeded"]);
    assert_has(&run(&stub, "volume cancel data", 1).err, &["no running transfer"]);
    assert_has(&run(&stub, "volume transfers", 0).out, &["failed", "the disk is full"]);
}

#[test]
fn a_drain_waits_for_backups_and_lists_the_volumes_after_each_move() {
    let (both, backup) = ([volume("data"), volume("log")], transfer("backup", "copying"));
    let stub = control_node(json!({
        "GET /volumes": [both, both, both, [with(volume("data.before-1a2b3c4d"), json!({ "used_by": [] }))]],
        "GET /volumes/transfers": [[backup], [], [with(backup.clone(), json!({ "volumes": ["log"] }))], []],
        "POST /volumes/ID/move": [409, transfer("move", "queued")],
        "GET /volumes/transfers/ID": [transfer("backup", "failed"), transfer("backup", "succeeded"), transfer("move", "succeeded")],
    }));
    assert_has(&run(&stub, "node drain a --move-volumes", 0).out, &["moved from a to b", "node a drained"]);
    assert_eq!((bodies(&stub, "POST").len(), bodies(&stub, "PATCH").len()), (2, 1));
}

#[test]
fn a_failed_move_prevents_the_drain() {
    let data = json!({ "data": [{ "description": "volume shop/data", "namespace": "shop", "deployments": ["db"] }] });
    let stub = control_node(json!({ "POST /volumes/ID/move": [409, transfer("move", "queued")],
        "GET /volumes/transfers/ID": [transfer("move", "failed")], "PATCH /nodes/ID": [with(node(), data)] }));
    run(&stub, "node drain a --move-volumes", 5);
    assert_has(&run(&stub, "node drain a --move-volumes", 1).err, &["node a is not drained", "failed: the disk is full"]);
    assert!(bodies(&stub, "PATCH").is_empty());
    assert_has(&run(&stub, "node drain a", 0).err, &["ring node drain a --move-volumes"]);
}

#[test]
fn a_restore_names_the_former_data_and_stays_in_the_selected_namespace() {
    let done = with(transfer("restore", "succeeded"), json!({ "kept_as": "data-old" }));
    let (home, stub) = (Home::new(), control_node(json!({ "POST /backups/shop/data/restore": [done] })));
    let ran = run(&stub, "volume restore data --backup 0123", 0);
    assert_has(&(ran.out + &ran.err), &["from backup 01234567 ", "volume stays as shop/data-old"]);
    assert_eq!(bodies(&stub, "POST"), [json!({ "backup": "0123" })]);
    run_in(&home, &stub, "context set-namespace test", 0);
    run_in(&home, &stub, "volume restore data", 4);
    assert_eq!(stub.seen().iter().rfind(|one| one.method == "POST").unwrap().path, "/backups/test/data/restore");
}

#[test]
fn lost_volumes_are_restored_although_others_fail() {
    let statuses =
        ["none", "bad", "data", "fine"].map(|name| json!({ "namespace": "shop", "name": name, "lost": name != "fine" }));
    let backups = ["old", "new"].map(|id| json!({ "id": id, "target": "s3", "created_at": TIME, "size_bytes": 1 }));
    let stub = control_node(json!({
        "GET /volumes/status": [statuses], "GET /backups/shop/none": [[]], "GET /backups/shop/bad": [backups],
        "GET /backups/shop/data": [backups], "POST /backups/shop/bad/restore": [409],
        "POST /backups/shop/data/restore": [transfer("restore", "succeeded")],
    }));
    assert_has(&run(&stub, "volume restore --lost", 1).err, &["shop/data: backup new of ", " old\n", "--yes"]);
    let ran = run(&stub, "volume restore --lost --yes", 1);
    assert_has(
        &(ran.out + &ran.err),
        &["shop/data restored", "2 of 3 lost volumes", "shop/none: no backup", "shop/bad: refused"],
    );
    assert_eq!(bodies(&stub, "POST"), vec![json!({ "target": "s3", "backup": "new" }); 2]);
}

#[test]
fn a_deletion_waits_for_the_stopping_replica() {
    let stopping = json!({ "id": ID, "namespace": "shop", "name": "db", "status": "deleted", "kind": "worker", "runtime": "docker",
        "image": "i", "replicas": 1, "desired_replicas": 1, "created_at": TIME, "updated_at": TIME,
        "volumes": [{ "type": "volume", "source": "data", "destination": "/d", "driver": "local", "permission": "rw" }],
        "instances": [{ "id": ID, "node": "a", "status": "running" }] });
    let stub = control_node(json!({
        "GET /volumes": [[volume("data-0")]], "GET /deployments": [[stopping], []], "DELETE /volumes/ID": [{ "revision": 1 }] }));
    assert_has(&run(&stub, "volume delete data-0", 0).err, &["shop/db is still stopping"]);
}
