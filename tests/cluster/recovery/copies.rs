//! Which copy of a volume starts.

use std::fs;

use ring_testkit::volumes::with_volume;
use ring_testkit::wait;
use ring_testkit::work::{IN_TIME, Runtime, job, manifest, worker};
use serde_json::{Value, json};

use super::shop::{Shop, hinted};

fn shop() -> Option<Shop> {
    Shop::start(3, json!({ "mode": "live" }))
}

#[test]
fn an_empty_start_keeps_the_restored_volume_and_names_the_other_one() {
    let Some(shop) = shop() else { return };
    shop.write("1");
    shop.back_up("");
    let lost = shop.lose_host();
    shop.wait_output("status", "volume test/cache lacks its data: its node");
    let partly = shop.run("volume restore --lost --yes");
    assert!(partly.code == Some(1) && partly.stderr.contains("test/cache: no backup"), "{partly:?}");
    let started = shop.ok("start test/db --empty");
    assert!(started.contains("volume 'test/cache' starts empty") && !started.contains("'test/db' starts empty"), "{started}");
    assert_eq!(shop.wait_rows("1"), "");
    assert!(shop.run("start test/db --empty").error().unwrap().contains("no slot"));

    // The hints about the former data work for a lost host, and after its removal.
    shop.ok(&hinted(partly.stderr.lines().find(|line| line.contains(".before-")).unwrap(), "volume delete").unwrap());
    shop.ok(&format!("node remove {}", lost.name()));
    let kept = started.split('\'').find(|part| part.starts_with("test/cache.before-")).unwrap();
    shop.ok(&format!("volume delete {kept} --delete-data"));
}

#[test]
fn an_empty_start_on_a_working_node_touches_only_the_missing_volume() {
    let Some(shop) = shop() else { return };
    shop.write("1");
    fs::remove_dir_all(shop.cluster.volume_dir("cache").unwrap()).unwrap();
    shop.crash_database();
    shop.wait_output("status", "cannot find data");
    let started = shop.ok("start test/db --empty");
    assert!(started.contains("'test/cache' starts empty") && !started.contains("'test/db' starts empty"), "{started}");
    assert_eq!(shop.wait_rows("1"), "");
}

#[test]
fn a_snapshot_from_before_a_move_never_starts_the_old_copy() {
    let Some(shop) = shop() else { return };
    shop.write("1");
    shop.save_snapshot();
    let destination = shop.other_node();
    shop.ok(&format!("volume move test/db {}", destination.name()));
    shop.wait_rows("1");
    shop.write("2");
    // Only the mark on the source can show the move.
    destination.kill9().unwrap();
    shop.crash_database();
    shop.restore_snapshot();
    shop.wait_output("status", "a later copy has replaced this one; run `ring volume adopt test/db`");
    let refused = shop.run("backup create test/db").error().unwrap();
    assert!(refused.contains("outdated"), "{refused}");
    assert!(shop.run("volume restore --lost --yes").stderr.contains("ring volume adopt test/db"));
    let waiting = shop.run("volume adopt test/db");
    assert!(waiting.code != Some(0) && waiting.stderr.contains(destination.name()), "{waiting:?}");

    destination.start().unwrap();
    shop.wait_output(&format!("backup list test/db --node {} -o json", destination.name()), "[");
    shop.cluster.wait_agents().unwrap();
    for line in ["start test/db --empty", "volume restore test/db"] {
        let error = shop.run(line).error().unwrap().split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(error.contains(&format!("node '{}' has the current copy", destination.name())), "{line}: {error}");
    }
    let adopted = shop.ok("volume adopt");
    assert_eq!(shop.wait_rows("1 2"), "c1 c2");
    assert_eq!(shop.starts(), ["", "1", "1 2"]);
    assert!(adopted.contains("ring volume restore test/db --undo"), "{adopted}");
}

#[test]
fn an_adoption_can_be_undone_and_a_new_volume_names_its_copy() {
    let Some(shop) = Shop::start(1, json!({ "mode": "live" })) else { return };
    shop.back_up("");
    shop.write("1");
    shop.save_snapshot();
    shop.ok("volume restore test/db");
    shop.wait_rows("");
    shop.write("2");
    shop.cluster.import_file("later", "a1", b"newer than the snapshot").unwrap();
    let mark = shop.holder().volumes_dir().join(format!(".{}.ring", shop.cluster.volume("later").unwrap().1));
    wait::until(IN_TIME, "the mark of the import", || mark.exists()).unwrap();
    shop.restore_snapshot();
    shop.wait_output("status", "a later copy has replaced this one; run `ring volume adopt test/db`");
    let adopted = shop.ok("volume adopt");
    shop.wait_rows("2");
    shop.ok(&hinted(&adopted, "volume restore").unwrap());
    shop.wait_rows("1");
    shop.back_up("");

    let applied = shop.apply(with_volume(worker("reader", Runtime::Process, "exec sleep 1000"), "later", &shop.path("later")));
    shop.ok(&hinted(&applied.stderr, "volume adopt").unwrap());
    assert!(shop.cluster.volume_dir("later").unwrap().join("file").exists());
}

#[test]
fn a_user_can_accept_an_outdated_copy() {
    let Some(shop) = shop() else { return };
    shop.write("1");
    shop.save_snapshot();
    let old = ["db", "cache"].map(|name| (name, shop.cluster.volume(name).unwrap().1));
    shop.ok("volume move test/db");
    shop.wait_rows("1");
    shop.lose_host();
    shop.restore_snapshot();
    for (name, id) in old {
        shop.wait_output("status", &format!("ring volume adopt test/{name}"));
        assert!(shop.run(&format!("volume adopt test/{name}")).stderr.contains(&id[..8]));
        shop.ok(&format!("volume adopt test/{name} --copy {}", &id[..8]));
    }
    shop.wait_rows("1");
}

