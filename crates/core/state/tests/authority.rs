//! Tests of the phases of a certificate authority rotation.

use crate::common::{World, join_token, name, node_id};
use ring_state::{CaConfirm, CaPhase, CaStep, Command, EnrolMember, EnrolNode, NewCa, RefusalCode, Reply, State};
use ring_types::{MemberId, NodeId, Revision};

fn code(reply: &Reply) -> Option<RefusalCode> {
    if let Reply::Refused(refusal) = reply { Some(refusal.code) } else { None }
}

fn rotate(world: &mut World) -> Reply {
    world.run(Command::RotateCa(NewCa { certificate: "new".into(), key_sealed: vec![2] }))
}

fn confirm(world: &mut World, phase: CaPhase, members: &[u64], nodes: &[NodeId]) -> Reply {
    let rotation = world.state.ca_rotation().map_or(Revision(0), |rotation| rotation.id);
    let members = members.iter().map(|id| MemberId(*id)).collect();
    world.run(Command::ConfirmCa(CaConfirm { rotation, phase, members, nodes: nodes.to_vec() }))
}

fn step(world: &mut World, phase: CaPhase, force: bool) -> Reply {
    let rotation = world.state.ca_rotation().map_or(Revision(0), |rotation| rotation.id);
    world.run(Command::StepCa(CaStep { rotation, phase, force }))
}

/// Two control nodes, a separate node, and a node in the process of the second control node.
fn world() -> (World, NodeId) {
    let mut world = World::new();
    let token = join_token();
    let enrol = EnrolMember { token: token.id, name: name("c2"), address: String::new(), api_address: String::new() };
    world.run(Command::CreateJoinToken(token));
    assert_eq!(world.run(Command::EnrolMember(enrol)), Reply::Member(MemberId(2), name("c2")));
    let node = world.node(1);
    let beside = EnrolNode {
        token: None,
        node: node_id(2),
        name: name("c2"),
        member: Some(MemberId(2)),
        labels: std::collections::BTreeMap::new(),
    };
    world.run(Command::EnrolNode(beside));
    (world, node)
}

#[test]
fn both_authorities_are_trusted_until_every_host_confirms() {
    let (mut world, node) = world();
    assert_eq!(world.state.authorities(), ["ca"]);
    assert_eq!(rotate(&mut world), Reply::Done);
    assert_eq!((world.state.authorities(), world.state.signing_authority().unwrap().0), (vec!["ca", "new"], "ca"));
    assert_eq!(world.state.unconfirmed_hosts(), (vec![MemberId(1), MemberId(2)], vec![node]));
    assert_eq!(code(&rotate(&mut world)), Some(RefusalCode::Conflict), "a rotation is already running");
    confirm(&mut world, CaPhase::Trust, &[1, 2, 9], &[]);
    assert_eq!(world.state.unconfirmed_hosts(), (vec![], vec![node]));
    assert_eq!(code(&step(&mut world, CaPhase::Trust, false)), Some(RefusalCode::Invalid));
    assert_eq!(confirm(&mut world, CaPhase::Renew, &[], &[node]), Reply::Planned { skipped: 1 }, "the phase has not started");
    confirm(&mut world, CaPhase::Trust, &[], &[node]);
    assert_eq!(step(&mut world, CaPhase::Trust, false), Reply::Done);
    assert_eq!((world.state.authorities(), world.state.signing_authority().unwrap()), (vec!["new", "ca"], ("new", &[2_u8][..])));
    assert_eq!(world.state.unconfirmed_hosts(), (vec![MemberId(1), MemberId(2)], vec![node]), "the next phase starts from zero");
    assert_eq!(code(&step(&mut world, CaPhase::Trust, true)), Some(RefusalCode::Conflict), "the phase has ended");
    confirm(&mut world, CaPhase::Renew, &[1, 2], &[node]);
    assert_eq!(step(&mut world, CaPhase::Renew, false), Reply::Done);
    assert_eq!((world.state.ca_rotation(), world.state.authorities()), (None, vec!["new"]));
    assert_eq!(world.state.meta().unwrap().ca_key_sealed, [2]);
    assert_eq!(rotate(&mut world), Reply::Done, "another rotation can start");
}

#[test]
fn a_rotation_waits_for_new_hosts_and_not_for_removed_ones() {
    let (mut world, node) = world();
    rotate(&mut world);
    confirm(&mut world, CaPhase::Trust, &[1], &[]);
    world.run(Command::RemoveMember { id: MemberId(2) });
    world.run(Command::RemoveNode { node });
    // The node of the removed control node now has to confirm separately.
    assert_eq!(world.state.unconfirmed_hosts(), (vec![], vec![node_id(2)]));
    world.run(Command::RemoveNode { node: node_id(2) });
    assert_eq!(world.state.unconfirmed_hosts(), (vec![], vec![]));
    let late = world.node(7);
    assert_eq!(world.state.unconfirmed_hosts(), (vec![], vec![late]));
}

#[test]
fn force_ends_only_the_specified_phase() {
    let (mut world, _) = world();
    rotate(&mut world);
    assert_eq!(step(&mut world, CaPhase::Trust, true), Reply::Done);
    assert_eq!(world.state.ca_rotation().unwrap().phase, CaPhase::Renew);
    assert_eq!(step(&mut world, CaPhase::Renew, true), Reply::Done);
    assert_eq!(world.state.authorities(), ["new"]);
    assert_eq!(code(&step(&mut world, CaPhase::Renew, true)), Some(RefusalCode::Conflict));
}

#[test]
fn a_rotation_is_restored_from_its_rows() {
    let (mut world, node) = world();
    rotate(&mut world);
    confirm(&mut world, CaPhase::Trust, &[2], &[node]);
    let loaded = State::from_rows(world.state.revision(), world.state.rows()).unwrap();
    assert_eq!((loaded.ca_rotation(), loaded.unconfirmed_hosts()), (world.state.ca_rotation(), world.state.unconfirmed_hosts()));
}
