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
    let line = format!("apply --wait -f {}", shop.path("ring.json").display());
    let refused = shop.run(&line);
    assert!(refused.code == Some(5) && refused.stderr.contains("--accept job-skipped:test/migrate"), "{refused:?}");
    shop.ok(&format!("{line} --rerun"));
    assert!(apply(&with_migration).contains("test/migrate unchanged"));
    shop.back_up("");
    shop.ok("volume restore test/db");
    shop.wait_rows("");
    assert!(apply(&with_migration).contains("test/migrate unchanged"), "this backup has the result of the job");

    shop.ok("volume restore test/db --to copy");
    let mut on_copy = database;
    on_copy["volumes"][0]["source"] = json!("copy");
    let apply_on_copy = shop.apply_line(on_copy).replace("--detach", "--wait");
    for (line, hidden) in [(&*apply_on_copy, "db"), ("deployment rollback test/db --wait", "copy")] {
        let refused = shop.run(line);
        assert!(
            refused.code == Some(5) && refused.stderr.contains(&format!("the data in volume '{hidden}' would vanish")),
            "{refused:?}"
        );
        assert!(shop.ok(&format!("{line} --accept data-hidden:test/db")).contains("accepted data-hidden:test/db"));
    }
}

#[test]
fn a_restored_cluster_does_not_start_a_volume_empty_that_its_snapshot_lacks() {
    let Some(shop) = Shop::start(1, json!({ "mode": "live" })) else { return };
    shop.save_snapshot();
    let late = worker("late", Runtime::Process, "exec sleep 100000");
    let apply = shop.apply_line(with_volume(late, "orders", &shop.path("orders"))).replace("--detach", "--wait");
    shop.ok(&apply);
    shop.ok("backup create test/orders");
    shop.restore_snapshot();
    let refused = shop.run(&apply);
    assert!(refused.code == Some(5) && refused.stderr.contains("--accept starts-empty:test/orders"), "{refused:?}");
    shop.ok(&hinted(&refused.stderr, "volume restore").unwrap());
    shop.ok(&apply);
}