#[test]
fn a_restore_can_be_undone_and_can_fill_another_namespace() {
    let Some(shop) = shop() else { return };
    shop.write("1");
    shop.back_up("");
    shop.write("2");
    let restored = shop.ok("volume restore test/db");
    shop.wait_rows("1");
    shop.write("3");
    for rows in ["1 2", "1 3"] {
        shop.ok(&hinted(&restored, "volume restore").unwrap());
        shop.wait_rows(rows);
    }

    shop.ok("volume restore test/db --to staging/db");
    assert!(shop.run("volume restore test/db --to staging/db").error().unwrap().contains("already has data"));
    shop.back_up("");
    shop.ok("volume restore staging/db --from test/db");
    let archive = shop.path("staging.tar");
    shop.ok(&format!("volume export staging/db {}", archive.display()));
    assert!(String::from_utf8_lossy(&fs::read(archive).unwrap()).contains("1 3 "));
    let token = shop.cluster.ring("token create staging --scope volumes:write --scope volumes:read -n staging").unwrap();
    let staging = shop.cluster.cli().clone().env("RING_TOKEN", token.trim());
    for line in ["volume restore staging/db --from test/db", "volume restore staging/db --to test/other"] {
        assert!(staging.line(line).unwrap().error().unwrap().contains("namespace"), "{line}");
    }
    assert_eq!(shop.starts().len(), 4);
}

#[test]
fn a_change_of_the_data_under_a_version_is_named() {
    let Some(shop) = Shop::start(1, json!({ "mode": "live" })) else { return };
    let database = shop.database(json!({ "mode": "live" }));
    let apply = |deployments: &[Value]| {
        fs::write(shop.path("ring.json"), manifest(deployments.iter().cloned()).to_string()).unwrap();
        shop.ok(&format!("apply --wait -f {}", shop.path("ring.json").display())).split_whitespace().collect::<Vec<_>>().join(" ")
    };
    shop.back_up("");
    let with_migration = [database.clone(), job("migrate", Runtime::Process, "true")];
    assert!(!apply(&with_migration).contains("--rerun"));
    shop.ok("volume restore test/db");
    shop.wait_rows("");
    assert!(apply(&with_migration).contains("this job ran before volume 'db' got other data"));

    shop.ok("volume restore test/db --to copy");
    let mut on_copy = database;
    on_copy["volumes"][0]["source"] = json!("copy");
    assert!(apply(&[on_copy]).contains("the scheduled backups of volume db"));
    let rollback = shop.ok("deployment rollback test/db --wait").split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(rollback.contains("removes the mount of copy"), "{rollback}");
}

#[test]
fn an_undo_never_stops_a_worker_that_cannot_run_beside_the_former_data() {
    let Some(shop) = shop() else { return };
    let (first, second) = (shop.holder().name(), shop.other_node().name());
    let pin = |nodes: &[&str]| {
        let mut reader = with_volume(worker("reader", Runtime::Process, "exec sleep 1000"), "pinned", &shop.path("pinned"));
        reader["placement"] = json!({ "nodes": nodes });
        shop.apply(reader).ok().unwrap();
        shop.ok("deployment wait test/reader");
    };
    pin(&[first]);
    shop.ok("backup create test/pinned --target disk --mode live");
    pin(&[first, second]);
    shop.ok(&format!("volume restore test/pinned --node {second}"));
    pin(&[second]);
    let error = shop.run("volume restore test/pinned --undo").error().unwrap();
    assert!(error.contains(&format!("cannot run on node '{first}'")), "{error}");
}

#[test]
fn a_restore_over_data_that_is_stored_by_name_can_be_undone() {
    let Some(shop) = shop() else { return };
    let database = shop.database(json!({ "mode": "live" }));
    let create_by_name = || {
        let node = shop.holder().name();
        shop.ok("rm test/db");
        shop.ok("volume delete test/db --delete-data");
        shop.ok(&format!("volume create db -n test --node {node}"));
        shop.apply(database.clone()).ok().unwrap();
        assert_eq!(shop.cluster.cli().json(["volume", "inspect", "test/db", "-o", "json"]).unwrap()["stored_by_id"], false);
    };
    create_by_name();
    shop.wait_rows("");
    shop.write("1");
    shop.back_up("");
    shop.write("2");
    let restored = shop.ok("volume restore test/db");
    shop.wait_rows("1");
    for rows in ["1 2", "1"] {
        shop.ok("volume restore test/db --undo");
        shop.wait_rows(rows);
    }
    let kept =
        restored.split([' ', ';']).find_map(|word| word.strip_prefix("test/").filter(|name| name.contains(".before-"))).unwrap();
    assert!(shop.ok(&format!("volume export test/{kept} -")).contains("1 2 "));
    let reader = with_volume(worker("reader", Runtime::Process, "sleep 1000"), kept, &shop.path("reader"));
    for refused in [shop.apply(reader), shop.run(&format!("volume move test/{kept}"))] {
        assert!(refused.error().unwrap().contains("stored under its former name"));
    }

    // The location has one owner, so no deletion of the former data can reach the running database.
    create_by_name();
    shop.wait_rows("1 2");
    assert!(!shop.ok("volume list -n test").contains(kept));
}
