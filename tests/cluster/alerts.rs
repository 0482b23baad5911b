//! Tests alerts, silences and heartbeats. A minute of their delays lasts two seconds.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::ensure;
use ring_testkit::cluster::Options;
use ring_testkit::work::{IN_TIME, Runtime, worker};
use ring_testkit::{Cluster, wait};
use serde_json::{Value, json};

use crate::cluster::webhook_receiver::WebhookReceiver;

/// Longer than the delay of a critical alert, with the time in which messages gather.
const QUIET: Duration = Duration::from_secs(8);

pub(crate) fn start(dir: &tempfile::TempDir, controls: usize, config: &str) -> Cluster {
    let path = dir.path().join("config.toml");
    std::fs::write(&path, format!("[server.webhooks]\nallow_local = true\n{config}")).unwrap();
    let options = Options::default().short_waits().env("RING_CONFIG_FILE", path.display().to_string());
    Cluster::loopback_with(controls, 1, &options.env("RING_ALERT_MINUTE", "2s")).unwrap()
}

pub(crate) fn ring(cluster: &Cluster, line: &str) -> String {
    cluster.cli().ok(line.split(' ')).unwrap()
}

pub(crate) fn chat(cluster: &Cluster, format: &str, is_down: &Arc<AtomicBool>) -> WebhookReceiver {
    let receiver = WebhookReceiver::chat(if format == "slack" { "text" } else { "content" }, is_down);
    ring(cluster, &format!("webhook create {}/password --format {format}", receiver.url()));
    receiver
}

/// The first words of the alerts about a subject. A busy test host has alerts of its own.
pub(crate) fn alerts(receiver: &WebhookReceiver, subject: &str) -> Vec<String> {
    let texts = receiver.texts();
    let lines = texts.iter().flat_map(|text| text.lines()).filter_map(|line| line.split_once(' '));
    lines
        .filter(|(word, rest)| ["DOWN", "WARN", "OK", "ENDED"].contains(word) && rest.starts_with(subject))
        .map(|(word, _)| word.to_owned())
        .collect()
}

pub(crate) fn wait_alerts(receiver: &WebhookReceiver, subject: &str, expected: &[&str]) {
    let arrived = wait::eventually(IN_TIME, "the alerts", || {
        ensure!(alerts(receiver, subject) == expected, "{:#?}", receiver.texts());
        Ok(Some(()))
    });
    arrived.unwrap();
}

/// Crashes while the file exists.
fn fragile(name: &str, flag: &std::path::Path) -> Value {
    let script = format!("while ! test -e {}; do sleep 0.1; done; echo password rejected; exit 3", flag.display());
    let mut web = worker(name, Runtime::Process, &script);
    web["restart"] = json!({ "backoff": "100ms", "max_backoff": "300ms" });
    web
}

