//! Tests that a removed host stops with a reason, and that systemd does not start it again.

use ring_testkit::cluster::Options;
use ring_testkit::wait;
use ring_testkit::work::{IN_TIME, new_key};
use ring_testkit::{Cluster, RingNode};
use serde_json::json;

/// The exit code of a node that was removed from its cluster.
const REMOVED: i32 = 6;

/// Checks that the node stops with this exit code, and that its log has the reason and the next step.
fn ends_removed(node: &RingNode, says: &str) {
    let status = node.wait_exit(IN_TIME).unwrap_or_else(|error| panic!("{error:#}\n{}", node.tail()));
    assert_eq!(status.code(), Some(REMOVED), "{}", node.tail());
    for text in [says, "workloads keep running", "hint: to use this host again, join it with a new token"] {
        node.wait_log(text, IN_TIME).unwrap();
    }
}

fn wait_write(cluster: &Cluster, control: usize, name: &str) {
    wait::eventually(IN_TIME, "an acknowledged write", || {
        let answer = cluster.post(control, "/namespaces", &json!({ "name": name }), &new_key())?;
        Ok((answer.status < 300).then_some(()))
    })
    .unwrap();
}

#[test]
fn a_removed_control_node_exits_and_cannot_restart() {
    let cluster = Cluster::loopback(3, 0).unwrap();
    let leader = cluster.leader().unwrap();
    let gone = cluster.control((leader + 1) % 3);
    cluster.cli_to(leader).ok(["cluster", "remove", gone.name()]).unwrap();
    ends_removed(gone, &format!("('{}') was removed from its cluster", gone.name()));
    wait_write(&cluster, leader, "after");
    gone.start().unwrap();
    ends_removed(gone, "was removed from its cluster");
}

#[test]
fn a_node_removed_while_down_detects_its_removal_from_peers() {
    let cluster = Cluster::loopback(3, 0).unwrap();
    let leader = cluster.leader().unwrap();
    let gone = cluster.control((leader + 1) % 3);
    gone.kill9().unwrap();
    cluster.cli_to(leader).ok(["cluster", "remove", gone.name()]).unwrap();
    gone.start().unwrap();
    ends_removed(gone, ") and is shutting down");
    gone.wait_log("was removed from its cluster (according to the control node at 127.0.0.1:", IN_TIME).unwrap();
}

#[test]
fn a_leader_can_leave() {
    let cluster = Cluster::loopback(3, 0).unwrap();
    let leader = cluster.leader().unwrap();
    cluster.cli_to(leader).ok(["cluster", "leave"]).unwrap();
    ends_removed(cluster.control(leader), "was removed from its cluster");
    wait_write(&cluster, (leader + 1) % 3, "after");
}

#[test]
fn unreachable_peers_do_not_imply_removal() {
    let options = Options::default().env("RUST_LOG", "info,openraft=error,ring_server=debug");
    let cluster = Cluster::loopback_with(3, 0, &options).unwrap();
    let [dead, frozen, left] = [0, 1, 2].map(|index| cluster.control(index));
    let pid = left.pid();
    dead.kill9().unwrap();
    frozen.pause().unwrap();
    for other in [dead, frozen] {
        let asked = format!("{} did not answer the membership check", other.cluster_address());
        left.wait_log(&asked, IN_TIME).unwrap();
    }
    dead.start().unwrap();
    frozen.resume().unwrap();
    left.wait_ready().unwrap();
    wait_write(&cluster, 2, "after");
    assert_eq!((left.exited().unwrap(), left.pid()), (None, pid), "{}", left.tail());
}

#[test]
fn a_follower_reports_a_failed_control_node() {
    let cluster = Cluster::loopback_with(3, 0, &Options::default()).unwrap();
    let leader = cluster.leader().unwrap();
    let [dead, follower] = [1, 2].map(|n| (leader + n) % 3);
    cluster.control(dead).kill9().unwrap();
    wait::eventually(IN_TIME, "exactly one unreachable member", || {
        let members = cluster.get_from(follower, "/cluster/members")?.json()?;
        let is_correct = |n: usize| members[n]["reachable"] == (members[n]["name"] != cluster.control(dead).name());
        Ok((0..3).all(is_correct).then_some(()))
    })
    .unwrap();
}

