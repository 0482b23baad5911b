//! Which backups stay, and how a backup that hangs ends.

use std::fs;
use std::process::Command;

use ring_testkit::volumes::with_volume;
use ring_testkit::wait;
use ring_testkit::work::{IN_TIME, Runtime, worker};
use serde_json::json;

use super::shop::{Shop, hinted};

#[test]
fn the_backups_of_empty_data_leave_those_of_the_lost_data() {
    let policy = json!({ "mode": "pause", "keep": { "last": 1 } });
    let Some(shop) = Shop::start(2, policy.clone()) else { return };
    let scheduled = || shop.back_up_on_schedule(shop.cluster.cli(), policy.clone()).0;
    shop.write("1");
    let (first, manual) = (scheduled(), shop.back_up(""));
    assert_eq!(shop.backups(), [first, manual.clone()], "a manual backup deletes no other");
    shop.write("2");
    let good = scheduled();
    assert_eq!(shop.backups(), [manual.clone(), good.clone()], "a manual backup does not expire");
    let live = shop.back_up("--mode live");
    assert!(shop.ok("volume restore test/db --to copy").contains(&format!("from backup {good:.8}")), "a live copy comes last");
    shop.ok(&format!("backup delete test/db {live}"));

    shop.lose_host();
    shop.wait_output("deployment inspect test/db", "--empty");
    shop.ok("start test/db --empty");
    shop.wait_rows("");
    let empty = [scheduled(), scheduled()];
    assert_eq!(shop.backups(), [manual.clone(), good.clone(), empty[1].clone()]);
    assert_eq!(shop.ok("backup list test/db").matches("earlier").count(), 2);
    let doubt = shop.run("volume restore test/db").error().unwrap();
    assert!(doubt.contains(&good[..8]), "{doubt}");

    // A new volume of the name.
    shop.ok("rm test/db");
    shop.ok("volume delete test/db --delete-data");
    let applied = shop.apply(shop.database(json!({ "mode": "pause", "keep": { "last": 1 } })));
    assert!(applied.stderr.contains("starts empty, although it has a backup"), "{applied:?}");
    assert!(hinted(&applied.stderr, "volume restore test/db").unwrap().ends_with(&empty[1][..8]));
    shop.wait_rows("");
    shop.back_up("");
    shop.ok(&format!("volume restore test/db --backup {good}"));
    shop.wait_rows("1 2");
    assert!(shop.ok("volume restore test/db").contains(&good[..8]), "the newest backup has the discarded data");
    shop.wait_rows("1 2");

    shop.ok(&format!("backup delete test/db {manual}"));
    assert!(shop.run(&format!("backup delete test/db {good}")).error().unwrap().contains("the last one of its data"));
    shop.ok(&format!("backup delete test/db {good} --force"));
    let newest = shop.back_up("");
    shop.ok(&format!("backup delete test/db {newest} --force"));
    assert_eq!(shop.backups().len(), 2);
    let status = shop.cluster.cli().json(["volume", "inspect", "test/db", "-o", "json"]).unwrap();
    assert!(status["backup"]["last_success_at"].is_null(), "{status}");
}

#[test]
fn neither_a_rollback_nor_an_apply_shortens_the_retention_at_once() {
    let policy = |last: u32| json!({ "mode": "live", "keep": { "last": last } });
    let Some(shop) = Shop::start(1, policy(1)) else { return };
    let mut second = shop.database(policy(30));
    second["environment"] = json!({ "VERSION": "2" });
    shop.ok(&shop.apply_line(second).replace("--detach", "--wait"));
    shop.wait_rows("");
    shop.ok("deployment rollback test/db --wait");
    shop.wait_rows("");
    assert!(shop.ok("deployment inspect test/db -o json").contains("\"last\": 30"));
    shop.back_up_on_schedule(shop.cluster.cli(), policy(30));

    shop.cluster.allow_processes().unwrap();
    let token = shop.cluster.ring("token create ci --scope deployments:write --scope deployments:read -n test").unwrap();
    let pipeline = shop.cluster.cli().clone().env("RING_TOKEN", token.trim());
    let (_, applied) = shop.back_up_on_schedule(&pipeline, policy(1));
    assert!(applied.stderr.contains("keeps its backups as before until"), "{applied:?}");
    assert_eq!(shop.backups().len(), 2);
    assert!(shop.ok("status").contains("a shorter retention deletes backups from"));
    shop.back_up_on_schedule(shop.cluster.cli(), policy(1));
    assert_eq!(shop.backups().len(), 3, "the typo of an administrator waits too");
}

