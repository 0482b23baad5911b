//! Tests leases of nodes.

use std::collections::BTreeMap;

use ring_planner::{Heartbeat, LeaseCheck, LeaseOptions, check_leases};
use ring_state::{Command, NodeUpdate};
use ring_types::{NodeId, NodeStatus, Span, Timestamp};

use crate::world::World;

const OPTIONS: LeaseOptions = LeaseOptions { unreachable_after: Span(5000), lost_after: Span(60_000), max_lost_percent: 50 };

fn heartbeats(world: &World, nodes: impl IntoIterator<Item = NodeId>, at: Timestamp) -> BTreeMap<NodeId, Heartbeat> {
    nodes.into_iter().map(|id| (id, Heartbeat { epoch: world.state.node(id).unwrap().epoch, received_at: at })).collect()
}

fn check(world: &mut World, contacts: &BTreeMap<NodeId, Heartbeat>, since: Timestamp) -> LeaseCheck {
    check_leases(&world.state, contacts, &mut world.suppression, since, world.now, &OPTIONS)
}

/// Lets time pass, and checks the leases with new heartbeats of these nodes.
fn update_after(world: &mut World, time: u64, alive: &[NodeId], since: Timestamp) -> Vec<NodeStatus> {
    world.advance(Span(time));
    let contacts = heartbeats(world, alive.iter().copied(), world.now);
    update_nodes(world, &contacts, since)
}

fn update_nodes(world: &mut World, contacts: &BTreeMap<NodeId, Heartbeat>, since: Timestamp) -> Vec<NodeStatus> {
    let judgement = check(world, contacts, since);
    world.apply(Command::SetNodeStatus { changes: judgement.changes });
    world.state.nodes().map(|n| n.status).collect()
}

#[test]
fn a_node_without_heartbeats_becomes_unreachable_then_lost() {
    use NodeStatus::{Lost, Ready, Unreachable};
    let mut world = World::with_nodes(3);
    let nodes: Vec<_> = world.state.nodes().map(|n| n.id).collect();
    let since = world.now;
    let silent_since = world.now;
    for (after, expected) in [(4999, Ready), (5000, Unreachable), (59_999, Unreachable), (60_000, Lost)] {
        world.now = silent_since + Span(after);
        let mut contacts = heartbeats(&world, nodes.iter().copied(), world.now);
        contacts.get_mut(&nodes[1]).unwrap().received_at = silent_since;
        assert_eq!(update_nodes(&mut world, &contacts, since), [Ready, expected, Ready], "{after}");
    }
}

#[test]
fn the_leases_of_a_large_cluster_include_the_pause_between_heartbeats() {
    for (count, lease) in [(500, 5000), (501, 6000)] {
        let mut world = World::with_nodes(count);
        let contacts = heartbeats(&world, world.state.nodes().map(|n| n.id), world.now);
        let mut has_changes = |after| {
            !check_leases(&world.state, &contacts, &mut world.suppression, world.now, world.now + Span(after), &OPTIONS)
                .changes
                .is_empty()
        };
        assert_eq!((has_changes(lease - 1), has_changes(lease)), (false, true), "{count} nodes");
    }
}

/// The node has registered again without a heartbeat. Its lease starts with this registration.
#[test]
fn a_newly_registered_node_gets_the_full_grace_period() {
    use NodeStatus::{Lost, Ready, Unreachable};
    let mut world = World::with_nodes(3);
    let nodes: Vec<_> = world.state.nodes().map(|n| n.id).collect();
    let since = world.now;
    world.advance(Span(300_000));
    let mut contacts = heartbeats(&world, nodes.iter().copied(), world.now);
    world.register(nodes[1], 4000, 8000);
    for (after, expected) in
        [(500, Ready), (4000, Ready), (1500, Unreachable), (500, Unreachable), (53_000, Unreachable), (2000, Lost)]
    {
        world.advance(Span(after));
        for node in world.state.nodes() {
            let contact = contacts.get_mut(&node.id).unwrap();
            *contact = contact.with_registration(node, world.now);
            if node.id != nodes[1] {
                contact.received_at = world.now;
            }
        }
        assert_eq!(update_nodes(&mut world, &contacts, since), [Ready, expected, Ready], "after {after} ms");
    }
}

