//! Tests when an old instance stops before the end of its shutdown delay.

use std::cell::Cell;
use std::thread;

use anyhow::ensure;
use ring_testkit::network::{NetworkLab, with_readiness};
use ring_testkit::work::{IN_TIME, manifest, new_key};
use ring_testkit::{Lab, wait};
use serde_json::{Value, json};

use super::SHOP;

struct Shop {
    net: NetworkLab,
    worker: Value,
    version: Cell<u32>,
}

impl Shop {
    /// Replaces the instance. Returns whether the cluster has confirmed that the old one had no clients.
    fn update(&self) -> bool {
        let stops = || -> Vec<String> {
            let log = self.net.agent("w1").log().unwrap();
            log.lines().filter(|line| line.contains(" unused=")).map(str::to_owned).collect()
        };
        let (before, mut worker) = (stops().len(), self.worker.clone());
        self.version.set(self.version.get() + 1);
        worker["environment"]["VERSION"] = self.version.get().to_string().into();
        let id = self.net.cluster.apply_one(worker).unwrap();
        let stop = wait::eventually(IN_TIME, "the stop of the old instance", || Ok(stops().get(before).cloned())).unwrap();
        self.net.cluster.cli().ok(["deployment", "wait", &id]).unwrap();
        stop.contains("unused=true")
    }

    /// A confirmation can be late on a busy machine, and the clients of the previous step count for some time.
    fn wait_early_stop(&self, what: &str) {
        wait::until(2 * IN_TIME, &format!("an early stop {what}"), || self.update()).unwrap();
    }
}

#[test]
fn an_old_instance_stops_early_only_without_clients() {
    let Some(mut net) = NetworkLab::start(Lab::builder("early-stops").hosts(["i1", "w1", "w2"])).unwrap() else { return };
    net.join(&["i1", "w1", "w2"]).unwrap();
    net.enable_ingress(&["i1"]).unwrap();
    let mut worker = with_readiness(net.worker("shop", "process", &["w1"]));
    worker["routes"] = json!([{ "host": SHOP, "port": 8080, "tls": false }]);
    net.deploy([worker.clone(), net.worker("client", "process", &["w2"])]).unwrap();
    let mut shop = Shop { net, worker, version: Cell::new(0) };
    shop.wait_early_stop("without clients");

    for name in ["shop", "vip.shop"] {
        shop.net.call("client", json!(["start_transfer", name])).unwrap();
        wait::eventually(IN_TIME, "a connection that is older than its DNS answer", || {
            let progress = shop.net.call("client", json!(["progress"]))?;
            ensure!(progress["counts"]["blocks"].as_u64() > Some(50), "{progress}");
            Ok(Some(()))
        })
        .unwrap();
        assert!(!shop.update(), "a client has a connection to {name}");
        shop.net.call("client", json!(["finish"])).unwrap();
    }

    shop.net.call("client", json!(["start_requests", "vip.shop", 20])).unwrap();
    shop.wait_early_stop("between short requests");
    assert_eq!(shop.net.call("client", json!(["finish"])).unwrap()["errors"], json!([]));

    a_reader_of_the_list_keeps_the_delay(&shop);
    shop.wait_early_stop("after the last reader");

    shop.net.agent("i1").stop().unwrap();
    assert!(!shop.update(), "the ingress of a node without its agent still has the route");
    an_update_names_the_nodes_with_old_addresses(&shop);

    shop.worker["update"] = json!({ "stop_delay": "1s" });
    shop.update();
    assert!(!shop.update(), "an explicit delay is fixed");
}

/// The agent of `i1` is stopped at the start, and runs at the end.
fn an_update_names_the_nodes_with_old_addresses(shop: &Shop) {
    let (cluster, mut worker) = (&shop.net.cluster, shop.worker.clone());
    worker["environment"]["VERSION"] = "planned".into();
    let post = |path| cluster.post(0, path, &manifest([worker.clone()]), &new_key()).unwrap().body;
    let names = |body: String| Some(body.split_once("routes and names on ")?.1.split_once(" keep")?.0.to_owned());
    let planned = || names(post("/deployments?dry_run=true"));
    wait::until(2 * IN_TIME, "a warning about the ingress", || planned().as_deref() == Some("i1")).unwrap();
    shop.net.agent("w2").stop().unwrap();
    shop.net.agent("i1").start().unwrap();
    wait::until(2 * IN_TIME, "a warning about the client", || planned().as_deref() == Some("w2")).unwrap();
    assert_eq!(names(post("/deployments")).as_deref(), Some("w2"));
    assert_eq!(names(post("/deployments")), None, "the same manifest replaces no instance");
    shop.net.agent("w2").start().unwrap();
    cluster.wait_agents().unwrap();
    cluster.cli().ok(["deployment", "wait", "shop", "-n", shop.worker["namespace"].as_str().unwrap()]).unwrap();
}

fn a_reader_of_the_list_keeps_the_delay(shop: &Shop) {
    let (cluster, (updated, is_updated)) = (&shop.net.cluster, std::sync::mpsc::channel::<()>());
    let read = || {
        let request = cluster.control(0).http("GET", "/deployments?name=shop").bearer(cluster.token());
        assert_eq!(request.header("Prefer", "wait=5").send().unwrap().status, 200);
    };
    read();
    thread::scope(|scope| {
        scope.spawn(move || {
            while is_updated.recv_timeout(IN_TIME / 100) == Err(std::sync::mpsc::RecvTimeoutError::Timeout) {
                read();
            }
        });
        let _updated = updated;
        assert!(!shop.update(), "a proxy reads the list of instances");
    });
}
