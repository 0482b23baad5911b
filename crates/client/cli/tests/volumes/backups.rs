//! Tests of `ring backup`, and of the results of backups in other commands.

use ring_types::DataFormat;
use serde_json::{Value, json};

use super::cluster::{ID, TIME, assert_has, bodies, control_node, run, run_in, transfer, volume, with};
use crate::support::Home;

fn status(error: Option<&str>) -> Value {
    json!({ "target": "s3", "late": false, "last_success_at": TIME, "error": error, "problem": error })
}

fn target(error: Option<&str>) -> Value {
    json!({ "name": "s3", "location": "/b", "suspended": false, "snapshot_pending": false, "created_at": TIME,
        "snapshots": status(error) })
}

#[test]
fn problems_appear_if_the_control_node_reports_them() {
    let cluster = json!({ "GET /cluster": [{ "id": ID, "member": 1, "leader": 1, "members": [], "quorum": true,
        "nodes": { "total": 1, "ready": 1 }, "revision": 1, "state_digest": "",
        "level": DataFormat::CURRENT.0, "level_of_release": DataFormat::CURRENT.0 }] });
    let start = |volumes: Value, targets: Value| {
        control_node(with(cluster.clone(), json!({ "GET /volumes/status": [volumes], "GET /cluster/backup-targets": [targets] })))
    };
    let volumes = json!([{ "namespace": "shop", "name": "data", "lost": false, "size_bytes": 2048,
        "backup": status(Some("no space")), "transfer": transfer("move", "copying") }]);
    let stub = start(volumes, json!([target(Some("no bucket"))]));
    assert_has(&run(&stub, "volume list", 0).out, &["2.0Ki", "2026-04-1", "move (copying)", "backup failed"]);
    assert_has(&run(&stub, "volume inspect data", 0).out, &["no space"]);
    for line in ["status", "status -o json"] {
        assert_has(&run(&stub, line, 0).out, &["no space", "no bucket"]);
    }
    let listed = serde_json::from_str::<Value>(&run(&stub, "volume list -o json", 0).out).unwrap()[0].take();
    assert_eq!(with(listed.clone(), volume("data")), listed);
    for line in ["volume list", "volume inspect data", "status"] {
        assert_eq!(run(&start(json!(403), json!(403)), line, 0).err, "");
    }
}

#[test]
fn backups_are_created_listed_and_opened() {
    let stub = control_node(json!({
        "POST /backups/shop/data": [transfer("backup", "succeeded")],
        "GET /backups/default/gone": [[{ "id": "0123456789", "target": "s3", "created_at": TIME, "size_bytes": 1 }]],
        "GET /backups/shop/data/key": [{ "repository": "/it's $HOME", "password": "p" }],
    }));
    assert_has(&run(&stub, "backup create data --mode pause", 0).out, &["backup 01234567 of volume shop/data stored in b"]);
    assert_eq!(bodies(&stub, "POST"), [json!({ "mode": "pause" })]);
    assert_eq!(run(&stub, "backup list gone -q --target a&b", 0).out, "01234567\n");
    assert_eq!(stub.seen().pop().unwrap().path, "/backups/default/gone?target=a%26b");
    assert_has(&run(&stub, "backup list ../x", 1).err, &["the namespace name '..'"]);
    assert_eq!(run(&stub, "backup key data", 0).out, "export RESTIC_REPOSITORY='/it'\\''s $HOME'\nexport RESTIC_PASSWORD='p'\n");
}

#[test]
fn both_forms_of_credentials_are_read_and_never_printed() {
    let (home, stub) = (Home::new(), control_node(json!({ "POST /cluster/backup-targets": [target(None)] })));
    let line = "backup target create s3 --endpoint https://s3.test --bucket b";
    let profile = "[default]\naws_access_key_id = id # old\naws_secret_access_key = hidden#=\n";
    let env_file = "\u{feff}export AWS_ACCESS_KEY_ID=\"id\"\r\n# AWS_ACCESS_KEY_ID=x\r\nAWS_SECRET_ACCESS_KEY='hidden#='\r\n";
    for (text, code) in [(profile, 0), (env_file, 0), (&profile.repeat(2), 1), ("hidden", 1)] {
        home.file("keys", text);
        let ran = run_in(&home, &stub, &format!("{line} --credentials-file keys"), code);
        assert!(!(ran.out + &ran.err).contains("hidden"));
    }
    assert_has(&run(&stub, line, 1).err, &["AWS_ACCESS_KEY_ID is not set"]);
    let expected = json!({ "name": "s3", "endpoint": "https://s3.test", "bucket": "b", "access_key": "id",
        "secret_key": "hidden#=", "replace": false });
    assert_eq!(bodies(&stub, "POST"), vec![expected; 2]);
}

#[test]
fn a_folder_is_created_resumed_and_deleted() {
    let stub =
        control_node(json!({ "POST /cluster/backup-targets": [target(None)], "GET /cluster/backup-targets": [[target(None)]],
        "POST /cluster/backup-targets/s3/resume": [target(None)], "DELETE /cluster/backup-targets/s3": [{ "revision": 1 }] }));
    for line in ["create s3 --path /b", "list", "resume s3", "delete s3 --force"] {
        assert_has(&run(&stub, &format!("backup target {line}"), 0).out, &["s3"]);
    }
    assert_eq!(stub.seen().pop().unwrap().path, "/cluster/backup-targets/s3?force=true");
}

#[test]
fn an_earlier_snapshot_is_not_the_result_of_a_new_one() {
    let pending = with(target(None), json!({ "snapshot_pending": true }));
    for (result, code, text) in [
        (json!([target(None)]), 0, "secret key"),
        (json!([target(Some("no bucket"))]), 1, "no bucket"),
        (json!([]), 1, "removed"),
    ] {
        let stub = control_node(json!({
            "POST /cluster/backup-targets/s3/snapshots": [pending], "GET /cluster/backup-targets": [[pending], result] }));
        assert_has(&run(&stub, "backup cluster --target s3", code).err, &[text]);
        assert_has(&run(&stub, "backup cluster --target s3 --off", 0).out, &["removed"]);
    }
}

#[test]
fn no_option_is_silently_ignored() {
    let (stub, restore) = (control_node(json!({})), "cluster snapshot restore --advertise 127.0.0.1");
    for line in [
        "backup target create t",
        "backup target create t --path /b --prefix p",
        "backup target create t --endpoint https://s3.test",
        "backup cluster --target t --keep-last 1",
        "node drain a --max-downtime 1s",
        "volume restore data --lost",
        restore,
        &format!("{restore} file --backup 01"),
        &format!("{restore} file --path /b"),
    ] {
        assert_has(&run(&stub, line, 1).err, &["Usage:"]);
    }
    for source in ["file", "--path /b --backup 01", "--endpoint https://s3.test --bucket b"] {
        assert_has(&run(&stub, &format!("{restore} {source}"), 1).err, &["contains only the client"]);
    }
}