#[test]
fn the_grace_period_after_a_restore_starts_with_the_admission() {
    use NodeStatus::{Lost, Unreachable};
    let mut world = World::with_nodes(1);
    let (node, since) = (world.state.nodes().next().unwrap().id, world.now);
    crate::backups::restore_cluster(&mut world, true);
    assert_eq!(update_after(&mut world, 600_000, &[], since), [Unreachable]);
    world.apply(Command::UpdateNode(NodeUpdate { admit: true, ..NodeUpdate::new(node) }));
    assert_eq!(update_after(&mut world, 59_000, &[], since), [Unreachable]);
    assert_eq!(update_after(&mut world, 2000, &[], since), [Lost]);
}

#[test]
fn a_heartbeat_makes_a_node_ready_again() {
    let mut world = World::with_nodes(1);
    let node = world.state.nodes().next().unwrap().id;
    let since = world.now;
    world.advance(Span(6000));
    assert_eq!(update_nodes(&mut world, &BTreeMap::new(), since), [NodeStatus::Unreachable]);
    let contacts = heartbeats(&world, [node], world.now);
    assert_eq!(update_nodes(&mut world, &contacts, since), [NodeStatus::Ready]);
}

#[test]
fn a_heartbeat_of_an_old_epoch_is_ignored() {
    let mut world = World::with_nodes(1);
    let node = world.state.nodes().next().unwrap().id;
    let since = world.now;
    let epoch = ring_types::Epoch(0);
    world.advance(Span(6000));
    let contacts = BTreeMap::from([(node, Heartbeat { epoch, received_at: world.now })]);
    assert_eq!(update_nodes(&mut world, &contacts, since), [NodeStatus::Unreachable]);
}

#[test]
fn a_new_leader_restarts_every_lease() {
    let mut world = World::with_nodes(3);
    world.advance(Span(500_000));
    let since = world.now;
    assert_eq!(update_nodes(&mut world, &BTreeMap::new(), since), [NodeStatus::Ready; 3]);
    world.advance(Span(4999));
    assert_eq!(update_nodes(&mut world, &BTreeMap::new(), since), [NodeStatus::Ready; 3]);
}

#[test]
fn loss_is_suppressed_when_many_nodes_are_unreachable() {
    let mut world = World::with_nodes(10);
    let nodes: Vec<_> = world.state.nodes().map(|n| n.id).collect();
    let since = world.now;
    world.advance(Span(100_000));
    let contacts = heartbeats(&world, nodes[..4].iter().copied(), world.now);
    let judgement = check(&mut world, &contacts, since);
    assert_eq!(judgement.suppressed_losses, 6);
    assert!(judgement.changes.iter().all(|c| c.status == NodeStatus::Unreachable));
    world.advance(OPTIONS.lost_after);
    let contacts = heartbeats(&world, nodes[..5].iter().copied(), world.now);
    let judgement = check(&mut world, &contacts, since);
    assert_eq!(judgement.changes.iter().filter(|c| c.status == NodeStatus::Lost).count(), 5);
}

