//! Tests a WebSocket session of a real browser during a rolling update. `page.html` checks each message.

use std::fs;

use ring_testkit::authority::Authority;
use ring_testkit::ingress::{wait_ended, wait_status};
use ring_testkit::lab::has_programs;
use ring_testkit::network::NetworkLab;
use ring_testkit::work::IN_TIME;
use ring_testkit::{Lab, Process, wait};
use serde_json::json;

use super::{SHOP, SHOP_URL, backend, deploy};

/// The lab runs as root, and Chromium has no sandbox for root.
const FLAGS: &str = "--headless --no-sandbox --disable-gpu --no-first-run --no-proxy-server --disable-background-networking \
    --disable-component-update --enable-logging=stderr --remote-debugging-port=0";

#[test]
fn a_browser_keeps_its_websocket_session_during_a_rolling_update() {
    if !has_programs(&["chromium", "certutil", "openssl"]) {
        return;
    }
    let Some(mut net) = NetworkLab::start(Lab::builder("browser").hosts(["a1", "a2", "desktop"])).unwrap() else { return };
    net.join(&["a1", "a2"]).unwrap();
    net.enable_ingress(&["a1"]).unwrap();
    let mut shop =
        backend(&net, "shop", "process", &["a1", "a2"], json!([{ "host": SHOP, "port": 8080, "certificate": "shop" }]));
    let authority = Authority::new(net.lab.dir()).unwrap();
    net.put_secret("shop", &authority.issue(SHOP).unwrap()).unwrap();
    deploy(&net, &shop);
    wait_status(&net.request("a1", SHOP_URL).authority(&authority.root()), 200).unwrap();

    let browser = open_page(&net, &authority);
    wait_report(&browser, "loaded with https: h2");
    wait_report(&browser, "50 replies from version one");
    shop["environment"]["VERSION"] = "two".into();
    deploy(&net, &shop);
    wait_report(&browser, "the instance stopped");
    wait_report(&browser, "50 replies from version two");

    // The ingress process outlives its agent, but not the lab.
    let pid = net.ingress_pid("a1").unwrap();
    drop((browser, net));
    wait_ended(pid).unwrap();
}

/// Starts Chromium with its own certificate store. The browser resolves only the name of the shop.
fn open_page(net: &NetworkLab, authority: &Authority) -> Process {
    let host = net.lab.host("desktop");
    let store = host.dir().join(".pki/nssdb");
    fs::create_dir_all(&store).unwrap();
    let (store, root) = (format!("sql:{}", store.display()), authority.root().display().to_string());
    host.exec("certutil", ["-N", "-d", &store, "--empty-password"]).unwrap().ok().unwrap();
    host.exec("certutil", ["-A", "-d", &store, "-n", "test", "-t", "C,,", "-i", &root]).unwrap().ok().unwrap();
    let mut chromium = host.command("chromium", FLAGS.split(' '));
    chromium.env("HOME", host.dir()).env("TMPDIR", host.dir());
    chromium.env("DBUS_SESSION_BUS_ADDRESS", "disabled:").env("DBUS_SYSTEM_BUS_ADDRESS", "disabled:");
    chromium.arg(format!("--user-data-dir={}/profile", host.dir().display()));
    chromium.arg(format!("--host-resolver-rules=MAP {SHOP} {}, MAP * ~NOTFOUND", net.lab.host("a1").ip()));
    // The ingress redirects this URL to HTTPS.
    chromium.arg(format!("http://{SHOP}/page"));
    host.spawn("chromium", chromium).unwrap()
}

fn wait_report(browser: &Process, text: &str) {
    let has = |text: &str| browser.log().unwrap().contains(&format!("session: {text}"));
    let waited = wait::until(2 * IN_TIME, text, || has(text) || has("failed"));
    assert!(waited.is_ok() && !has("failed"), "expected '{text}'\n{}", browser.tail());
}