#[test]
fn a_dump_that_hangs_ends_and_gives_way_to_a_restore() {
    let Some(shop) = Shop::start(1, json!({ "mode": "live" })) else { return };
    shop.write("1");
    let files = shop.back_up("");
    let pid = shop.path("dump.pid");
    let script = format!("echo $$ >{}; echo begin; while sleep 0.2; do echo waiting >&2; done", pid.display());
    let dump = |limit: &str| shop.database(json!({ "mode": "dump", "command": ["sh", "-c", script], "max_pause": limit }));
    shop.apply(dump("1s")).ok().unwrap();
    let error = shop.run("backup create test/db").error().unwrap();
    assert!(error.contains("has printed nothing for 1s"), "{error}");
    let process = format!("/proc/{}", fs::read_to_string(&pid).unwrap().trim());
    wait::until(IN_TIME, "the end of the dump command", || !fs::exists(&process).unwrap()).unwrap();

    shop.apply(dump("1h")).ok().unwrap();
    shop.ok("backup create test/db --detach");
    shop.write("2");
    assert!(shop.ok(&format!("volume restore test/db --backup {files}")).contains("is a live copy"));
    shop.wait_rows("1");
}

#[test]
fn a_script_that_hides_the_failure_of_its_dump_displaces_no_backup() {
    const WHOLE: &str = r"printf -- '-- MySQL dump 10\n-- Dump completed\n'";
    let Some(shop) = Shop::start(1, json!({ "mode": "live" })) else { return };
    let script = shop.path("dump.sh");
    shop.apply(shop.database(json!({ "mode": "dump", "command": ["sh", script], "keep": { "last": 1 } }))).ok().unwrap();
    let back_up = |text: &str| {
        fs::write(&script, text).unwrap();
        shop.run("backup create test/db")
    };
    let unknown = back_up("seq 1000 | base64");
    assert!(unknown.code == Some(0) && unknown.stderr.contains("cannot tell whether the dump"), "{unknown:?}");
    assert!(shop.ok("backup list test/db").contains("unverified") && shop.ok("status").contains("has an unverified backup"));
    let good = shop.backups();
    for (text, cause) in [
        ("(echo refused >&2; exit 1) | gzip", "is empty (refused)"),
        (r"(printf -- '--\n-- PostgreSQL database dump\n'; seq 9000; exit 1) | gzip", "lacks the last line of pg_dump"),
        ("tar -cb1 \"$0\" 2>/dev/null | head -c -3", "its archive breaks off"),
        ("(seq 900; echo 'dump: error: lost' >&2; exit 1) | base64", "has printed an error (dump: error: lost)"),
        (&format!("{WHOLE}; seq 900; echo 'dump: error: no such database' >&2"), "has printed an error"),
        (
            "echo 'pg_dump: error: no database' >&2; seq 9000; seq 9000 >&2; echo dump complete >&2",
            "(pg_dump: error: no database)",
        ),
        (WHOLE, "less than a tenth of the size"),
        ("(echo refused >&2; exit 1) 2>&1 | gzip", "less than a tenth of the size"),
    ] {
        let error = back_up(text).error().unwrap().split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(error.contains(cause), "{text}: {error}");
        assert_eq!(shop.backups()[0], good[0]);
    }
    let listed = shop.cluster.cli().json(["backup", "list", "test/db", "-o", "json"]).unwrap();
    assert!(listed.as_array().unwrap().iter().all(|one| one["preferred"] != one["doubtful"]), "{listed}");
    assert!(shop.ok("backup list test/db").contains("doubtful"));
    let restored = shop.ok("volume restore test/db --to copy").split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(restored.contains("could not verify") && restored.contains("is doubtful, so it was not taken"), "{restored}");
    let confirmed = back_up("seq 10 && echo dump complete >&2");
    assert!(confirmed.code == Some(0) && !confirmed.stderr.contains("cannot tell"), "{confirmed:?}");
    assert!(!shop.ok("status").contains("unverified"));
    let listed = shop.cluster.cli().json(["backup", "list", "test/db", "-o", "json"]).unwrap();
    assert_eq!(listed.as_array().unwrap().last().unwrap()["preferred"], true, "a command can vouch for a small dump");
}

