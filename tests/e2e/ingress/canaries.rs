//! Tests canaries and blue-green updates with requests from many clients.

use std::collections::BTreeSet;
use std::fs;
use std::time::Instant;

use ring_testkit::ingress::wait_status;
use ring_testkit::network::NetworkLab;
use ring_testkit::traffic::{Reply, Target, Traffic};
use ring_testkit::work::{IN_TIME, manifest};
use ring_testkit::{Lab, Outcome, report, wait};
use serde_json::{Value, json};

use super::{SHOP, backend};

const NODE: &str = "a1";
/// Requests per second. A canary with a weight of 20 gets the 100 requests for a decision in about two seconds.
const RATE: u32 = 250;
/// The exit code of `--wait` for a canary that waits for its promotion.
const AWAITS_PROMOTION: i32 = 7;

/// A release with one worker behind a route. It starts with the version `one`.
struct Shop(NetworkLab);

impl Shop {
    fn start(name: &str) -> Option<Self> {
        let mut net = NetworkLab::start(Lab::builder(name).hosts([NODE])).unwrap()?;
        net.join(&[NODE]).unwrap();
        net.enable_ingress(&[NODE]).unwrap();
        let shop = Self(net);
        shop.set_faults(0);
        shop.release("one", "faults", json!({})).ok().unwrap();
        Some(shop)
    }

    /// Sets the failing share of the requests to all versions with the file `faults`.
    fn set_faults(&self, percent: u32) {
        // An instance must never read an empty file.
        let new = self.0.lab.dir().join("faults.new");
        fs::write(&new, percent.to_string()).unwrap();
        fs::rename(&new, new.with_extension("")).unwrap();
    }

    /// Runs `ring apply --wait`. The file `faults` contains the failing share of the requests to this version.
    fn release(&self, version: &str, faults: &str, canary: Value) -> Outcome {
        self.apply(version, faults, json!({ "parallelism": 2, "canary": canary }), "shop".into())
    }

    fn apply(&self, version: &str, faults: &str, update: Value, release: Value) -> Outcome {
        let dir = self.0.lab.dir();
        let mut web = backend(&self.0, "web", "process", &[NODE], json!([{ "host": SHOP, "port": 8080, "tls": false }]));
        web["environment"]["VERSION"] = version.into();
        web["environment"]["FAULTS"] = json!(dir.join(faults));
        web["replicas"] = 2.into();
        web["update"] = update;
        let mut all = manifest([web]);
        all["release"] = release;
        let file = dir.join("shop.json");
        fs::write(&file, all.to_string()).unwrap();
        self.0.cluster.cli().run(["apply", file.to_str().unwrap(), "--wait"]).unwrap()
    }

    /// Starts a canary that waits for its promotion, and returns its id.
    fn start_canary(&self, version: &str, canary: Value) -> String {
        let applied = self.release(version, "faults", canary);
        assert_eq!(applied.code, Some(AWAITS_PROMOTION), "{applied:?}");
        self.release_number(2)["members"][0]["id"].as_str().unwrap().to_owned()
    }

    /// Starts the clients, and waits until the version `one` answers all of them.
    fn traffic(&self) -> Traffic {
        let traffic = Traffic::start(&Target { place: self.0.lab.host(NODE).place().clone(), host: SHOP.to_owned() }, RATE);
        traffic.wait_only("one").unwrap();
        traffic
    }

    fn release_number(&self, number: u32) -> Value {
        self.0.cluster.get_any(&format!("/releases/test/shop/{number}")).unwrap()
    }

    fn instances(&self) -> BTreeSet<String> {
        let web = self.0.deployment("web").unwrap();
        web["instances"].as_array().unwrap().iter().map(|one| one["id"].to_string()).collect()
    }
}

#[track_caller]
fn assert_no_failure<'r>(replies: impl IntoIterator<Item = &'r Reply>) {
    let failed: Vec<_> = replies.into_iter().filter(|reply| reply.has_failed()).collect();
    assert!(failed.is_empty(), "{failed:?}");
}

