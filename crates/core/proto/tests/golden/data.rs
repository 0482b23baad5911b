//! Examples for the data of slots, runtime outages, failed starts, stopped deployments and update policies.

use std::sync::Arc;

use ring_state::{
    Command, Deployment, FailedStart, FailedStarts, Instance, InstanceReport, LostRuntime, Node, PlacementFailure,
    PreviousVersion, RejectedNodes, RejectionReason, Rollout, RolloutPhase, Row, RuntimeOutage, SlotHome, Volume,
};
use ring_types::{
    Epoch, InstanceState, Revision, RuntimeKind, Span, Specification, UpdateOrder, UpdateParallelism, UpdatePolicy, VolumeDriver,
};

use crate::{AT, DEPLOYMENT, INSTANCE, LATER, NODE, OLDER, VOLUME, map, name, object, spec};

pub(crate) fn commands() -> Vec<Command> {
    vec![
        Command::PromoteDeployment { id: DEPLOYMENT },
        Command::StopDeployment { id: DEPLOYMENT },
        Command::StopSlot { id: DEPLOYMENT, slot: 1 },
        Command::RestartSlot { id: DEPLOYMENT, slot: 1 },
        Command::StartDeployment { id: DEPLOYMENT, empty: true, slot: Some(0), missing: Vec::new(), intact: Vec::new() },
        Command::LoseRuntime(LostRuntime { node: NODE, runtime: RuntimeKind::Docker, since: AT }),
    ]
}

pub(crate) fn report() -> Command {
    let running = InstanceReport::new(INSTANCE, InstanceState::Running);
    let report = InstanceReport { volumes: map(&[("/data", "0a1b")]), process_ended: true, ..running };
    Command::Report { node: NODE, epoch: Some(Epoch(5)), reports: vec![report] }
}

pub(crate) fn home() -> Row {
    Row::SlotHome(Arc::new(SlotHome {
        namespace: name("shop"),
        name: name("db"),
        owner: Some(OLDER),
        slot: 2,
        node: NODE,
        folders: vec!["/srv/db".to_owned()],
        volumes: map(&[("/data", "0a1b")]),
        used: true,
        updated_at: AT,
        version: Revision(9),
    }))
}

pub(crate) fn rows() -> [(&'static str, Row); 6] {
    let instance = Instance {
        volumes: map(&[("/data", "0a1b")]),
        process_ended: true,
        stop_requested_at: Some(LATER),
        ..object::instance()
    };
    let mut node = Node {
        outages: vec![RuntimeOutage { runtime: RuntimeKind::Docker, since: AT, lost: true }],
        failed_starts: Some(FailedStarts { count: 3, message: "no space".to_owned(), at: LATER }),
        ..object::node()
    };
    node.info.disk_pressure = true;
    [
        ("deployment_with_data", Row::Deployment(Arc::new(deployment()))),
        ("deployment_with_update", Row::Deployment(Arc::new(restarted()))),
        ("deployment_with_canary_rollout", Row::Deployment(Arc::new(promoted()))),
        ("instance_with_data", Row::Instance(Arc::new(instance))),
        ("node_with_problems", Row::Node(Arc::new(node))),
        ("volume_used", Row::Volume(Arc::new(Volume { used: true, ..volumes()[0].clone() }))),
    ]
}

fn promoted() -> Deployment {
    let canary = Some(ring_state::Canary { ready_at: Some(AT), promoted_at: Some(LATER), switched: true });
    let deployment = object::deployment();
    Deployment { rollout: deployment.rollout.map(|rollout| Rollout { canary, ..rollout }), ..deployment }
}

fn restarted() -> Deployment {
    let spec = |parallelism, order, deadline| {
        let update = UpdatePolicy { parallelism, order, deadline, canary: None, stop_delay: deadline };
        Arc::new(Specification { update: Some(update), ..spec::plain() })
    };
    let previous = PreviousVersion {
        completed: false,
        untested: false,
        spec: spec(UpdateParallelism::Count(3), UpdateOrder::StartFirst, None),
        registry_password: None,
        volume_origin: None,
        image_digest: Some("sha256:01".to_owned()),
        configs: Default::default(),
        secrets: Default::default(),
    };
    Deployment {
        spec: spec(UpdateParallelism::Percent(25), UpdateOrder::StopFirst, Some(Span::seconds(60))),
        previous: Some(Arc::new(previous)),
        restarted_digest: Some("sha256:02".to_owned()),
        ..object::deployment()
    }
}

fn deployment() -> Deployment {
    let mut spec = spec::full();
    spec.reschedule_with_data = true;
    spec.volumes[0].shared = true;
    let reasons =
        [RejectionReason::Data { slot: 1, node: Some("n1".to_owned()) }, RejectionReason::Writer, RejectionReason::Disk];
    let reasons = reasons.into_iter().map(|reason| RejectedNodes { reason, nodes: 1 }).collect();
    let deadline = Span::seconds(600);
    let previous = PreviousVersion {
        completed: false,
        untested: false,
        spec: Arc::new(spec::plain()),
        registry_password: None,
        volume_origin: Some(OLDER),
        image_digest: None,
        configs: Default::default(),
        secrets: Default::default(),
    };
    Deployment {
        spec: Arc::new(spec),
        placement_failure: Some(PlacementFailure { missing: 1, reasons }),
        rollout: Some(Rollout {
            phase: RolloutPhase::Progressing,
            deadline,
            progress_at: AT,
            ready: 1,
            strategy: ring_state::Strategy::BySlot,
            canary: None,
        }),
        previous: Some(Arc::new(previous)),
        stopped: true,
        failed_starts: vec![FailedStart { node: NODE, count: 2, at: LATER, message: "no space".to_owned() }],
        anonymous_volumes: vec!["/data".to_owned()],
        volume_origin: Some(OLDER),
        ..object::deployment()
    }
}

/// A local volume with all its fields, and an NFS volume.
pub(crate) fn volumes() -> [Volume; 2] {
    let local = Volume {
        id: VOLUME,
        namespace: name("shop"),
        name: name("data"),
        driver: VolumeDriver::Local,
        source: None,
        labels: map(&[("tier", "front")]),
        node: Some(NODE),
        stored_by_id: false,
        used: false,
        backups: None,
        created_at: AT,
        updated_at: LATER,
        version: Revision(300),
        lineage: ring_state::Lineage::default(),
        retention: None,
    };
    let nfs = Volume { driver: VolumeDriver::Nfs, source: Some("10.0.0.7:/srv/data".to_owned()), node: None, ..local.clone() };
    [local, nfs]
}
