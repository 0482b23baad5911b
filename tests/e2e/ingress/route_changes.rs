//! Tests moves of a route and new rules under load.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use ring_testkit::authority::Authority;
use ring_testkit::http::Request;
use ring_testkit::ingress::wait_status;
use ring_testkit::lab::has_programs;
use ring_testkit::network::NetworkLab;
use ring_testkit::work::{IN_TIME, NAMESPACE, manifest};
use ring_testkit::{Lab, report, wait};
use serde_json::{Value, json};

use super::load::{LOGIN, Load};
use super::{SHOP, SHOP_URL, backend, deploy, wait_entry};

struct Shop {
    net: NetworkLab,
    authority: Authority,
}

impl Shop {
    fn start(name: &str) -> Option<Self> {
        if !has_programs(&["openssl"]) {
            return None;
        }
        let mut net = NetworkLab::start(Lab::builder(name).hosts(["i1", "w1", "client"])).unwrap()?;
        net.join(&["i1", "w1"]).unwrap();
        net.enable_ingress(&["i1"]).unwrap();
        let authority = Authority::new(net.lab.dir()).unwrap();
        net.put_secret("shop", &authority.issue(SHOP).unwrap()).unwrap();
        Some(Self { net, authority })
    }

    /// A worker whose version is its name. `fields` extend its route, and null means no route.
    fn worker(&self, name: &str, fields: Value) -> Value {
        let route = fields.as_object().cloned().map(|mut route| {
            route.extend([("host", json!(SHOP)), ("certificate", json!("shop"))].map(|(key, value)| (key.to_owned(), value)));
            route.entry("port").or_insert(8080.into());
            route
        });
        let mut worker = backend(&self.net, name, "process", &["w1"], json!(Vec::from_iter(route)));
        worker["environment"]["VERSION"] = name.into();
        worker["update"] = json!({ "deadline": "60s" });
        worker
    }

    fn request(&self) -> Request {
        self.net.request("i1", SHOP_URL).authority(&self.authority.root()).from(self.net.lab.host("client").place())
    }

    fn put_logins(&self, text: &str) -> anyhow::Result<()> {
        let file = self.net.lab.dir().join("logins");
        fs::write(&file, text)?;
        self.net.put_secret("users", &file)
    }
}

#[test]
fn no_request_fails_while_a_route_moves_and_none_passes_a_new_password() {
    let Some(shop) = Shop::start("route-changes") else { return };
    deploy(&shop.net, &shop.worker("old", json!({})));
    wait_status(&shop.request(), 200).unwrap();
    let load = Load::start_on(&shop.net.lab, &shop.authority.root(), &["i1"], "443");
    load.wait_progress("old", "before the move");
    move_to_a_broken_worker(&shop, &load);

    let ids = shop.net.cluster.apply(&manifest([shop.worker("old", Value::Null), shop.worker("new", json!({}))])).unwrap();
    load.wait_progress("new", "after the move");
    assert!(ids.contains(&shop.net.deployment("old").unwrap()["id"].as_str().unwrap().to_owned()));
    load.wait_progress("new", "after the end of the previous owner");

    add_a_password(&shop, &load);
    report::line(&format!("load during moves of a route: {}", load.finish()));
    a_changed_secret_applies_without_an_update(&shop);
    instances_with_tls_need_a_trusted_certificate(&shop);
}

fn move_to_a_broken_worker(shop: &Shop, load: &Load) {
    let (mut old, mut broken) = (shop.worker("old", Value::Null), shop.worker("new", json!({})));
    old["update"]["deadline"] = "4s".into();
    broken["command"] = json!(["sleep", "600"]);
    shop.net.cluster.apply(&manifest([old, broken])).unwrap();
    wait::eventually(IN_TIME, "the failure of the update", || {
        let all = shop.net.cluster.get_any("/deployments?name=old")?;
        let failed = all.as_array().into_iter().flatten().find(|one| one["status"] == "failed");
        Ok(failed.map(|one| assert!(one["message"].as_str().unwrap().contains("'test/new' is ready for route"), "{one}")))
    })
    .unwrap();
    load.wait_progress("old", "after the failed move");
}

