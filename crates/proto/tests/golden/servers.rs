//! Examples for interruptions, shutdowns, host names and the capacity of nodes.

use std::sync::Arc;

use ring_state::{
    Action, Command, Deployment, Drain, Instance, InstanceReport, Node, NodeUpdate, PlacementFailure, PlacementNote,
    RejectedNodes, RejectionReason, Row,
};
use ring_types::network::HostSuffix;
use ring_types::{InstanceState, Interruption, NodeInfo, Span};

use crate::{AT, DEPLOYMENT, INSTANCE, LATER, NODE, object};

pub(crate) fn commands() -> [(&'static str, Command); 3] {
    let interruption = Some(Interruption::HostShutdown);
    let report = InstanceReport { interruption, ..InstanceReport::new(INSTANCE, InstanceState::Exited) };
    let update = NodeUpdate { drain: Some(Span::seconds(90)), until_return: true, shutdown: true, ..NodeUpdate::new(NODE) };
    let reasons = [RejectionReason::Kept, RejectionReason::NodeLimit].map(|reason| RejectedNodes { reason, nodes: 1 });
    let failure = Some(PlacementFailure { missing: 1, reasons: reasons.into() });
    [
        ("report_interruption", Command::Report { node: NODE, epoch: None, reports: vec![report] }),
        ("update_node_shutdown", Command::UpdateNode(update)),
        (
            "plan_kept_capacity",
            Command::Plan { actions: vec![Action::NotePlacement(PlacementNote { deployment: DEPLOYMENT, failure })] },
        ),
    ]
}

pub(crate) fn rows() -> [(&'static str, Row); 3] {
    let drain = Some(Drain { since: AT, deadline: LATER, until_return: true, shutdown: true, keeps_cordon: true });
    let info = NodeInfo { max_instances: Some(110), ..object::node().info };
    let host_suffixes = [(1, HostSuffix(7))].into();
    [
        ("node_shutdown", Row::Node(Arc::new(Node { drain, info, ..object::node() }))),
        ("deployment_with_host_names", Row::Deployment(Arc::new(Deployment { host_suffixes, ..object::deployment() }))),
        ("instance_with_host_name", Row::Instance(Arc::new(Instance { host_suffix: Some(HostSuffix(7)), ..object::instance() }))),
    ]
}