#[test]
fn a_frozen_instance_continues_when_its_agent_dies() {
    let Some(shop) = Shop::start(1, json!({ "mode": "pause", "max_pause": "10m" })) else { return };
    // A file that has changed shortly before the first pass is read again in the pause. Its holes take no space.
    let large = fs::File::create(shop.cluster.volume_dir("db").unwrap().join("large")).unwrap();
    large.set_len(256 << 20).unwrap();
    let agent = shop.holder();
    let record = agent.data_dir().join("agent/frozen.json");
    shop.ok("backup create test/db --detach");
    let is_recorded = || {
        large.set_modified(std::time::SystemTime::now()).unwrap();
        fs::read_to_string(&record).is_ok_and(|text| text.contains("process"))
    };
    wait::until(IN_TIME, "the pause", is_recorded).unwrap();
    agent.kill9().unwrap();
    assert!(fs::read_to_string(&record).unwrap().contains("process"), "the pause has ended before the crash");
    wait::eventually(IN_TIME, "an answer without an agent", || shop.ask("?").map(Some)).unwrap();
}

#[test]
fn each_command_that_starts_a_new_volume_names_its_backups() {
    let Some(shop) = Shop::start(1, json!({ "mode": "live" })) else { return };
    let plain = worker("member", Runtime::Process, "exec sleep 100000");
    let mut member = with_volume(plain.clone(), "part", &shop.path("part"));
    member["volumes"][0]["per_replica"] = json!(true);
    let release = |one| shop.ok(&shop.apply_line(one).replace("--detach", "--wait --release members --accept data-hidden"));
    let assert_warns = |line: &str| {
        shop.ok("volume delete test/part-0 --force");
        let output = shop.ok(line).split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(output.contains("'test/part-0' starts empty, although it has a backup"), "{line}: {output}");
        shop.ok("deployment wait test/member");
    };
    release(member);
    shop.ok("backup create test/part-0 --target disk --mode live");
    release(plain.clone());
    assert_warns("release rollback test/members --yes --wait");
    release(plain);
    assert_warns("deployment rollback test/member");
    shop.ok("stop test/member");
    assert_warns("start test/member");
    shop.ok("stop test/member");
    shop.ok("scale test/member=0");
    assert_warns("scale test/member=1");
}

#[test]
fn a_volume_that_was_deleted_under_its_worker_never_returns_empty_unannounced() {
    let Some(shop) = Shop::start(1, json!({ "mode": "live" })) else { return };
    shop.write("1");
    shop.back_up("");
    shop.ok("volume delete test/db --force");
    shop.crash_database();
    shop.wait_output("deployment inspect test/db -o json", "without --node, it starts empty");
    assert!(shop.ok("volume create db -n test").contains("starts with this empty volume"));
    shop.wait_rows("");
    shop.ok("volume restore test/db");
    shop.wait_rows("1");
}

#[test]
fn no_backup_succeeds_in_an_empty_mount_point() {
    let Some(shop) = Shop::start(1, json!({ "mode": "live" })) else { return };
    let commands = ["backup create test/db", "backup cluster --target disk", "backup list test/db"];
    let run_all = || drop(commands.map(|line| shop.ok(line)));
    run_all();
    fs::rename(shop.path("target"), shop.path("unmounted")).unwrap();
    fs::create_dir(shop.path("target")).unwrap();
    for line in commands {
        let error = shop.run(line).error().unwrap();
        assert!(error.contains("seems not to be mounted"), "{line}: {error}");
    }
    assert_eq!(fs::read_dir(shop.path("target")).unwrap().count(), 0);
    fs::write(shop.path("target/.ring-target"), "").unwrap();
    run_all();
}

