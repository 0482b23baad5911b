//! Tests the rotation of the certificate authority with a running job, a missing host and a killed leader.

use std::fs;
use std::path::{Path, PathBuf};

use ring_testkit::flags::Role;
use ring_testkit::work::{Gate, IN_TIME, Runtime};
use ring_testkit::{Cluster, RingNode, wait};

fn status(cluster: &Cluster) -> anyhow::Result<serde_json::Value> {
    cluster.get_any("/cluster")
}

fn identity_dir(node: &RingNode) -> PathBuf {
    node.data_dir().join("identity")
}

fn count_authorities(node: &RingNode) -> usize {
    fs::read_to_string(identity_dir(node).join("ca.crt")).map_or(0, |text| text.matches("BEGIN CERTIFICATE").count())
}

/// Copies the certificates and the key of a host, to restore them later.
fn save_identity(node: &RingNode, to: &Path) {
    for file in ["ca.crt", "host.crt", "host.key"] {
        fs::copy(identity_dir(node).join(file), to.join(file)).unwrap();
    }
}

fn restore_identity(node: &RingNode, from: &Path) {
    for file in ["ca.crt", "host.crt"] {
        fs::copy(from.join(file), identity_dir(node).join(file)).unwrap();
    }
}

fn wait_rotated(cluster: &Cluster, before: &serde_json::Value) {
    wait::eventually(IN_TIME, "the removal of the old authority", || {
        let now = status(cluster)?;
        anyhow::ensure!(now.get("authority_rotation").is_none(), "the rotation continues: {}", now["authority_rotation"]);
        Ok((now["authority"] != *before).then_some(()))
    })
    .unwrap();
}

#[test]
fn the_authority_is_rotated_over_a_running_job_while_the_leader_dies() {
    let cluster = Cluster::loopback(3, 2).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let gate = Gate::new(&dir.path().join("gate")).unwrap();
    let id = cluster.apply_one(gate.job("j", Runtime::Process, 3)).unwrap();
    gate.wait_started("j").unwrap();
    let old = dir.path().join("old");
    fs::create_dir(&old).unwrap();
    save_identity(cluster.agent(1), &old);
    let before = status(&cluster).unwrap()["authority"].clone();
    let token = cluster.join_token(Role::Agent).unwrap();

    // A stopped host delays the rotation. The other hosts receive the new authority, and the old one still signs.
    cluster.agent(1).stop().unwrap();
    let begun = cluster.cli().ok(["cluster", "ca", "rotate", "--detach"]).unwrap();
    assert!(begun.starts_with("hosts receive the new authority"), "{begun}");
    wait::eventually(IN_TIME, "the other hosts to trust both authorities", || {
        let now = status(&cluster)?;
        Ok((now["authority_rotation"]["missing"] == serde_json::json!(["a2"])).then_some(()))
    })
    .unwrap();
    let shown = cluster.cli().ok(["cluster", "status"]).unwrap();
    assert!(shown.contains("rotation      hosts receive the new authority; waiting for a2"), "{shown}");
    assert_eq!(status(&cluster).unwrap()["authority"], before);
    for node in cluster.controls().iter().chain([cluster.agent(0)]) {
        assert_eq!(count_authorities(node), 2, "{}", node.name());
    }
    let again = cluster.cli().run(["cluster", "ca", "rotate"]).unwrap();
    assert!(again.code == Some(5) && again.stderr.contains("is in progress"), "{}", again.stderr);

    // The leader is killed during the rotation. The stopped host returns, and the next leader continues.
    let leader = cluster.leader().unwrap();
    cluster.control(leader).kill9().unwrap();
    cluster.leader_after(leader).unwrap();
    cluster.agent(1).start().unwrap();
    cluster.control(leader).start().unwrap();
    wait_rotated(&cluster, &before);
    for node in cluster.controls().iter().chain(cluster.agents()) {
        wait::until(IN_TIME, "every host to trust only the new authority", || count_authorities(node) == 1).unwrap();
    }
    cluster.wait_status(&id, "running").unwrap();
    assert_eq!(gate.starts("j"), 1);

    // All hosts must start again with their stored certificates.
    for node in cluster.controls().iter().chain(cluster.agents()) {
        node.restart().unwrap();
    }
    cluster.control(0).wait_ready().unwrap();
    cluster.wait_voters().unwrap();
    gate.open().unwrap();
    let ended = cluster.wait_final(&id).unwrap();
    assert_eq!((&ended["exit_status"]["code"], gate.starts("j")), (&serde_json::json!(3), 1), "{ended}");
    cluster.wait_agents().unwrap();

    // Certificates of the old authority, and join tokens with its fingerprint, must be rejected.
    cluster.agent(1).stop().unwrap();
    restore_identity(cluster.agent(1), &old);
    cluster.agent(1).start().unwrap();
    cluster.agent(1).wait_log("not connected to a control node", IN_TIME).unwrap();
    cluster.control(0).wait_log("refused a connection from", IN_TIME).unwrap_or_else(|_| panic!("{}", cluster.log_tails()));
    let addresses = cluster.control(0).cluster_address().to_string();
    let late = cluster.cli().clone().env("RING_DATA_DIR", dir.path().join("late").display().to_string());
    let refused = late.run(["cluster", "join", &addresses, "--token", token.as_str(), "--role", "agent"]).unwrap();
    assert!(refused.code != Some(0) && refused.stderr.contains("the authority in the join token"), "{}", refused.stderr);
}

#[test]
fn a_forced_rotation_excludes_unreachable_hosts() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let before = status(&cluster).unwrap()["authority"].clone();
    cluster.agent(0).stop().unwrap();
    let waited = cluster.cli().run(["cluster", "ca", "rotate", "--timeout", "2s"]).unwrap();
    assert!(waited.code == Some(124) && waited.stderr.contains("waiting for a1"), "{}", waited.stderr);
    for phase in ["renew", ""] {
        let forced = cluster.cli().run(["cluster", "ca", "rotate", "--force", "--detach"]).unwrap();
        assert_eq!(forced.code, Some(0), "{}", forced.stderr);
        if !phase.is_empty() {
            assert_eq!(status(&cluster).unwrap()["authority_rotation"]["phase"], phase);
        }
    }
    wait_rotated(&cluster, &before);
    cluster.agent(0).start().unwrap();
    cluster.agent(0).wait_log("not connected to a control node", IN_TIME).unwrap();
    let refused = cluster.cli().run(["cluster", "ca", "rotate", "--force"]).unwrap();
    assert!(
        refused.code == Some(5) && refused.stderr.contains("no rotation of the certificate authority is running"),
        "{}",
        refused.stderr
    );
}
