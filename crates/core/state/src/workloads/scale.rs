//! The requested number of instances of a deployment.

use ring_types::{Kind, Specification, Timestamp};

use crate::Deployment;

/// The result of autoscaling, or the number of available nodes for `replicas: all`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scale {
    /// Number of instances.
    pub replicas: u32,
    /// Time of the last change by autoscaling. None if it changed nothing yet.
    pub at: Option<Timestamp>,
}

impl Deployment {
    /// The requested number of instances. With autoscaling, it is the chosen number within the limits.
    pub fn desired_replicas(&self) -> u32 {
        match (self.spec.kind, &self.spec.autoscale, &self.scale) {
            // A worker without any node lacks an instance, so no update, release or wait takes it for a success.
            (Kind::Worker, _, Some(scale)) if self.spec.every_node => scale.replicas.max(1),
            (Kind::Worker, Some(bounds), Some(scale)) => bounds.within(scale.replicas),
            _ => self.spec.wanted(),
        }
    }

    /// The number of instances that a new version inherits. It prevents that an update starts with fewer instances than the load
    /// needs.
    pub fn inherited_scale(&self, spec: &Specification) -> Option<Scale> {
        let scales = |spec: &Specification| spec.kind == Kind::Worker && spec.autoscale.is_some();
        let at = self.scale.and_then(|scale| scale.at);
        (scales(&self.spec) && scales(spec)).then(|| Scale { replicas: self.desired_replicas(), at })
    }
}
