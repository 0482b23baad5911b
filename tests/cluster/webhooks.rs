//! Tests webhooks while leaders are killed between events.

use ring_testkit::cluster::Options;
use ring_testkit::work::{IN_TIME, Runtime, job};
use ring_testkit::{Cluster, wait};
use serde_json::Value;

use crate::cluster::webhook_receiver::WebhookReceiver;

/// Starts control nodes that may send webhooks to their own host.
pub(crate) fn cluster(dir: &tempfile::TempDir) -> Cluster {
    let config = dir.path().join("config.toml");
    std::fs::write(&config, "[server.webhooks]\nallow_local = true\n").unwrap();
    let options = Options::default().env("RING_CONFIG_FILE", config.display().to_string());
    Cluster::loopback_with(3, 1, &options).unwrap()
}

fn create_webhook(cluster: &Cluster, receiver: &WebhookReceiver, events: &str) -> String {
    let made = cluster.cli().ok(["webhook", "create", &receiver.url(), "-e", events]).unwrap();
    assert!(made.starts_with("ring_whs_") && made.trim().lines().count() == 1, "{made}");
    let all = cluster.get_any("/webhooks").unwrap();
    let found = all.as_array().unwrap().iter().find(|webhook| webhook["url"] == receiver.url()).unwrap();
    found["id"].as_str().unwrap().to_owned()
}

#[test]
fn every_change_of_a_status_arrives_though_leaders_are_killed_and_one_receiver_hangs() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = cluster(&dir);
    let (taking, hanging) = (WebhookReceiver::accepting(), WebhookReceiver::hanging());
    let (hook, hung) = (create_webhook(&cluster, &taking, "*"), create_webhook(&cluster, &hanging, "deployment.*"));
    let mut jobs = Vec::new();
    for round in 0..3 {
        for n in 0..4 {
            let name = format!("job-{round}-{n}");
            jobs.push(cluster.apply_one(job(&name, Runtime::Process, "sleep 0.3")).unwrap());
        }
        // The leader can be killed before it has recorded the results of all deliveries.
        let leader = cluster.leader().unwrap();
        cluster.control(leader).kill9().unwrap();
        jobs.push(cluster.apply_one(job(&format!("job-{round}-last"), Runtime::Process, "exit 3")).unwrap());
        cluster.control(leader).start().unwrap();
        cluster.control(leader).wait_ready().unwrap();
    }
    for id in &jobs {
        let done = cluster.wait_deployment(id, "the end", |d| d["status"] == "completed" || d["status"] == "failed").unwrap();
        let end = done["status"].as_str().unwrap();
        let told = wait::eventually(IN_TIME, "the event for the end of the job", || {
            let told = taking.statuses(id);
            Ok((told.last().map(String::as_str) == Some(end)).then_some(told))
        });
        let told = told.unwrap();
        assert_eq!(told[0], "pending", "{told:?}");
    }
    let errors = taking.events().values().filter(|event| event["kind"] == "deployment.error").count();
    assert_eq!(errors, 3, "each failed job must cause one event");
    wait::eventually(IN_TIME, "the events for new leaders", || {
        let events = taking.events();
        let led: Vec<_> = events.values().filter(|event| event["kind"] == "cluster.leader_changed").collect();
        Ok((led.len() >= 3).then_some(()))
    })
    .unwrap();
    let webhook = |id: &str| cluster.get_any(&format!("/webhooks/{id}")).unwrap();
    wait::eventually(IN_TIME, "all deliveries", || Ok((webhook(&hook)["pending"] == 0).then_some(()))).unwrap();
    let (hook, hung) = (webhook(&hook), webhook(&hung));
    assert_eq!((&hook["dead"], &hook["dropped"]), (&Value::from(0), &Value::from(0)));
    assert!(hung["delivered"] == 0 && hung["pending"].as_u64() > Some(30), "{hung}");
    cluster.wait_same_state().unwrap();
}
