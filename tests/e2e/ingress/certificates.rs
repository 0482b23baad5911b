//! Tests certificates from an ACME server and from secrets on three ingress nodes.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ring_testkit::authority::Authority;
use ring_testkit::command::{command, run};
use ring_testkit::ingress::{wait_ended, wait_status};
use ring_testkit::lab::has_programs;
use ring_testkit::network::NetworkLab;
use ring_testkit::work::IN_TIME;
use ring_testkit::{Lab, wait};
use serde_json::json;

use super::{SHOP, SHOP_URL, backend, deploy, wait_entry, wait_metric};
use ring_testkit::pebble::{self, Pebble};

const CONTROLS: [&str; 3] = ["c1", "c2", "c3"];
const INGRESS: [&str; 3] = ["i1", "i2", "i3"];
const ELSEWHERE: &str = "elsewhere.example.test";
const OWN: &str = "own.example.test";
/// The start of a private key as PEM, and of a P-256 key inside PKCS #8.
const KEY_MARKERS: [&[u8]; 2] = [b"PRIVATE KEY-----", b"\x30\x6b\x02\x01\x01\x04\x20"];

/// Pebble validates the first three orders at three different ingress nodes.
#[test]
fn three_ingress_nodes_share_certificates_through_failures_and_renewals() {
    if !has_programs(&["pebble", "pebble-challtestsrv", "openssl", "unshare"]) {
        return;
    }
    let hosts = Lab::builder("certificates").hosts(INGRESS).hosts([pebble::HOST]);
    let Some(mut net) = NetworkLab::start_with(hosts, &CONTROLS, pebble::with_test_resolver).unwrap() else { return };
    net.join(&INGRESS).unwrap();
    net.enable_ingress(&INGRESS).unwrap();
    let authority = Authority::new(net.lab.dir()).unwrap();
    let _dns = pebble::start_dns(&net.lab).unwrap();
    let acme = Pebble::start(&net.lab, net.cluster.cli(), &authority, 14000, 90 * 86_400).unwrap();
    a_new_leader_continues_the_order(&net, &acme);
    a_name_that_points_elsewhere_causes_no_order(&net, &acme);
    a_secret_provides_and_replaces_a_certificate(&net, &authority);
    certificates_and_the_account_survive_a_key_rotation(&net, &acme);
    a_certificate_is_renewed_automatically(&net, &authority);
    for host in CONTROLS.into_iter().chain(INGRESS) {
        assert_no_private_key(net.lab.host(host).dir());
    }
}

/// Returns the base64 text of the certificate of a node, after verifying its chain and its name.
pub(super) fn served_by(net: &NetworkLab, node: &str, host: &str, root: &Path) -> Result<String> {
    let mut openssl = command("openssl", ["s_client", "-verify_return_error", "-servername", host, "-verify_hostname", host]);
    openssl.arg("-CAfile").arg(root).arg("-connect").arg(format!("{}:443", net.lab.host(node).ip()));
    let text = run(openssl)?.ok()?;
    Ok(text.split("-----").nth(2).context("openssl printed no certificate")?.to_owned())
}

/// Waits until all nodes serve the same certificate, which must differ from `old`.
fn wait_served(net: &NetworkLab, host: &str, root: &Path, old: &str) -> Result<String> {
    wait::eventually(2 * IN_TIME, &format!("a new certificate of {host} on all nodes"), || {
        let first = served_by(net, INGRESS[0], host, root)?;
        ensure!(first != old, "the certificate has not changed");
        for node in &INGRESS[1..] {
            ensure!(served_by(net, node, host, root)? == first, "{node} has another certificate");
        }
        Ok(Some(first))
    })
    .with_context(|| format!("{:?}", net.cluster.get_any("/certificates")))
}

fn a_new_leader_continues_the_order(net: &NetworkLab, acme: &Pebble) {
    pebble::point(&net.lab, SHOP, &["i1"]).unwrap();
    // Pebble cannot complete its connection for the validation until the leader is dead.
    net.lab.cut_one_way(pebble::HOST, "i1").unwrap();
    net.cluster.apply_one(backend(net, "shop", "process", &["i1"], json!([{ "host": SHOP, "port": 8080 }]))).unwrap();
    let started = acme.process.wait_log("Attempting to validate", IN_TIME);
    started.with_context(|| format!("{:?}", net.cluster.get_any("/certificates"))).unwrap();
    let leader = net.cluster.control(net.cluster.leader().unwrap());
    leader.kill9().unwrap();
    assert!(!acme.process.log().unwrap().contains("VALID"), "{}", acme.process.tail());
    net.lab.heal().unwrap();

    wait_served(net, SHOP, &acme.root, "").unwrap();
    assert_eq!(acme.orders().unwrap(), 1);
    let answers = INGRESS.map(|node| {
        assert_eq!(wait_status(&net.request(node, SHOP_URL).authority(&acme.root), 200).unwrap().json().unwrap()["name"], "shop");
        assert_eq!(net.request(node, &format!("http://{SHOP}/")).send().unwrap().headers["location"], SHOP_URL);
        net.request(node, &format!("http://{SHOP}/.well-known/acme-challenge/any-token-of-the-test-server")).send().unwrap().body
    });
    assert!(answers.iter().all(|one| one.starts_with("any-token-of-the-test-server.") && *one == answers[0]), "{answers:?}");
    leader.start().unwrap();
    leader.wait_ready().unwrap();
    wait_entry(net, "/certificates", SHOP, |one| one["status"] == "valid" && one["names"] == json!([SHOP])).unwrap();
    wait_metric(net, "ring_certificate_expiry_timestamp_seconds", &[SHOP]);
}