#[test]
fn dead_members_are_removed_when_configured() {
    let options = Options::default().config("[server.members]\nremove_dead_after = \"10s\"\n");
    let cluster = Cluster::loopback_with(3, 0, &options).unwrap();
    let leader = cluster.leader().unwrap();
    let [dead, other] = [1, 2].map(|n| (leader + n) % 3);
    cluster.control(dead).kill9().unwrap();
    let name = cluster.control(dead).name().to_owned();
    wait::eventually(IN_TIME, "two members", || {
        let members = cluster.cli_to(leader).json(["cluster", "members", "-o", "json"])?;
        Ok((members.as_array().map(Vec::len) == Some(2)).then_some(()))
    })
    .unwrap();
    let audit = cluster.cli_to(other).json(["cluster", "audit", "-o", "json"]).unwrap();
    let line = audit.as_array().unwrap().iter().find(|line| line["action"] == "member.delete").unwrap();
    assert!(line.to_string().contains("server.members.remove_dead_after") && line.to_string().contains(&name), "{line}");
    // Two control nodes remain. If one of them fails, there is no quorum, and it must not be removed.
    wait_write(&cluster, leader, "after");
    cluster.control(other).kill9().unwrap();
    cluster.control(leader).wait_log("cannot be removed without a quorum", IN_TIME).unwrap();
    cluster.control(other).start().unwrap();
    wait_write(&cluster, other, "again");
    assert_eq!(cluster.get_any("/cluster/members").unwrap().as_array().unwrap().len(), 2);
    cluster.control(dead).start().unwrap();
    ends_removed(cluster.control(dead), ") and is shutting down");
}

#[test]
fn a_removal_that_would_lose_the_quorum_is_rejected() {
    let cluster = Cluster::loopback(3, 0).unwrap();
    let leader = cluster.leader().unwrap();
    let [dead, alive] = [1, 2].map(|n| cluster.control((leader + n) % 3));
    dead.kill9().unwrap();
    let says = cluster.cli_to(leader).run(["cluster", "remove", alive.name()]).unwrap();
    assert_ne!(says.code, Some(0), "{says:?}");
    assert!(says.stderr.contains("no responding majority") && says.stderr.contains(dead.name()), "{says:?}");
    let removed = cluster.cli_to(leader).run(["cluster", "remove", dead.name()]).unwrap();
    assert!(removed.stderr.contains("warning: the cluster has 2 voters"), "{removed:?}");
    wait_write(&cluster, leader, "after");
}

#[test]
fn a_removed_agent_exits_and_cannot_restart() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let agent = cluster.agent(0);
    let id = cluster.get_any("/nodes").unwrap()[0]["id"].as_str().unwrap().to_owned();
    let answer = cluster.control(0).http("DELETE", &format!("/nodes/{id}")).bearer(cluster.token()).send().unwrap();
    assert_eq!(answer.status, 200, "{}", answer.body);
    ends_removed(agent, "this node was removed from the cluster");
    agent.start().unwrap();
    ends_removed(agent, "this node was removed from the cluster");
    assert_eq!(cluster.get_any("/nodes").unwrap(), json!([]));
}

#[test]
fn an_agent_without_a_control_node_keeps_retrying() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let agent = cluster.agent(0);
    cluster.control(0).kill9().unwrap();
    agent.wait_log("not connected to a control node", IN_TIME).unwrap();
    cluster.control(0).start().unwrap();
    cluster.wait_agents().unwrap();
    assert_eq!(agent.exited().unwrap(), None);
}

#[test]
fn units_start_no_removed_node_again() {
    for unit in
        [include_str!("../../cluster/systemd/ring-server.service"), include_str!("../../cluster/systemd/ring-agent.service")]
    {
        let codes = unit.lines().find_map(|line| line.strip_prefix("RestartPreventExitStatus=")).unwrap();
        assert!(codes.split(' ').any(|code| code == REMOVED.to_string()), "{unit}");
    }
}
