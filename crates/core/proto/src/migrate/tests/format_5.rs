//! Tests the step from format 5 to 6.

use ring_state::{Command, NodeChange, Phase, TransferCommand, TransferWork};
use ring_types::{
    DeploymentId, DeploymentStatus, Epoch, NodeId, NodeInfo, NodeStatus, RequestId, Span, Specification, TransferId, VolumeKind,
};
use uuid::Uuid;

use super::old_cluster::{DEPLOYMENT, INSTANCE, NODE, OldCluster, VOLUME, job, mounting, name, worker};

#[test]
fn a_worker_is_done_if_all_its_replicas_serve() {
    for (replicas, phase, proven) in [(1, Phase::Done, 1), (2, Phase::Progressing, 0)] {
        let mut old = OldCluster::new(5);
        old.start(worker(replicas));
        old.set_status(DeploymentStatus::Running);
        let migrated = old.migrated_deployment();
        assert_eq!((migrated.verdict.phase, migrated.verdict.proven, migrated.untested), (phase, proven, false));
    }
}

#[test]
fn an_instance_of_the_tail_keeps_its_own_host_name() {
    for (format, has_name_of_slot) in [(5, false), (6, true)] {
        let mut old = OldCluster::new(format);
        old.start(Specification { stable_name: true, ..worker(1) });
        assert_eq!(old.migrate().state.instance(INSTANCE).unwrap().host_suffix.is_some(), has_name_of_slot);
    }
}

#[test]
fn a_job_that_the_tail_replaces_does_not_run_to_its_end() {
    for (format, runs_to_end) in [(5, false), (6, true)] {
        let mut old = OldCluster::new(format);
        old.start(job());
        old.apply(DeploymentId(Uuid::from_u128(2)), Specification { image: "app:2".to_owned(), ..job() });
        assert_eq!(old.migrated_deployment().membership.runs_to_end, runs_to_end);
    }
}

#[test]
fn an_empty_start_of_the_tail_keeps_the_id_of_its_volume() {
    let mut old = OldCluster::new(5);
    old.start(mounting(VolumeKind::Volume, "data"));
    let lost = NodeChange { node: NODE, epoch: Epoch(1), status: NodeStatus::Lost, held: false, silent_since: None };
    old.run(Command::SetNodeStatus { changes: vec![lost] });
    old.run(Command::StartDeployment { id: DEPLOYMENT, empty: true, slot: None, missing: Vec::new(), intact: Vec::new() });
    assert_eq!(old.state.volumes().count(), 2, "the current rules keep the lost copy");
    let state = old.migrate().state;
    assert_eq!(state.volumes().map(|one| (one.id, one.node, one.used)).collect::<Vec<_>>(), [(VOLUME, None, false)]);
    assert_eq!(state.volume_named(&name("ns"), &name("data")).unwrap().id, VOLUME);
}

#[test]
fn the_message_of_a_failed_transfer_shows_damage() {
    let damaged = "node 'n': the repository is damaged: pack 1";
    for (format, message, is_damage) in [(5, damaged, true), (5, "the disk is full", false), (6, damaged, false)] {
        let mut old = OldCluster::new(format);
        old.start(mounting(VolumeKind::Volume, "data"));
        old.enrol(2);
        let (id, node) = (TransferId(Uuid::from_u128(1)), NodeId(Uuid::from_u128(2)));
        old.run(Command::RegisterNode { node, boot: RequestId(Uuid::from_u128(2)), info: NodeInfo::default() });
        let work = TransferWork::Move { source: NODE, max_downtime: Span::seconds(60) };
        old.run(TransferCommand::Start { id, namespace: name("ns"), name: name("data"), node, work }.into());
        old.run(TransferCommand::Fail { id, message: message.to_owned() }.into());
        let state = old.migrate().state;
        let transfer = state.transfer(id).unwrap();
        assert_eq!((transfer.phase.is_open(), transfer.progress.is_damage), (false, is_damage));
    }
}