fn a_name_that_points_elsewhere_causes_no_order(net: &NetworkLab, acme: &Pebble) {
    deploy(net, &backend(net, "elsewhere", "process", &["i2"], json!([{ "host": ELSEWHERE, "port": 8080 }])));
    let failure = || wait_entry(net, "/certificates", ELSEWHERE, |one| one["status"] == "failed").unwrap();
    let (first, address) = (failure(), net.lab.host(pebble::HOST).ip().to_string());
    assert!(first["error"].as_str().unwrap().contains(&address), "{first}");
    assert!(first["next_step"].as_str().unwrap().contains("record"), "{first}");
    let list = format!("{:?}", net.cluster.cli().run(["certificate", "list"]).unwrap());
    assert!(list.contains(ELSEWHERE) && list.contains(&address), "{list}");
    wait_metric(net, "ring_certificate_failed", &[ELSEWHERE]);
    net.cluster.cli().ok(["certificate", "renew", ELSEWHERE]).unwrap();
    wait::holds(Duration::from_secs(5), "no further order", || acme.orders().unwrap() == 1).unwrap();
    assert_eq!(failure()["error"], first["error"]);

    // The leader must notice the new record without a command.
    pebble::point(&net.lab, ELSEWHERE, &["i2"]).unwrap();
    wait_served(net, ELSEWHERE, &acme.root, "").unwrap();
    wait_entry(net, "/certificates", ELSEWHERE, |one| one["status"] == "valid" && one["error"].is_null()).unwrap();
    assert_eq!(acme.orders().unwrap(), 2);
}

fn a_secret_provides_and_replaces_a_certificate(net: &NetworkLab, authority: &Authority) {
    deploy(net, &backend(net, "own", "process", &["i3"], json!([{ "host": OWN, "port": 8080, "certificate": "own" }])));
    let mut served = String::new();
    for _ in 0..2 {
        let file = authority.issue(OWN).unwrap();
        net.put_secret("own", &file).unwrap();
        served = wait_served(net, OWN, &authority.root(), &served).unwrap();
        assert!(fs::read_to_string(&file).unwrap().contains(&served));
        assert!(has_private_key(&file), "the search must recognise this key");
    }
    wait_entry(net, "/certificates", OWN, |one| one["status"] == "valid" && one["source"] == "secret").unwrap();
}

fn certificates_and_the_account_survive_a_key_rotation(net: &NetworkLab, acme: &Pebble) {
    let (cli, before) = (net.cluster.cli(), wait_served(net, SHOP, &acme.root, "").unwrap());
    cli.ok(["secret", "rotate-key"]).unwrap();
    let rotation = net.cluster.get_any("/secrets/rotate-key").unwrap();
    assert!(rotation["key"] == 2 && rotation["done"] == true, "{rotation}");
    // A new ingress process needs the private keys again.
    let pid = net.ingress_pid("i3").unwrap();
    cli.ok(["ingress", "disable", "i3"]).unwrap();
    wait_ended(pid).unwrap();
    cli.ok(["ingress", "enable", "i3"]).unwrap();
    assert_eq!(wait_served(net, SHOP, &acme.root, "").unwrap(), before);

    pebble::point(&net.lab, SHOP, &["i3"]).unwrap();
    cli.ok(["certificate", "renew", SHOP]).unwrap();
    wait_served(net, SHOP, &acme.root, &before).unwrap();
    assert_eq!(acme.orders().unwrap(), 3);
    assert_eq!(acme.process.log().unwrap().matches("accounts in memory").count(), 1, "the cluster must keep its account");
}

fn a_certificate_is_renewed_automatically(net: &NetworkLab, authority: &Authority) {
    const BRIEF: &str = "brief.example.test";
    let acme = Pebble::start(&net.lab, net.cluster.cli(), authority, 15000, 30).unwrap();
    pebble::point(&net.lab, BRIEF, &INGRESS).unwrap();
    net.cluster.apply_one(backend(net, "brief", "process", &["i1"], json!([{ "host": BRIEF, "port": 8080 }]))).unwrap();
    let first = wait_served(net, BRIEF, &acme.root, "").unwrap();
    let entry = wait_entry(net, "/certificates", BRIEF, |one| one["status"] == "valid").unwrap();
    assert!(entry["renew_at"].as_str().unwrap() < entry["not_after"].as_str().unwrap(), "{entry}");
    wait_entry(net, "/certificates", BRIEF, |one| one["not_after"] != entry["not_after"]).unwrap();
    wait_served(net, BRIEF, &acme.root, &first).unwrap();
}

fn has_private_key(file: &Path) -> bool {
    // A running node can delete a file at any time.
    let bytes = fs::read(file).unwrap_or_default();
    KEY_MARKERS.iter().any(|marker| memchr::memmem::find(&bytes, marker).is_some())
}

/// Searches data, configuration and logs. The directory `identity` contains the own key of the node.
fn assert_no_private_key(dir: &Path) {
    for entry in fs::read_dir(dir).unwrap().flatten() {
        let (path, kind) = (entry.path(), entry.file_type().unwrap());
        if kind.is_dir() && !path.ends_with("data/identity") {
            assert_no_private_key(&path);
        }
        assert!(!kind.is_file() || !has_private_key(&path), "{} contains a private key", path.display());
    }
}
