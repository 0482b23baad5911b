//! PostgreSQL on a volume, with a client that knows each acknowledged transaction.

use ring_testkit::eventually;
use ring_testkit::lab::SERVER_TIME;
use ring_testkit::postgres::{self, Client};
use ring_testkit::s3::{ACCESS_KEY, S3Server, SECRET_KEY, TARGET};
use ring_testkit::work;
use serde_json::{Value, json};

use super::super::ring;
use super::Site;

fn apply(site: &Site, backup: Value) {
    let mut db = postgres::worker_with_volume("db", "rows");
    (db["runtime"], db["image"]) = ("cloud-hypervisor".into(), "ring.internal/postgres:1".into());
    db["ports"] = json!([{ "published": 5432, "target": 5432 }]);
    (db["stop_signal"], db["stop_grace"]) = ("SIGINT".into(), "1m".into());
    db["health_checks"][0]["interval"] = "5s".into();
    db["volumes"][0]["backup"] = backup;
    site.client().write("db.json", &work::manifest([db]).to_string()).unwrap();
    site.ok("ring apply db.json --wait --timeout 9m");
}

/// In a guest of an emulated host, `initdb` takes more than ten minutes. So the fast server runs it.
fn import_new_database(site: &Site) {
    site.ok(&format!("docker run --name new --network none {} postgres --version", postgres::IMAGE));
    let folder = "$(docker inspect --format '{{(index .Mounts 0).Source}}' new)";
    site.ok(&format!(
        "tar -C {folder} -cf new.tar . && ring volume import test/rows new.tar --node s2 --runtime cloud-hypervisor"
    ));
}

fn assert_complete(client: &Client, step: &str) {
    eventually(SERVER_TIME, step, || client.wait_progress().map(Some)).unwrap();
    client.check().unwrap_or_else(|error| panic!("{step}: {error:#}"));
    ring_testkit::report::line(&format!("{step}: all {} transactions exist", client.acknowledged_count()));
}

#[test]
fn postgresql_keeps_each_transaction_through_backups_a_move_and_faults() {
    let Some(site) = &Site::start("vm-database", 2) else { return };
    let Some(s3) = S3Server::start_or_skip(site.0.lab.own_ip()).unwrap() else { return };
    let login = format!("AWS_ACCESS_KEY_ID={ACCESS_KEY} AWS_SECRET_ACCESS_KEY={SECRET_KEY}");
    site.ok(&format!("{login} ring backup target create {TARGET} {}", s3.location()));
    site.ok(&format!("ring image push {} -n test --as postgres:1 && ring node cordon s3", postgres::IMAGE));
    import_new_database(site);
    apply(site, json!({ "target": TARGET, "mode": "live" }));
    site.ok("ring node uncordon s3");
    let client = &Client::at("db", &[0, 1].map(|number| (site.host(number).ip(), 5432).into()));
    assert_complete(client, "the start");
    backups(site, client);

    site.ok("ring volume move test/rows s3");
    assert_complete(client, "the move");
    assert_eq!(ring(site.client(), "deployment inspect test/db").unwrap()["instances"][0]["node"], "s3");
    site.host(1).ok("kill -9 $(pgrep -x cloud-hyperviso)").unwrap();
    assert_complete(client, "a killed VMM");
    site.host(1).reboot().unwrap();
    assert_complete(client, "a shutdown of the host");
    // The newest start follows the shutdown, which must have stopped the server in order.
    site.expect("ring logs test/db | grep 'database system was' | tail -n 1", 0, "was shut down at");
    site.host(1).cut_power().and_then(|()| site.host(1).boot()).unwrap();
    assert_complete(client, "a power cut");
}

fn backups(site: &Site, client: &Client) {
    site.ok("ring backup create test/rows");
    site.ok("ring volume restore test/rows --to live && ring volume export test/live - | tar -t | grep -c PG_VERSION");

    let count = "psql -U postgres -h /tmp -Atc 'SELECT count(*) FROM transactions'";
    apply(site, json!({ "target": TARGET, "mode": "dump", "command": ["sh", "-c", count] }));
    let before = client.acknowledged_count();
    site.ok("ring backup create test/rows && ring volume restore test/rows --to dump");
    let dumped = site.client().ok("ring volume export test/dump - | tar -xO --wildcards '*dump'").unwrap();
    assert!(dumped.parse::<usize>().unwrap() >= before, "{dumped} of {before}");

    apply(site, json!({ "target": TARGET, "mode": "pause", "max_pause": "5m" }));
    let before = client.acknowledged_count();
    site.ok("ring backup create test/rows");
    assert_complete(client, "the backups");
    site.ok("ring volume restore test/rows");
    eventually(SERVER_TIME, "the restore", || client.wait_progress().map(Some)).unwrap();
    let (all, later) = (client.acknowledged_count(), client.accept_loss().unwrap());
    let first_lost = all - later;
    assert!(later > 0 && first_lost >= before, "the backup has {first_lost} transactions, but {before} preceded it");
}
