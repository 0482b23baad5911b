//! Assignments of instances to this node, and the rules for accepting them.

use std::net::Ipv4Addr;
use std::sync::Arc;

use ring_types::network::{ADDRESS_VARIABLE, HostSuffix};
use ring_types::{
    DeploymentId, Generation, Goal, InstanceId, InstanceState, Kind, MountSpec, Parallel, Revision, Span, Specification,
};

const SLOT_VARIABLE: &str = "RING_SLOT";

/// The specification, goal and generation of one instance, as a control node sends them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    pub instance: InstanceId,
    /// Deployment of the instance.
    pub deployment: DeploymentId,
    /// Version of the assignment. It grows with the goal.
    pub generation: Generation,
    /// Revision of the state that contained the assignment.
    pub revision: Revision,
    /// Specification of the deployment.
    pub spec: Arc<Specification>,
    /// What the instance has to do.
    pub goal: Goal,
    /// State of the instance in the cluster.
    pub state: InstanceState,
    /// Delay between the stop request and the stop of the process, so that clients can leave.
    pub shutdown_delay: Span,
    /// Digest of the image for all instances of the deployment. None until one instance has resolved the tag.
    pub image_digest: Option<String>,
    /// The digest also applies to an image that only hosts have.
    pub exact_image: bool,
    /// The agent prepares the instance but does not start it.
    pub hold: bool,
    /// Slot of the instance. In a parallel job, it is the index.
    pub slot: u32,
    /// Ids of the GPUs of the instance.
    pub gpus: Vec<String>,
    /// The address in the cluster network.
    pub network_address: Option<Ipv4Addr>,
    /// The instance has the host name of its slot.
    pub host_suffix: Option<HostSuffix>,
    /// The removal waits, because a later instance may need the files. It changes within a generation.
    pub holds_files: bool,
    /// See [`ring_state::State::file_sources`]. It contains only instances of this node.
    pub file_sources: Vec<InstanceId>,
}

impl Assignment {
    /// None if the runtime selects the name.
    pub(crate) fn host_name(&self) -> Option<String> {
        self.spec.member_hostname(self.slot).or_else(|| Some(self.host_suffix?.host_name(&self.spec.name)))
    }

    /// The environment variables that describe the instance.
    pub(crate) fn variables(&self, node: &str) -> Vec<(String, String)> {
        let names = [
            ("RING_NAMESPACE", self.spec.namespace.as_str()),
            ("RING_DEPLOYMENT", self.spec.name.as_str()),
            ("RING_NODE_NAME", node),
        ];
        // The manifest has priority, because a program can have its own use for these names.
        let unset = names.into_iter().filter(|(name, _)| !self.spec.environment.contains_key(*name));
        let mut variables: Vec<_> = unset.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        if let Some(parallel) = self.spec.parallel {
            variables.push((Parallel::INDEX_VARIABLE.to_owned(), self.slot.to_string()));
            variables.push((Parallel::COUNT_VARIABLE.to_owned(), parallel.completions.to_string()));
        }
        if self.spec.kind == Kind::Worker && !self.spec.environment.contains_key(SLOT_VARIABLE) {
            variables.push((SLOT_VARIABLE.to_owned(), self.slot.to_string()));
        }
        if !self.gpus.is_empty() {
            variables.push(("RING_GPUS".to_owned(), self.gpus.join(",")));
        }
        variables.extend(self.network_address.map(|address| (ADDRESS_VARIABLE.to_owned(), address.to_string())));
        variables
    }
}

/// The assignment of an instance, as far as this run of the agent knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Desired {
    /// No control node has sent assignments yet. Running instances keep running.
    #[default]
    Unknown,
    /// The instance is not assigned to this node. The agent removes its remains.
    Unassigned,
    /// The instance is assigned to this node.
    Assigned(Assignment),
}

/// Why the agent rejects an assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AssignmentRejected {
    /// A newer generation was received earlier.
    #[error("generation {offered} is older than generation {known}, which this node already has")]
    Outdated {
        /// Generation of the rejected assignment.
        offered: Generation,
        /// Newest known generation.
        known: Generation,
    },
    /// The same generation was received earlier with different content.
    #[error("generation {0} was received twice with different content")]
    Contradictory(Generation),
}

impl Desired {
    /// The assigned address in the cluster network.
    pub(crate) const fn network_address(&self) -> Option<Ipv4Addr> {
        if let Self::Assigned(assignment) = self { assignment.network_address } else { None }
    }

    /// The kind of the deployment, if the instance is assigned.
    pub(crate) fn kind(&self) -> Option<Kind> {
        if let Self::Assigned(assignment) = self { Some(assignment.spec.kind) } else { None }
    }

