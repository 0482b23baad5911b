//! Examples for interruptions, shutdowns, host names, one-off jobs and the capacity of nodes.

use std::sync::Arc;

use ring_state::{
    Action, ApplyDeployment, Command, Deployment, Drain, Instance, InstanceReport, Node, NodeUpdate, PlacementFailure,
    PlacementNote, RejectedNodes, RejectionReason, ReleaseCommand, Row,
};
use ring_types::network::HostSuffix;
use ring_types::{InstanceState, Interruption, NodeInfo, OneOff, Revision, Span, Specification};

use crate::{AT, DEPLOYMENT, INSTANCE, LATER, NODE, OLDER, USER, object, release, spec};

pub(crate) fn commands() -> [(&'static str, Command); 7] {
    let interruption = Some(Interruption::HostShutdown);
    let report = InstanceReport { interruption, ..InstanceReport::new(INSTANCE, InstanceState::Exited) };
    let update = NodeUpdate { drain: Some(Span::seconds(90)), until_return: true, shutdown: true, ..NodeUpdate::new(NODE) };
    let reasons = [RejectionReason::Kept, RejectionReason::NodeLimit].map(|reason| RejectedNodes { reason, nodes: 1 });
    let failure = Some(PlacementFailure { missing: 1, reasons: reasons.into() });
    let mut job = spec::plain();
    job.one_off = Some(Box::new(OneOff { source: "web".parse().unwrap(), stdin: true, tty: true, has_data: true }));
    let job = ApplyDeployment { source: Some(OLDER), ..ApplyDeployment::new(DEPLOYMENT, Arc::new(job)) };
    let (namespaces, configs, secrets) = Default::default();
    let Some(ReleaseCommand::Apply(mut partial)) = release::commands().into_iter().next() else { panic!("no apply") };
    let mut service = Specification { round_robin: true, health_checks: spec::full().health_checks, ..spec::plain() };
    service.health_checks[0].start_interval = Some(Span::seconds(2));
    (partial.partial, partial.deployments) = (true, vec![ApplyDeployment::new(DEPLOYMENT, Arc::new(service))]);
    [
        ("update_node_admit", Command::UpdateNode(NodeUpdate { admit: true, ..NodeUpdate::new(NODE) })),
        (
            "apply_one_off",
            Command::Apply { namespaces, configs, secrets, deployments: vec![job], force: false, rollout_deadline: None },
        ),
        ("apply_single_services", Command::Release(Box::new(ReleaseCommand::Apply(partial)))),
        ("report_interruption", Command::Report { node: NODE, epoch: None, reports: vec![report] }),
        (
            "update_user_conditional",
            Command::UpdateUser(ring_state::UserUpdate {
                id: USER,
                username: None,
                password_hash: Some("$argon2id$z".to_owned()),
                role: None,
                namespaces: Vec::new(),
                all_namespaces: false,
                revoke_tokens: false,
                expected_version: Some(Revision(7)),
            }),
        ),
        ("update_node_shutdown", Command::UpdateNode(update)),
        (
            "plan_kept_capacity",
            Command::Plan { actions: vec![Action::NotePlacement(PlacementNote { deployment: DEPLOYMENT, failure })] },
        ),
    ]
}

pub(crate) fn rows() -> [(&'static str, Row); 9] {
    let drain = Some(Drain { since: AT, deadline: LATER, until_return: true, shutdown: true, keeps_cordon: true });
    let host = ring_state::NodeHost {
        replaced_at: Some(AT),
        standing: Some(ring_state::Standing::Unconfirmed),
        ..ring_state::NodeHost::default()
    };
    let info = NodeInfo { max_instances: Some(110), ..object::node().info };
    let host_suffixes = [(1, HostSuffix(7))].into();
    let spec = Arc::new(Specification { primary: spec::full().health_checks.pop(), ..spec::plain() });
    let health = Some(Box::new(ring_types::Health { is_primary: true, ..object::health() }));
    let name = |text: &str| text.parse().unwrap();
    let step = Arc::new(Specification { chain: Some(name("extract")), artifacts: Some("/out".into()), ..spec::plain() });
    let (schedule, scheduled_at) = (name("extract"), AT);
    let run =
        ring_state::Run { schedule, step: Some(name("merge")), scheduled_at, manual: false, exclusive: true, replaced: false };
    [
        (
            "deployment_with_primary",
            Row::Deployment(Arc::new(Deployment { spec, stopped_slots: vec![1], ..object::deployment() })),
        ),
        ("instance_as_primary", Row::Instance(Arc::new(Instance { health, primary_since: Some(AT), ..object::instance() }))),
        ("node_shutdown", Row::Node(Arc::new(Node { drain, info, host, ..object::node() }))),
        ("deployment_with_host_names", Row::Deployment(Arc::new(Deployment { host_suffixes, ..object::deployment() }))),
        ("instance_with_host_name", Row::Instance(Arc::new(Instance { host_suffix: Some(HostSuffix(7)), ..object::instance() }))),
        ("instance_with_lost_output", Row::Instance(Arc::new(Instance { lost_output: true, ..object::instance() }))),
        ("deployment_as_step", Row::Deployment(Arc::new(Deployment { spec: step, run: Some(run), ..object::deployment() }))),
        (
            "instance_with_lost_artifacts",
            Row::Instance(Arc::new(Instance { lost_artifacts: Some("full".into()), ..object::instance() })),
        ),
        ("instance_with_local_image", Row::Instance(Arc::new(Instance { local_image: true, ..object::instance() }))),
    ]
}