#[test]
fn a_ready_canary_that_fails_a_fifth_of_its_requests_loses_its_traffic() {
    let Some(shop) = Shop::start("canary-bad") else { return };
    fs::write(shop.0.lab.dir().join("fifth"), "20").unwrap();
    let (traffic, start) = (shop.traffic(), Instant::now());
    let applied = shop.release("bad", "fifth", json!({ "weight": 20, "duration": "1h" }));
    assert!(!applied.success() && applied.stderr.contains("max_error_rate"), "{applied:?}");
    assert_eq!(shop.release_number(2)["status"], "failed");
    traffic.wait_only("one").unwrap();
    assert!(traffic.sample(500).unwrap().iter().all(|reply| reply.version == "one"), "the canary must not return");

    let (bad, others): (Vec<_>, Vec<_>) = traffic.finish(start).unwrap().into_iter().partition(|reply| reply.version == "bad");
    assert_no_failure(&others);
    assert!(bad.len() >= 100 && bad.len() < others.len(), "{} and {} requests", bad.len(), others.len());
    // A busy machine needs longer, so the test only reports the time. `scripts/figures canary` measures it.
    report::line(&format!("the bad canary got {} requests in {:?}", bad.len(), bad[bad.len() - 1].sent - bad[0].sent));
}

#[test]
fn a_release_without_a_canary_returns_when_its_route_fails() {
    let Some(shop) = Shop::start("release-bad") else { return };
    fs::write(shop.0.lab.dir().join("all"), "100").unwrap();
    let traffic = shop.traffic();
    shop.apply("bad", "all", json!({}), json!({ "name": "shop", "on_failure": "rollback" })).ok().unwrap();
    wait::until(IN_TIME, "the failure of the release", || shop.release_number(2)["status"] == "failed").unwrap();
    let message = shop.release_number(2)["message"].to_string();
    assert!(message.contains("requests within 1m after the success"), "{message}");
    traffic.wait_only("one").unwrap();
    assert_eq!(shop.release_number(3)["rollback_to"], 1);
}

#[test]
fn a_canary_without_traffic_is_promoted_on_its_health_checks() {
    let Some(shop) = Shop::start("canary-idle") else { return };
    shop.release("two", "faults", json!({ "duration": "2s" })).ok().unwrap();
    assert_eq!(shop.release_number(2)["status"], "succeeded");
    assert_eq!(shop.0.deployment("web").unwrap()["environment"]["VERSION"], "two");
    let events = shop.0.cluster.cli().ok(["deployment", "events", "test/web"]).unwrap();
    assert!(events.contains("only its health decided"), "an event must say that no requests were compared: {events}");
}

#[test]
fn an_outage_of_both_versions_does_not_fail_the_canary() {
    let Some(shop) = Shop::start("canary-outage") else { return };
    let traffic = shop.traffic();
    let id = shop.start_canary("two", json!({ "weight": 50 }));
    shop.set_faults(100);
    let has_seen_outage = || {
        let all = shop.0.cluster.get_any("/canaries").unwrap();
        assert_eq!(all[0]["canary"]["id"], id, "the canary has ended: {}", shop.release_number(2));
        ["canary", "previous"].iter().all(|version| all[0][version]["errors"].as_u64() >= Some(1000))
    };
    wait::until(IN_TIME, "many errors of both versions", has_seen_outage).unwrap();
    shop.set_faults(0);
    let replies = traffic.sample(500).unwrap();
    assert_no_failure(&replies);
    assert!(["one", "two"].iter().all(|version| replies.iter().any(|reply| reply.version == *version)));

    shop.0.cluster.cli().ok(["release", "promote", "test/shop", "--wait"]).unwrap();
    traffic.wait_only("two").unwrap();
    assert_eq!(shop.release_number(2)["status"], "succeeded");
}

#[test]
fn blue_green_moves_all_requests_and_an_abort_returns_them_without_a_start() {
    let Some(shop) = Shop::start("blue-green") else { return };
    let (ring, blue) = (shop.0.cluster.cli(), shop.instances());
    let (traffic, start) = (shop.traffic(), Instant::now());
    let green = shop.start_canary("two", json!({ "replicas": "100%", "weight": 0, "keep_previous": "1h" }));
    let smoke_test = shop.0.request(NODE, &format!("http://{SHOP}/")).header("Ring-Canary", &green);
    assert_eq!(wait_status(&smoke_test, 200).unwrap().headers["version"], "two");
    traffic.sample(500).unwrap();
    assert!(traffic.since(start).iter().all(|reply| reply.version == "one"), "no client may reach a version with weight 0");

    ring.ok(["release", "promote", "test/shop"]).unwrap();
    traffic.wait_only("two").unwrap();
    ring.ok(["release", "abort", "test/shop", "--wait"]).unwrap();
    traffic.wait_only("one").unwrap();
    assert_eq!(shop.release_number(2)["status"], "aborted");
    assert_eq!(shop.instances(), blue, "the old instances must stay");
    assert_no_failure(&traffic.finish(start).unwrap());
}