    /// The assignment after `offered` was received. `recorded` is the generation in the ledger.
    ///
    /// # Errors
    /// [`AssignmentRejected`] when `offered` is older than the known assignment or contradicts it. Nothing changes then.
    pub fn accept(&self, recorded: Option<Generation>, offered: Assignment) -> Result<Self, AssignmentRejected> {
        // The ledger outlives the agent, so a control node with an old state cannot undo a stop after a restart of the agent.
        let known = recorded.unwrap_or_default();
        if offered.generation < known {
            return Err(AssignmentRejected::Outdated { offered: offered.generation, known });
        }
        let Self::Assigned(current) = self else { return Ok(Self::Assigned(offered)) };
        if offered.generation < current.generation {
            return Err(AssignmentRejected::Outdated { offered: offered.generation, known: current.generation });
        }
        if offered.generation == current.generation && !is_equivalent(current, &offered) {
            return Err(AssignmentRejected::Contradictory(offered.generation));
        }
        // Within a generation, the state and the digest only move forward. A restored cluster begins a new one with its old state.
        let state = if offered.generation == current.generation { current.state.max(offered.state) } else { offered.state };
        let (known, now) = (current.image_digest.clone(), offered.image_digest);
        let image_digest = if offered.generation == current.generation { known.or(now) } else { now.or(known) };
        Ok(Self::Assigned(Assignment { state, image_digest, ..offered }))
    }
}

/// Replicas and backup policies may change within a generation. They do not affect an instance.
fn is_equivalent(a: &Assignment, b: &Assignment) -> bool {
    let spec = |of: &Assignment| {
        let volumes = of.spec.volumes.iter().map(|mount| MountSpec { backup: None, ..mount.clone() }).collect();
        Specification { replicas: 0, volumes, ..(*of.spec).clone() }
    };
    (a.goal, a.hold, a.deployment, &a.gpus) == (b.goal, b.hold, b.deployment, &b.gpus)
        && (Arc::ptr_eq(&a.spec, &b.spec) || spec(a) == spec(b))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::instance::step::cases::assignment;

    #[test]
    fn an_older_generation_is_refused_across_restarts() {
        let mut offered = assignment(InstanceState::Running, Goal::Run);
        offered.generation = Generation(3);
        let refused = AssignmentRejected::Outdated { offered: Generation(3), known: Generation(4) };
        assert_eq!(Desired::Unknown.accept(Some(Generation(4)), offered.clone()), Err(refused));
        let heard = Desired::Assigned(Assignment { generation: Generation(4), ..offered.clone() });
        assert_eq!(heard.accept(None, offered.clone()), Err(refused));
        assert!(Desired::Unknown.accept(Some(Generation(3)), offered).is_ok());
    }

    #[test]
    fn the_same_generation_with_other_content_is_refused() {
        let heard = assignment(InstanceState::Running, Goal::Run);
        let other = Assignment { goal: Goal::Stop, ..heard.clone() };
        assert_eq!(
            Desired::Assigned(heard.clone()).accept(None, other),
            Err(AssignmentRejected::Contradictory(heard.generation))
        );
        let mut spec = (*heard.spec).clone();
        spec.image = "else".into();
        let other = Assignment { spec: Arc::new(spec), ..heard.clone() };
        assert_eq!(
            Desired::Assigned(heard.clone()).accept(None, other),
            Err(AssignmentRejected::Contradictory(heard.generation))
        );
    }

    #[test]
    fn a_hold_ends_with_a_new_generation() {
        let heard = Assignment { hold: true, ..assignment(InstanceState::Preparing, Goal::Run) };
        let released = Assignment { hold: false, ..heard.clone() };
        assert_eq!(
            Desired::Assigned(heard.clone()).accept(None, released.clone()),
            Err(AssignmentRejected::Contradictory(heard.generation))
        );
        let released = Assignment { generation: Generation(heard.generation.0 + 1), ..released };
        assert_eq!(Desired::Assigned(heard).accept(None, released.clone()), Ok(Desired::Assigned(released)));
    }

    #[test]
    fn a_late_image_digest_is_accepted_and_retained() {
        let heard = assignment(InstanceState::Preparing, Goal::Run);
        let with = |digest: Option<&str>| Assignment { image_digest: digest.map(str::to_owned), ..heard.clone() };
        let resolved = Desired::Assigned(heard.clone()).accept(None, with(Some("sha256:a"))).unwrap();
        assert_eq!(resolved, Desired::Assigned(with(Some("sha256:a"))));
        // A control node that lags behind.
        assert_eq!(resolved.accept(None, with(None)), Ok(resolved.clone()));
    }

    #[test]
    fn scaling_is_not_a_conflict_and_the_state_is_monotonic() {
        let heard = assignment(InstanceState::Running, Goal::Run);
        let mut spec = (*heard.spec).clone();
        spec.replicas = 9;
        let offered = Assignment { spec: Arc::new(spec), state: InstanceState::Claimed, ..heard.clone() };
        let Ok(Desired::Assigned(now)) = Desired::Assigned(heard).accept(None, offered) else { panic!("refused") };
        assert_eq!(now.state, InstanceState::Running);
        assert_eq!(now.spec.replicas, 9);
    }

    #[test]
    fn a_plain_job_gets_only_its_names() {
        let variables = assignment(InstanceState::Assigned, Goal::Run).variables("node-1");
        assert_eq!(variables.iter().map(|(_, value)| value).collect::<Vec<_>>(), ["ns", "job", "node-1"]);
    }
}
