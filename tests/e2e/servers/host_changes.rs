//! Reboots, the removal of a host, and the loss of all hosts, in a cluster with an application and its database.

use std::fs;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use ring_testkit::command::{command, run};
use ring_testkit::lab::{Server, ServerKind, server_image};
use ring_testkit::operator::Operator;
use ring_testkit::s3::{self, S3Server};
use ring_testkit::work::{self, Runtime};
use ring_testkit::{eventually, postgres, report};
use serde_json::{Value, json};

use super::{SHOP, SOON, Servers, ask, database, fails, image_archives, on_each, polite_job, shop, succeeds};

const BOOT_ID: &str = "cat /proc/sys/kernel/random/boot_id";

fn apply(operator: &Operator, deployments: impl IntoIterator<Item = Value>, wait: &str) {
    fs::write(operator.dir().join("ring.json"), work::manifest(deployments).to_string()).unwrap();
    succeeds(operator, &format!("apply -f ring.json {wait}"));
}

/// As with a name that has several addresses, curl takes the next one only if it cannot connect.
fn request(servers: &[Server]) -> anyhow::Result<String> {
    let addresses: Vec<_> = servers.iter().map(|server| server.ip().to_string()).collect();
    let (resolve, url) = (format!("{SHOP}:80:{}", addresses.join(",")), format!("http://{SHOP}/"));
    run(command("curl", ["-fsS", "--noproxy", "*", "--connect-timeout", "6", "--max-time", "15", "--resolve", &resolve, &url]))?
        .ok()
}

fn without_failed_request(servers: &[Server], action: impl FnOnce() + Send) {
    eventually(SOON, "the shop", || request(servers).map(Some)).unwrap();
    let has_ended = AtomicBool::new(false);
    let results: Vec<_> = thread::scope(|scope| {
        let requests = scope
            .spawn(|| std::iter::repeat_with(|| request(servers)).take_while(|_| !has_ended.load(Ordering::Relaxed)).collect());
        let done = scope.spawn(action).join();
        has_ended.store(true, Ordering::Relaxed);
        done.map(|()| requests.join().unwrap()).unwrap()
    });
    let failed: Vec<_> = results.iter().filter_map(|result| result.as_ref().err()).collect();
    assert!(failed.is_empty() && results.len() > 20, "{} of {} requests failed: {failed:?}", failed.len(), results.len());
    report::line(&format!("0 of {} requests failed", results.len()));
}

fn reboot(operator: &Operator, all: &[Server]) {
    let boots = on_each(all, BOOT_ID);
    fails(operator, "host reboot --all --yes", "test/db: its data is there");
    apply(operator, [work::on(polite_job("migrate", Runtime::Docker), "s3")], "--detach");
    eventually(SOON, "the job", || Ok((ask(operator, "deployment inspect test/migrate")["status"] == "running").then_some(())))
        .unwrap();
    fails(operator, "host reboot s3 --yes --timeout 2s", "s3 was not rebooted, because it still runs test/migrate");
    succeeds(operator, "stop test/migrate");
    assert!(succeeds(operator, "host reboot --all --if-required").contains("0 hosts rebooted"));
    all[2].ok("systemd-run --quiet --unit flash systemd-inhibit --what=shutdown sleep 600").unwrap();
    fails(operator, "host reboot s3 --yes", "s3 has refused the reboot");
    all[2].ok("systemctl stop flash docker.socket docker").unwrap();
    eventually(SOON, "the outage", || Ok(ask(operator, "node inspect s3").to_string().contains("runtime_down").then_some(())))
        .unwrap();
    all[0].ok("touch /run/reboot-required").unwrap();
    fails(operator, "host reboot --all --if-required --timeout 2s --yes", "s3 does not work after 2.0s: it cannot use docker");
    all[2].ok("systemctl start docker").unwrap();
    eventually(SOON, "the engine", || operator.ring.line("host reboot s2 s3 --if-required")?.ok().map(Some)).unwrap();
    succeeds(operator, "deployment wait test/web");
    assert_eq!((on_each(all, BOOT_ID), ask(operator, "silence")), (boots.clone(), json!([])));

    let line = "host reboot --all --allow-downtime --yes";
    without_failed_request(all, || {
        operator.start_until(line, "s3: rebooting").unwrap().kill9().unwrap();
        let second = all[1].ok(BOOT_ID).unwrap();
        // The command refuses while a host is on its way.
        let output =
            eventually(SOON, "the rest", || operator.ring.line(line).and_then(|done| done.clone().ok().map(|_| Some(done))))
                .unwrap();
        assert!(output.stdout.contains("continues an interrupted run") && !output.stderr.contains("no ready instance"));
        assert_eq!(all[1].ok(BOOT_ID).unwrap(), second);
    });
    assert!(on_each(all, BOOT_ID).iter().all(|boot| !boots.contains(boot)));
    let nodes = ask(operator, "node list");
    assert!(nodes.as_array().unwrap().iter().all(|node| node["schedulable"] == true && node["drain"].is_null()), "{nodes}");
}

