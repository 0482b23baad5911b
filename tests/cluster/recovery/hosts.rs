//! The recovery after the loss of all hosts, and its drill.

use std::fs;

use ring_testkit::work::{IN_TIME, Runtime, job};
use ring_testkit::{Outcome, wait};
use serde_json::json;

use super::shop::{Shop, wipe};
use crate::cluster::schedules::EACH_SECOND;
use crate::cluster::secret_leaks::files;
use crate::cluster::webhook_receiver::WebhookReceiver;

/// The database runs only on its node, which has a label. Its cache has a backup too.
fn backed_up_shop() -> Option<Shop> {
    let shop = Shop::start(2, json!({ "mode": "live" }))?;
    shop.write("1");
    let (mut database, node) = (shop.database(json!({ "mode": "live" })), shop.holder().name());
    shop.ok(&format!("node label {node} disk=fast"));
    database["placement"] = json!({ "nodes": [node], "constraints": ["disk==fast"] });
    shop.ok(&shop.apply_line(database).replace("--detach", "--wait"));
    shop.wait_rows("1");
    shop.back_up("");
    shop.ok("backup create test/cache --mode live");
    Some(shop)
}

/// Destroys all hosts, and builds new ones with the commands that the restore prints.
fn replace_all_hosts(shop: &Shop, option: &str) -> Outcome {
    shop.ok("backup cluster --target disk --schedule @yearly");
    shop.cluster.agents().iter().for_each(|agent| agent.kill9().unwrap());
    shop.crash_database();
    shop.cluster.agents().iter().for_each(|agent| wipe(agent.data_dir()));
    let restored = shop.restore_control(&format!("--path {} {option}", shop.path("target").display()));
    assert_eq!(restored.stdout.lines().count(), 2, "{restored:?}");
    for (agent, line) in shop.cluster.agents().iter().zip(restored.stdout.lines()) {
        assert!(line.ends_with(&format!("--replace {}", agent.name())), "{line}");
        let token = line.split(' ').find(|word| word.starts_with("ring_join_")).unwrap();
        agent.join_as_former_node(&[shop.cluster.control(0).cluster_address()], token).unwrap();
    }
    shop.cluster.wait_agents().unwrap();
    restored
}

#[test]
fn new_hosts_take_the_places_of_the_lost_ones() {
    let Some(shop) = backed_up_shop() else { return };
    // The role needs no port until a route exists.
    let entrance = shop.other_node().name();
    shop.ok(&format!("ingress enable {entrance}"));
    replace_all_hosts(&shop, "--hosts-lost");
    let ingress = shop.cluster.get_any("/ingress").unwrap();
    assert_eq!(ingress["nodes"].as_array().unwrap().iter().map(|node| &node["name"]).collect::<Vec<_>>(), [entrance]);
    shop.ok("volume restore --lost --yes");
    assert_eq!(shop.wait_rows("1"), "c1");
    assert_eq!(shop.starts(), ["", "1", "1"]);
    assert_eq!(shop.cluster.get_any("/nodes").unwrap().as_array().unwrap().len(), 2);
    shop.back_up("");

    // Each restore requests a snapshot.
    let (target, key) = (shop.path("target"), shop.path("key"));
    let list = format!("cluster snapshot list --path {} --secret-key-file {} -o json", target.display(), key.display());
    wait::until(IN_TIME, "a later snapshot", || shop.run(&list).json().unwrap().as_array().unwrap().len() > 1).unwrap();
}

