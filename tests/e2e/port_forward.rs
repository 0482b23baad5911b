//! Tests `ring port-forward` with `psql` on a host that has no route to the database.

use std::thread;

use ring_testkit::work::{IN_TIME, manifest};
use ring_testkit::{Cluster, Lab, postgres, wait};
use serde_json::json;

#[test]
fn psql_works_through_one_forward_during_an_update() {
    if !postgres::is_installed() {
        return;
    }
    let Some(lab) = Lab::builder("port-forward").hosts(["c1", "c2", "laptop"]).docker_hosts(["a1"]).start_or_skip() else {
        return;
    };
    let cluster = Cluster::in_lab(&lab, &["c1", "c2"], &["a1"]).unwrap();
    postgres::load_image(&lab).unwrap();
    lab.cut("laptop", "a1").unwrap();
    let laptop = lab.host("laptop");
    let apply = |version: &str| {
        let mut db = postgres::worker_with_volume("db", "data");
        db["command"] = json!(["postgres", "-c", format!("cluster_name={version}")]);
        // After SIGTERM, PostgreSQL would wait for the open session.
        db["stop_signal"] = "SIGINT".into();
        std::fs::write(lab.dir().join("db.json"), manifest([db]).to_string()).unwrap();
        cluster.cli().clone().in_dir(lab.dir()).ok(["apply", "db.json", "--wait"]).unwrap();
    };
    apply("one");
    // Only one of the control nodes has the session of the agent.
    let forwards = [0, 1].map(|control| {
        let command = cluster.cli_to(control).at(laptop.place()).command(["port-forward", "test/db", "0:5432"]);
        let forward = laptop.spawn(&format!("forward-{control}"), command).unwrap();
        forward.wait_log(" to test/db:5432", IN_TIME).unwrap();
        let log = forward.log().unwrap();
        let address = log.split_whitespace().find(|word| word.starts_with("127.0.0.1:")).unwrap();
        (format!("postgres://postgres@{address}"), forward)
    });
    let psql = |index: usize, sql: &str| laptop.exec("psql", [&forwards[index % 2].0, "-XAtqc", sql])?.ok();
    let wait_answer = |index: usize, sql: &str, answer: &str| {
        wait::eventually(IN_TIME, sql, || Ok((psql(index, sql)? == answer).then_some(()))).unwrap();
    };
    wait_answer(0, "create table numbers (n int)", "");
    let session = laptop.spawn("session", laptop.command("psql", [&forwards[0].0, "-Xc", "select pg_sleep(3600)"])).unwrap();
    wait_answer(1, "select count(*) from pg_stat_activity where wait_event = 'PgSleep'", "1");

    let (mut number, mut acknowledged) = (0, Vec::new());
    let mut insert = || {
        number += 1;
        let version = psql(number, &format!("insert into numbers values ({number}) returning current_setting('cluster_name')"))?;
        acknowledged.push(number.to_string());
        anyhow::Ok(version)
    };
    assert_eq!(insert().unwrap(), "one");
    thread::scope(|scope| {
        scope.spawn(|| apply("two"));
        wait::eventually(IN_TIME, "a row from the new version", || Ok((insert()? == "two").then_some(()))).unwrap();
    });

    assert!(!session.wait_exit(IN_TIME).unwrap().success());
    assert!(session.log().unwrap().contains("administrator command"), "{}", session.tail());
    for (index, (_, forward)) in forwards.iter().enumerate() {
        let stored = psql(index, &format!("select count(*) from numbers where n in ({})", acknowledged.join(","))).unwrap();
        assert_eq!(stored, acknowledged.len().to_string(), "{}", forward.tail());
        assert_eq!(psql(index, "select repeat('x', 5000000)").unwrap().len(), 5_000_000);
    }
}