#[test]
fn a_reboot_can_move_the_database_first() {
    let Some(Servers { all, lab }) =
        &postgres::is_installed().then(|| Servers::empty("reboot-moves", 2, &image_archives())).flatten()
    else {
        return;
    };
    let operator = Operator::new(lab, "operator", all).unwrap();
    succeeds(&operator, "host add s1 s2 --new production --yes");
    let mut db = database(&all[1]);
    apply(&operator, [db.clone()], "--wait");
    db.as_object_mut().unwrap().remove("placement");
    apply(&operator, [db.clone()], "--wait");
    let addresses: Vec<SocketAddr> = all.iter().map(|server| (server.ip(), 5432).into()).collect();
    let rows = postgres::Client::at("db", &addresses);
    rows.wait_progress().unwrap();

    fails(&operator, "host reboot s2 --yes", "--move-volumes");
    let boot = all[1].ok(BOOT_ID).unwrap();
    let output = succeeds(&operator, "host reboot s2 --move-volumes --yes");
    assert!(!output.contains("no ready instance") && all[1].ok(BOOT_ID).unwrap() != boot, "{output}");
    assert_eq!(ask(&operator, "deployment inspect test/db")["instances"][0]["node"], "s1");
    rows.wait_progress().and_then(|()| rows.check()).unwrap();
    a_reboot_waits_for_a_backup(&operator, all, db);
}

fn a_reboot_waits_for_a_backup(operator: &Operator, all: &[Server], mut db: Value) {
    on_each(all, "mkdir /srv/backups");
    succeeds(operator, "backup target create disk --path /srv/backups");
    db["volumes"][0]["backup"] = json!({ "target": "disk", "schedule": "@yearly", "mode": "dump", "command": ["sleep", "600"] });
    apply(operator, [db.clone()], "--wait");
    let volume = format!("test/{}", db["volumes"][0]["source"].as_str().unwrap());
    succeeds(operator, &format!("backup create {volume} --detach"));
    fails(operator, "host reboot s1 --allow-downtime --yes --timeout 2s", &format!("it still runs the backup of {volume}"));
}

#[test]
fn an_application_survives_reboots_a_removal_and_the_loss_of_all_servers() {
    let Some(Servers { all, lab }) =
        &postgres::is_installed().then(|| Servers::empty("host-changes", 3, &image_archives())).flatten()
    else {
        return;
    };
    let Some(bucket) = S3Server::start_or_skip(lab.own_ip()).unwrap() else { return };
    let mut operator = Operator::new(lab, "operator", all).unwrap();
    operator.ring = s3::with_credentials(&operator.ring);
    succeeds(&operator, "host add s1 s2 s3 --new production --ingress --yes");
    let mut db = database(&all[1]);
    apply(&operator, [shop(2), db.clone()], "--wait");
    fails(&operator, "host remove s2 --allow-downtime --yes", "the volumes of test/db cannot move");
    // The data now keeps the database on its node.
    db.as_object_mut().unwrap().remove("placement");
    apply(&operator, [db], "--wait");
    let [a, b, c, _] = all[0].ip().octets();
    let addresses: Vec<SocketAddr> = (101..=105).map(|last| ([a, b, c, last], 5432).into()).collect();
    let rows = postgres::Client::at("db", &addresses);
    rows.wait_progress().unwrap();

    reboot(&operator, all);
    rows.check().unwrap();

    on_each(all, "mkdir /srv/backups");
    succeeds(&operator, "backup target create disk --path /srv/backups");
    succeeds(&operator, "backup create test/rows --target disk --mode pause");
    assert!(succeeds(&operator, "host remove s2 --dry-run").contains("/srv/backups on s2 has backups of the target 'disk'"));
    succeeds(&operator, "backup target delete disk --accept backup-removed:disk");
    without_failed_request(all, || {
        operator.start_until("host remove s2 --yes", "s2: leaving the control nodes").unwrap().kill9().unwrap();
        succeeds(&operator, "host remove s2 --yes");
    });
    rows.check().unwrap();
    assert_eq!(ask(&operator, "cluster members").as_array().unwrap().len(), 2);
    all[1].ok("! systemctl is-enabled ring-server && test ! -e /var/lib/ring/identity && test -z \"$(docker ps -q)\"").unwrap();

    bucket.create_target(&operator.ring).unwrap();
    rows.wait_progress().unwrap();
    let saved = rows.acknowledged_count();
    succeeds(&operator, &format!("backup create test/rows --target {} --mode pause", s3::TARGET));
    succeeds(&operator, &format!("backup cluster --target {}", s3::TARGET));
    let image = server_image(ServerKind::Container).unwrap();
    let new = lab.start_servers(4..=5, (ServerKind::Container, &image), &image_archives(), &[]).unwrap();
    operator.configure_ssh(&new, "").unwrap();
    let restore = format!("host add s4 s5 --restore production {} --yes", bucket.location());
    fails(&operator, &restore, "still answers");
    for server in all {
        server.cut_power().unwrap();
    }
    // The secret key and the bucket have to suffice.
    fs::rename(operator.dir().join("config/clusters/production/secret-key"), operator.dir().join("key")).unwrap();
    fs::remove_dir_all(operator.dir().join("config")).unwrap();

    succeeds(&operator, &format!("{restore} --secret-key-file key"));
    succeeds(&operator, "volume restore --lost --yes");

    eventually(SOON, "the shop", || request(&new).map(Some)).unwrap();
    let first_lost = rows.missing().unwrap().first().copied();
    assert!(first_lost.is_none_or(|number| number > saved as u64), "the backup has {saved} rows, but {first_lost:?} is missing");
    let names: Vec<_> = ask(&operator, "node list")
        .as_array()
        .unwrap()
        .iter()
        .map(|node| json!([node["name"], node["status"], node["ingress"]]))
        .collect();
    assert_eq!(json!(names), json!([["s1", "ready", true], ["s3", "ready", true]]));
    assert_eq!(ask(&operator, "cluster token list"), json!([]));
}