#[test]
fn a_drill_runs_and_sends_only_what_a_user_starts() {
    let Some(shop) = backed_up_shop() else { return };
    let (receiver, runs) = (WebhookReceiver::accepting(), shop.path("runs"));
    shop.ok(&format!("webhook create {}", receiver.url()));
    let mut mailer = job("mailer", Runtime::Process, &format!("echo run >>{}", runs.display()));
    mailer["schedule"] = json!(EACH_SECOND);
    shop.apply(mailer).ok().unwrap();
    wait::until(IN_TIME, "a run and its events", || runs.exists() && !receiver.events().is_empty()).unwrap();

    replace_all_hosts(&shop, "--drill");
    let backups = || files(&shop.path("target")).into_iter().filter(|path| !path.parent().unwrap().ends_with("locks")).count();
    let effects = || (fs::read_to_string(&runs).unwrap(), receiver.events().len(), backups());
    let before = effects();
    assert!(shop.ok("status").contains("this cluster is a drill"));
    shop.ok("volume restore --lost --yes");
    shop.wait_output("deployment inspect test/db", "on hold");
    shop.ok(&format!("backup target create same --path {}", shop.path("target").display()));
    for line in [
        "backup target resume disk",
        "backup create test/db",
        "backup create test/db --target same",
        "backup cluster --target same",
    ] {
        assert!(shop.run(line).error().unwrap().contains("drill"), "{line}");
    }
    assert_eq!(shop.starts().len(), 2);
    shop.ok("start test/db --wait");
    shop.wait_rows("1");
    assert_eq!(effects(), before);
    shop.ok("start test/mailer --detach");
    wait::until(IN_TIME, "a run in the drill", || effects().0 != before.0).unwrap();
}

#[test]
fn an_agent_of_the_real_cluster_does_not_follow_a_drill() {
    let Some(shop) = Shop::start(1, json!({ "mode": "live" })) else { return };
    shop.write("1");
    shop.save_snapshot();
    shop.restore_control(&format!("{} --drill", shop.path("snapshot").display()));
    shop.cluster.agent(0).wait_log("belongs to a drill", IN_TIME).unwrap();
    assert!(shop.cluster.agent(0).exited().unwrap().is_none());
    assert_eq!(shop.ask("?").unwrap().0, "1");
}

#[test]
fn a_removed_host_does_not_return_with_a_snapshot() {
    for has_witness in [true, false] {
        let Some(shop) = Shop::start(2, json!({ "mode": "live" })) else { return };
        let (witness, removed) = (shop.holder(), shop.other_node());
        shop.save_snapshot();
        let roster = || fs::read(witness.data_dir().join("agent/roster")).unwrap();
        let before = roster();
        removed.kill9().unwrap();
        shop.ok(&format!("node remove {}", removed.name()));
        wait::until(IN_TIME, "the new roster", || roster() != before).unwrap();
        if !has_witness {
            witness.kill9().unwrap();
        }
        shop.restore_control_with(&shop.path("snapshot").display().to_string());
        if has_witness {
            witness.wait_log("ring node admit", IN_TIME).unwrap();
            removed.start().unwrap();
            assert_eq!(removed.wait_exit(IN_TIME).unwrap().code(), Some(6));
        } else {
            removed.start().unwrap();
            removed.wait_log("ring node admit", IN_TIME).unwrap();
        }
    }
}

#[test]
fn the_alert_for_a_dead_host_begins_with_its_database_and_names_the_remedy() {
    let Some(shop) = Shop::start(2, json!({ "mode": "live" })) else { return };
    let mut database = shop.database(json!({ "mode": "live" }));
    database["volumes"][1]["backup"] = json!("none");
    shop.ok(&shop.apply_line(database).replace("--detach", "--wait"));
    shop.wait_rows("");
    shop.write("1");
    shop.back_up("");
    let (chat, holder) = (WebhookReceiver::chat("text", &Default::default()), shop.holder());
    shop.ok(&format!("webhook create {} --format slack", chat.url()));
    holder.kill9().unwrap();
    shop.crash_database();

    let find = || Ok(chat.texts().into_iter().find(|text| text.contains("DOWN ")));
    let alert = wait::eventually(2 * IN_TIME, "the alert", find).unwrap();
    let first_line = alert.lines().next().unwrap();
    assert!(first_line.contains(holder.name()) && first_line.contains("test/db is down"), "{alert}");
    assert_eq!(alert.matches("DOWN ").count(), 1, "{alert}");
    let commands: Vec<_> = alert.split('`').filter_map(|part| part.strip_prefix("ring ")).collect();
    let [.., restore, start] = commands[..] else { panic!("{alert}") };
    shop.ok(&format!("node lost {} --yes", holder.name()));
    assert!(shop.run(&format!("{restore} --yes")).error().unwrap().contains("test/cache: no backup"));
    shop.ok(&format!("{start} --accept starts-empty"));
    assert_eq!(shop.wait_rows("1"), "", "the cache has no backup");
    assert!(!shop.ok("status").contains("restore --lost"));
}
