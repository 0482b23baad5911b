//! The conditions for the start and the restart of an instance.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::outcome::status::words;
use crate::{Dependency, DependencyCondition};

/// The exits after which a worker starts again. ring always replaces an instance that it has stopped or lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RestartOn {
    #[default]
    Always,
    /// Exit code 0 completes the slot.
    Failure,
    /// Exit code 0 completes the slot, and another exit fails it.
    Never,
}

words!(RestartOn { Always = "always", Failure = "failure", Never = "never" });

/// The required state of a dependency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Prerequisite {
    #[default]
    Completed,
    /// The worker runs and is ready.
    Running,
    /// A process has started, ready or not.
    Started,
    /// All replicas of the newest version are ready, and no other version runs.
    Deployed,
}

words!(Prerequisite { Completed = "completed", Running = "running", Started = "started", Deployed = "deployed" });

/// A deployment of the same namespace that comes first. [`Dependency`] is the released shape.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DependencySpec {
    pub deployment: String,
    pub condition: Prerequisite,
    /// Each new version of the dependency restarts the worker.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restart: bool,
}

impl From<Dependency> for DependencySpec {
    fn from(Dependency { deployment, condition }: Dependency) -> Self {
        let condition = match condition {
            DependencyCondition::Completed => Prerequisite::Completed,
            DependencyCondition::Running => Prerequisite::Running,
        };
        Self { deployment, condition, restart: false }
    }
}

impl From<DependencySpec> for Dependency {
    fn from(DependencySpec { deployment, condition, .. }: DependencySpec) -> Self {
        let condition = match condition {
            Prerequisite::Completed => DependencyCondition::Completed,
            Prerequisite::Running | Prerequisite::Started | Prerequisite::Deployed => DependencyCondition::Running,
        };
        Self { deployment, condition }
    }
}