#[test]
fn a_new_host_needs_the_mount_that_another_host_had() {
    let Some(shop) = Shop::start(1, json!({ "mode": "live" })) else { return };
    let (disk, target) = (tempfile::tempdir_in("/dev/shm").unwrap(), shop.path("target"));
    assert!(Command::new("cp").arg("-aT").args([&target, disk.path()]).status().unwrap().success());
    let mount = || fs::remove_dir_all(&target).and_then(|()| std::os::unix::fs::symlink(disk.path(), &target)).unwrap();
    mount();
    shop.back_up("");
    fs::remove_file(&target).unwrap();
    fs::create_dir(&target).unwrap();
    // Without its records, a host knows as little as a new one.
    let mut forget = Command::new("find");
    forget.args([shop.holder().data_dir(), shop.cluster.control(0).data_dir()]);
    assert!(forget.args(["-ignore_readdir_race", "-path", "*/backup-folders/*", "-delete"]).status().unwrap().success());
    for line in ["backup create test/db", "backup cluster --target disk", "backup list test/db"] {
        let error = shop.run(line).error().unwrap();
        assert!(error.contains("not to be mounted, unlike on another host"), "{line}: {error}");
    }
    mount();
    shop.back_up("");
    assert_eq!(shop.backups().len(), 2);
}

#[test]
fn a_later_mount_names_the_backups_that_it_hides() {
    let Some(shop) = Shop::start(1, json!({ "mode": "live" })) else { return };
    let (disk, target, hidden) = (tempfile::tempdir_in("/dev/shm").unwrap(), shop.path("target"), shop.path("hidden"));
    let first = shop.back_up("");
    fs::rename(&target, &hidden).unwrap();
    std::os::unix::fs::symlink(disk.path(), &target).unwrap();
    assert!(shop.run("backup create test/db").error().unwrap().contains("hides earlier backups"));
    assert!(Command::new("cp").arg("-aT").args([&hidden, disk.path()]).status().unwrap().success());
    let second = shop.back_up("");
    assert_eq!(shop.backups(), [first, second]);
}

#[test]
fn a_second_policy_for_a_volume_gets_a_warning() {
    let Some(shop) = Shop::start(1, json!({ "mode": "live" })) else { return };
    let mut reader = with_volume(worker("reader", Runtime::Process, "exec sleep 100000"), "db", &shop.path("reader"));
    reader["volumes"][0]["backup"] = json!({ "target": "disk", "mode": "live" });
    assert!(!shop.ok(&shop.apply_line(reader.clone())).contains("another backup policy"));
    reader["volumes"][0]["backup"]["keep"] = json!({ "last": 1 });
    assert!(shop.ok(&shop.apply_line(reader)).contains("only that of 'reader' applies"));
}

#[test]
fn a_recovery_finds_the_current_data_in_a_former_target() {
    let Some(shop) = Shop::start(2, json!({ "mode": "live" })) else { return };
    let empty = shop.back_up("");
    shop.write("1");
    shop.back_up("");
    shop.ok(&format!("volume restore test/db --backup {empty}"));
    shop.wait_rows("");
    shop.back_up("");
    shop.ok("volume restore test/db --undo");
    shop.wait_rows("1");
    fs::create_dir(shop.path("new")).unwrap();
    shop.ok(&format!("backup target create new --path {}", shop.path("new").display()));
    let mut database = shop.database(json!({ "mode": "live" }));
    database["volumes"][0]["backup"]["target"] = json!("new");
    shop.apply(database).ok().unwrap();
    fs::rename(shop.path("target"), shop.path("away")).unwrap();
    assert!(shop.ok("backup list test/db").contains("an omitted target can have a newer backup"));
    fs::rename(shop.path("away"), shop.path("target")).unwrap();
    shop.lose_host();
    assert!(shop.run("volume restore --lost --yes").error().unwrap().contains("test/cache: no backup"));
    shop.wait_output("deployment inspect test/db", "--empty");
    shop.ok("start test/db --empty");
    shop.wait_rows("1");
}