#[test]
fn a_crash_loop_sends_one_down_and_one_ok_through_an_election() {
    let (dir, is_down) = (tempfile::tempdir().unwrap(), Arc::default());
    let (cluster, flag) = (start(&dir, 3, ""), dir.path().join("broken"));
    let (slack, discord, program) =
        (chat(&cluster, "slack", &Arc::default()), chat(&cluster, "discord", &is_down), WebhookReceiver::accepting());
    ring(&cluster, &format!("webhook create {} -e deployment.error", program.url()));
    is_down.store(true, Ordering::Relaxed);
    cluster.wait_status(&cluster.apply_one(fragile("web", &flag)).unwrap(), "running").unwrap();
    std::fs::write(&flag, "").unwrap();
    wait_alerts(&slack, "test/web", &["DOWN"]);
    let text = slack.texts().join("\n");
    assert!(text.contains("exited with code 3") && !text.contains("password rejected"), "{text}");
    let status = cluster.cli().line("status --check").unwrap();
    assert!(status.code == Some(1) && status.stdout.starts_with("DOWN  test/web"), "{status:?}");
    let next = status.stdout.split_once("next: ring ").unwrap().1.lines().next().unwrap();
    assert!(ring(&cluster, next).contains("password rejected"));
    assert!(cluster.get_from(0, "/metrics").unwrap().body.contains("ring_problem{kind=\"worker_down\",severity=\"critical\""));

    ring(&cluster, "cluster transfer-leader");
    wait::holds(QUIET, "one alert", || alerts(&slack, "test/web") == ["DOWN"]).unwrap();
    std::fs::remove_file(&flag).unwrap();
    ring(&cluster, "deployment restart test/web");
    wait_alerts(&slack, "test/web", &["DOWN", "OK"]);
    is_down.store(false, Ordering::Relaxed);
    wait_alerts(&discord, "test/web", &["OK"]);
    assert_eq!(program.events().len(), 1, "{:?}", program.texts());

    assert!(ring(&cluster, "deployment events test/web -l warning").contains("earlier version: exited with code 3"));
    let events = ring(&cluster, "events");
    let places =
        ["created by admin", "exited with code 3", "leads in place of", "restarted by admin"].map(|text| events.find(text));
    assert!(places[0].is_some() && places.is_sorted() && events.rfind("ended after") > places[3], "{events}");
    assert!(
        !ring(&cluster, "webhook list -o json").contains("password") && !ring(&cluster, "cluster audit").contains("password")
    );
}

#[test]
fn normal_work_and_silenced_problems_send_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, flag) = (start(&dir, 1, ""), dir.path().join("broken"));
    let slack = chat(&cluster, "slack", &Arc::default());
    cluster.apply_one(fragile("web", &flag)).unwrap();
    for line in [
        "deployment wait test/web",
        "deployment restart test/web --wait",
        "stop test/web",
        "start test/web",
        "deployment wait test/web",
    ] {
        ring(&cluster, line);
    }
    assert_eq!(cluster.cli().line("silence test/wbe").unwrap().code, Some(4));
    assert!(ring(&cluster, "silence test/web --for 1h").starts_with("deployment/test/web sends no new alerts until"));
    std::fs::write(&flag, "").unwrap();
    wait::until(IN_TIME, "the problem", || ring(&cluster, "status").contains("silenced until")).unwrap();
    wait::holds(QUIET, "no alert", || alerts(&slack, "test/").is_empty()).unwrap();
    ring(&cluster, "silence test/web --end");
    wait_alerts(&slack, "test/web", &["DOWN"]);
    ring(&cluster, "stop test/web");
    wait_alerts(&slack, "test/web", &["DOWN", "ENDED"]);
}

#[test]
fn a_test_fails_without_a_delivery_and_heartbeats_need_a_quorum() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, picky, monitor) =
        (start(&dir, 3, ""), WebhookReceiver::chat("text", &Arc::default()), WebhookReceiver::accepting());
    let wrong = cluster.cli().line(&format!("webhook create {} --format discord", picky.url())).unwrap();
    assert!(wrong.code == Some(1) && wrong.stderr.contains("400"), "{wrong:?}");
    assert_eq!(cluster.get_any("/webhooks").unwrap(), json!([]));
    ring(&cluster, &format!("webhook create {}", picky.url()));
    assert_eq!(cluster.cli().line(&format!("webhook test {}", picky.url())).unwrap().code, Some(1));

    ring(&cluster, &format!("webhook create {} --format heartbeat", monitor.url()));
    wait::until(IN_TIME, "heartbeats", || monitor.texts().len() > 2).unwrap();
    let leader = cluster.leader().unwrap();
    for other in (0..3).filter(|other| *other != leader) {
        cluster.control(other).kill9().unwrap();
    }
    // One call can be on its way.
    let calls = monitor.texts().len() + 1;
    wait::holds(QUIET, "no heartbeat", || monitor.texts().len() <= calls).unwrap();
}