/// The load always sends the login, and a second client never does.
fn add_a_password(shop: &Shop, load: &Load) {
    shop.put_logins("ana:first\n").unwrap();
    let (request, done) = (shop.request(), AtomicBool::new(false));
    let rules = json!({ "basic_auth": "users", "allow": [shop.net.lab.host("client").ip()] });
    let mut protected = shop.worker("new", rules);
    protected["environment"]["VERSION"] = "protected".into();
    let statuses = std::thread::scope(|scope| {
        let stranger = scope.spawn(|| {
            let mut statuses = Vec::new();
            wait::until(3 * IN_TIME, "the end of the update", || {
                statuses.push(request.clone().send().unwrap().status);
                done.load(Relaxed)
            })
            .unwrap();
            statuses
        });
        shop.net.cluster.apply_one(protected).unwrap();
        wait_status(&request, 401).unwrap();
        let first = request.clone().header("Authorization", LOGIN).send().unwrap().json().unwrap();
        assert!(first["headers"]["authorization"].is_null(), "{first}");
        load.wait_progress("protected", "during the update");
        shop.net.deployment("new").unwrap();
        done.store(true, Relaxed);
        stranger.join().unwrap()
    });
    let after: Vec<_> = statuses.iter().skip_while(|status| **status == 200).collect();
    assert!(!after.is_empty() && after.iter().all(|status| **status == 401), "{statuses:?}");
    let other =
        request.from(shop.net.lab.host("w1").place()).header("X-Forwarded-For", &shop.net.lab.host("client").ip().to_string());
    assert_eq!(other.header("Authorization", LOGIN).send().unwrap().status, 403);
    let list = shop.net.cluster.cli().ok(["route", "list"]).unwrap();
    assert!(list.contains("allow,basic_auth"), "{list}");
}

fn a_changed_secret_applies_without_an_update(shop: &Shop) {
    let before = shop.net.deployment("new").unwrap()["instances"][0]["id"].clone();
    let refusal = format!("{:#}", shop.put_logins("ana:$apr1$x$y\n").unwrap_err());
    assert!(refusal.contains("line 1 has a hash"), "{refusal}");
    shop.put_logins("ana:second\n").unwrap();
    let second = shop.request().header("Authorization", "Basic YW5hOnNlY29uZA==");
    wait_status(&shop.request().header("Authorization", LOGIN), 401).unwrap();
    wait_status(&second, 200).unwrap();
    assert_eq!(shop.net.deployment("new").unwrap()["instances"][0]["id"], before);

    let cli = shop.net.cluster.cli();
    assert!(cli.ok(["secret", "delete", "users", "-n", NAMESPACE]).is_err());
    cli.ok(["secret", "delete", "users", "-n", NAMESPACE, "--force"]).unwrap();
    wait_status(&second, 503).unwrap();
    let names_secret = |route: &Value| route["problem"].as_str().is_some_and(|text| text.contains("ring secret create users"));
    wait_entry(&shop.net, "/routes", SHOP, names_secret).unwrap();
}

fn instances_with_tls_need_a_trusted_certificate(shop: &Shop) {
    shop.net.put_secret("root", &shop.authority.root()).unwrap();
    let tls = json!({ "server_name": "app.internal", "ca": "root" });
    let mut worker = shop.worker("new", json!({ "port": 8443, "protocol": "https", "instance_tls": tls }));
    let pem = shop.net.lab.dir().join("shared/instance.pem");
    fs::write(&pem, fs::read(shop.authority.issue("app.internal").unwrap()).unwrap()).unwrap();
    worker["environment"]["PEM"] = json!(pem);
    // This route no longer has the rules of the earlier steps.
    let (cluster, manifest) = (&shop.net.cluster, ring_testkit::work::manifest([worker.clone()]));
    let request = cluster.control(0).http("POST", "/deployments").bearer(cluster.token()).json(&manifest);
    assert_eq!(request.header("Ring-Accept", "access-opened:test/new").send().unwrap().status, 200);
    deploy(&shop.net, &worker);
    wait_status(&shop.request(), 200).unwrap();
    let folder = shop.net.lab.dir().join("other");
    fs::create_dir(&folder).unwrap();
    shop.net.put_secret("root", &Authority::new(&folder).unwrap().root()).unwrap();
    wait_status(&shop.request(), 502).unwrap();
}