/// The mark is part of the state, so users see it on every control node.
#[test]
fn nodes_are_marked_while_loss_is_suppressed() {
    let mut world = World::with_nodes(3);
    let nodes: Vec<_> = world.state.nodes().map(|n| n.id).collect();
    let since = world.now;
    world.advance(Span(100_000));
    let held = |world: &World| world.state.nodes().map(|n| n.held).collect::<Vec<_>>();
    let contacts = heartbeats(&world, nodes[..1].iter().copied(), world.now);
    update_nodes(&mut world, &contacts, since);
    assert_eq!(held(&world), [false, true, true]);
    let again = check(&mut world, &contacts, since);
    assert_eq!((again.changes, again.suppressed_losses), (vec![], 2), "the mark is recorded once");
    update_after(&mut world, 0, &nodes[..2], since);
    assert_eq!(held(&world), [false, false, true]);
    assert_eq!(update_after(&mut world, 60_000, &nodes[..2], since), [NodeStatus::Ready, NodeStatus::Ready, NodeStatus::Lost]);
    assert_eq!(held(&world), [false; 3]);
}

#[test]
fn nodes_with_slightly_later_heartbeats_count_towards_suppression() {
    use NodeStatus::{Lost, Ready, Unreachable};
    let mut world = World::with_nodes(3);
    let nodes: Vec<_> = world.state.nodes().map(|n| n.id).collect();
    let begun = world.now;
    world.now = begun + Span(60_000);
    let mut contacts = heartbeats(&world, nodes.iter().copied(), world.now);
    contacts.get_mut(&nodes[0]).unwrap().received_at = begun;
    contacts.get_mut(&nodes[1]).unwrap().received_at = begun + Span(600);
    assert_eq!(update_nodes(&mut world, &contacts, begun), [Unreachable, Unreachable, Ready]);
    assert!(world.state.node(nodes[0]).unwrap().held, "its grace period is over");
    // The second node was only slow, so one silent node is left.
    assert_eq!(update_after(&mut world, 60_000, &nodes[1..], begun), [Lost, Ready, Ready]);
}

#[test]
fn the_first_nodes_that_return_do_not_make_the_others_lost() {
    use NodeStatus::{Lost, Ready, Unreachable};
    // The shorter partition ends just before the grace period.
    for partition in [59_000, 600_000] {
        let mut world = World::with_nodes(4);
        let nodes: Vec<_> = world.state.nodes().map(|n| n.id).collect();
        let since = world.now;
        assert_eq!(update_after(&mut world, partition, &[], since), [Unreachable; 4]);
        assert_eq!(update_after(&mut world, 2000, &nodes[..2], since), [Ready, Ready, Unreachable, Unreachable]);
        assert_eq!(update_after(&mut world, 57_000, &nodes[..3], since), [Ready, Ready, Ready, Unreachable]);
        assert_eq!(update_after(&mut world, 1000, &nodes[..3], since), [Ready, Ready, Ready, Lost]);
    }
}

#[test]
fn nodes_lost_one_after_another_count_together() {
    let mut world = World::with_nodes(4);
    let nodes: Vec<_> = world.state.nodes().map(|n| n.id).collect();
    let since = world.now;
    for alive in [3, 2, 1] {
        world.advance(Span(60_000));
        let contacts = heartbeats(&world, nodes[..alive].iter().copied(), world.now);
        update_nodes(&mut world, &contacts, since);
    }
    let lost = world.state.nodes().filter(|n| n.status == NodeStatus::Lost).count();
    assert_eq!(lost, 2, "at most half of the nodes become lost");
}

#[test]
fn in_the_smallest_clusters_one_node_may_be_lost() {
    for count in [1, 2] {
        let mut world = World::with_nodes(count);
        let nodes: Vec<_> = world.state.nodes().map(|n| n.id).collect();
        let since = world.now;
        world.advance(Span(60_000));
        let contacts = heartbeats(&world, nodes[1..].iter().copied(), world.now);
        assert_eq!(update_nodes(&mut world, &contacts, since)[0], NodeStatus::Lost);
    }
}

#[test]
fn the_next_check_is_at_lease_expiry() {
    let mut world = World::with_nodes(2);
    let since = world.now;
    let judgement = check(&mut world, &BTreeMap::new(), since);
    assert_eq!(judgement.wake_at, Some(since + OPTIONS.unreachable_after));
}
