//! Records on which nodes the starts of a deployment fail.

use std::sync::Arc;

use ring_types::{ExitOutcome, StartFailure};

use super::Tx;
use crate::{Deployment, FailedStart, FailedStarts, Instance, Node, Row, limits};

/// The stored part of a message, in characters.
const MESSAGE_LENGTH: usize = 300;

impl Tx<'_> {
    pub(super) fn record_start(&mut self, before: &Instance, after: &Instance) {
        let Some(deployment) = self.state.deployment(after.deployment).cloned() else {
            return;
        };
        match after.exit.as_deref().map(|exit| &exit.outcome) {
            Some(ExitOutcome::NotStarted { cause, message }) if before.exit != after.exit => {
                self.record_failed_start(&deployment, after, *cause, message);
            }
            _ if before.started_at.is_none() && after.started_at.is_some() => self.record_successful_start(&deployment, after),
            _ => {}
        }
    }

    fn record_failed_start(&mut self, deployment: &Arc<Deployment>, instance: &Instance, cause: StartFailure, message: &str) {
        let message = match cause {
            StartFailure::Cancelled | StartFailure::NodeGone | StartFailure::Config => return,
            // Another node can have a local image, but its absence is no fault of this node.
            StartFailure::ImageNotFound => String::new(),
            StartFailure::ImagePull
            | StartFailure::Create
            | StartFailure::Network
            | StartFailure::FileSystem
            | StartFailure::Other => message.chars().take(MESSAGE_LENGTH).collect(),
        };
        let (node, at) = (instance.node, self.at);
        self.edit_deployment(deployment, |d| {
            let earlier = d.failed_starts.iter().find(|failed| failed.node == node).map_or(0, |failed| failed.count);
            d.failed_starts.retain(|failed| failed.node != node);
            d.failed_starts.push(FailedStart { node, count: earlier.saturating_add(1), at, message });
            if d.failed_starts.len() > limits::FAILED_NODES_PER_DEPLOYMENT {
                d.failed_starts.remove(0);
            }
        });
    }

    /// A successful start proves that the specification works, so the earlier failures count against their nodes.
    fn record_successful_start(&mut self, deployment: &Arc<Deployment>, instance: &Instance) {
        if let Some(node) = self.state.node(instance.node).filter(|node| node.failed_starts.is_some()).cloned() {
            self.set_failed_starts(&node, None);
        }
        if deployment.failed_starts.iter().all(|failed| failed.node != instance.node && failed.message.is_empty()) {
            return;
        }
        for failed in deployment.failed_starts.iter().filter(|failed| failed.node != instance.node && !failed.message.is_empty())
        {
            let Some(node) = self.state.node(failed.node).cloned() else { continue };
            let count = node.failed_starts.as_ref().map_or(0, |earlier| earlier.count).saturating_add(1);
            self.set_failed_starts(&node, Some(FailedStarts { count, message: failed.message.clone(), at: failed.at }));
        }
        self.edit_deployment(deployment, |d| {
            d.failed_starts.retain(|failed| failed.node != instance.node);
            d.failed_starts.iter_mut().for_each(|failed| failed.message.clear());
        });
    }

    fn set_failed_starts(&mut self, node: &Node, failed_starts: Option<FailedStarts>) {
        self.put(Row::Node(Arc::new(Node { failed_starts, version: self.revision, ..node.clone() })));
    }
}
