//! Lists the user data on a node, for operators who drain or remove it.

use std::fmt;

use ring_types::{Name, NodeId};

use crate::{SlotHome, State};

/// Data that exists only on one node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeData {
    /// A local named volume.
    Volume {
        namespace: Name,
        /// Name of the volume.
        name: Name,
        /// The deployments that mount it.
        deployments: Vec<Name>,
    },
    /// The host folders or the anonymous volumes of a slot.
    Slot {
        namespace: Name,
        deployment: Name,
        slot: u32,
        /// Paths on the host.
        folders: Vec<String>,
        /// Destinations of the anonymous volumes.
        volumes: Vec<String>,
    },
}

impl fmt::Display for NodeData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Volume { namespace, name, deployments } => {
                write!(f, "volume {namespace}/{name}")?;
                let users: Vec<_> = deployments.iter().map(Name::as_str).collect();
                if users.is_empty() { Ok(()) } else { write!(f, " of {}", users.join(", ")) }
            }
            Self::Slot { namespace, deployment, slot, folders, volumes } if folders.is_empty() => {
                write!(f, "anonymous volume {} of {namespace}/{deployment}, slot {slot}", volumes.join(", "))
            }
            Self::Slot { namespace, deployment, slot, folders, .. } => {
                write!(f, "host folder {} of {namespace}/{deployment}, slot {slot}", folders.join(", "))
            }
        }
    }
}

impl State {
    /// The named volumes on a node, and the data of slots that a deployment can use again.
    pub fn data_on(&self, node: NodeId) -> Vec<NodeData> {
        // With a restore, a user has already accepted the loss of the former data.
        let is_given_up = |volume| self.is_lost_or_removed(node) && self.is_replaced(volume);
        let volumes = self
            .volumes()
            .map(AsRef::as_ref)
            .filter(|volume: &&crate::Volume| volume.node == Some(node) && !is_given_up(*volume))
            .map(|volume| {
                let mut deployments: Vec<_> = self.deployments_mounting(volume).map(|d| d.spec.name.clone()).collect();
                deployments.dedup();
                NodeData::Volume { namespace: volume.namespace.clone(), name: volume.name.clone(), deployments }
            });
        let slots =
            self.homes_on(node).filter(|home| self.is_needed(home) || self.is_left_over(home)).map(|home| NodeData::Slot {
                namespace: home.namespace.clone(),
                deployment: home.name.clone(),
                slot: home.slot,
                folders: home.folders.clone(),
                volumes: home.volumes.keys().cloned().collect(),
            });
        let mut all: Vec<_> = volumes.chain(slots).collect();
        all.sort();
        all
    }

    fn is_needed(&self, home: &SlotHome) -> bool {
        let versions = self.deployments_named(&home.namespace, &home.name);
        let mut current = versions.filter(|d| !d.deleting && !d.has_failed_rollout() && !d.is_finished_work());
        let is_home = |found: Option<&std::sync::Arc<SlotHome>>| found.is_some_and(|found| found.owner == home.owner);
        home.used && current.any(|d| is_home(self.folder_home(d, home.slot)) || is_home(self.volume_home(d, home.slot)))
    }
}
