//! Deployments.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use ring_types::{
    Autoscale, CheckSpec, Condition, DependencySpec, DeploymentId, DeploymentStatus, EnvValue, ImageConfig, Kind, MountSpec,
    NetworkMode, OnNodeLoss, Placement, Port, Reason, Resources, RestartPolicy, RuntimeKind, Span, Timestamp,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::schema_names::{HealthCheck, ManifestDependency, ManifestDeployment, ManifestMount};
use super::{DeploymentOptions, ExitStatus, IndexCounts, Instance, RunOrigin, Verdict, Warnings, words};
use crate::manifest::list_json;

/// The phase of a rolling update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RolloutPhase {
    /// The new instances replace the old ones.
    Progressing,
    /// The new version has replaced the old one.
    Completed,
    /// The update failed. The old version continues to run.
    Failed,
}

words!(RolloutPhase { Progressing = "progressing", Completed = "completed", Failed = "failed" });

/// Network settings of the instances.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Network {
    /// `bridge`, `host` or `none`.
    pub mode: NetworkMode,
}

/// Request to change the number of instances of a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ScaleDeployment {
    /// Number of instances, at most 10,000.
    #[schema(maximum = 10000)]
    pub replicas: u32,
}

/// Request to start a stopped worker, or slots that wait for their data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct StartDeployment {
    /// Slots that wait for their data start without it. The request fails if no slot waits.
    #[serde(default)]
    pub empty: bool,
    /// Only this slot, from 0. The default is all stopped slots, or with `empty` all waiting ones.
    #[serde(default)]
    pub slot: Option<u32>,
}

impl StartDeployment {
    /// Starts one or all stopped slots.
    pub const fn of_slot(slot: Option<u32>) -> Self {
        Self { empty: false, slot }
    }

    /// Starts one or all waiting slots without their data.
    pub const fn without_data(slot: Option<u32>) -> Self {
        Self { empty: true, slot }
    }
}

/// A deployment: its specification, its state and its verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Deployment {
    /// Id. Each changed version has a new one.
    pub id: DeploymentId,
    /// Creation time.
    pub created_at: Timestamp,
    /// Time of the last change.
    pub updated_at: Timestamp,
    /// Status.
    pub status: DeploymentStatus,
    /// A short code for the reason of the status, such as `timeout`, `node_lost` or `oom_killed`.
    #[serde(default)]
    pub reason: Option<Reason>,
    /// A description of the status, for people.
    #[serde(default)]
    pub message: Option<String>,
    /// Further conditions.
    #[serde(default)]
    pub conditions: Vec<Condition>,
    /// No node can run the missing instances until something changes. For example, a port is in use, or no node satisfies the
    /// constraints.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub placement_blocked: bool,
    /// Number of restarts since the last healthy period.
    #[serde(default)]
    pub restart_count: u32,
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// `worker` or `job`.
    pub kind: Kind,
    /// The runtime of the instances: `docker`, `podman`, `cloud-hypervisor` or `process`.
    pub runtime: RuntimeKind,
    /// Image reference.
    pub image: String,
    /// Digest of the running image. Null until a node has reported it.
    #[serde(default)]
    pub image_digest: Option<String>,
    /// Program and arguments.
    #[serde(default)]
    pub command: Vec<String>,
    /// Number of running instances. 0 for a finished job.
    pub replicas: u32,
    /// Number of running instances that have passed their readiness checks.
    #[serde(default)]
    pub ready_replicas: u32,
    /// Number of requested instances.
    #[schema(maximum = 10000)]
    pub desired_replicas: u32,
    /// Published ports.
    #[serde(default)]
    pub ports: Vec<Port>,
    /// Labels.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Environment variables. Secrets appear as references.
    #[serde(default)]
    pub environment: BTreeMap<String, EnvValue>,
    /// Mounts.
    #[serde(default, with = "list_json")]
    #[schema(value_type = Vec<ManifestMount>)]
    pub volumes: Vec<MountSpec>,
    /// Requests and limits.
    #[serde(default)]
    pub resources: Resources,
    /// Health checks.
    #[serde(default, with = "list_json::checks")]
    #[schema(value_type = Vec<HealthCheck>)]
    pub health_checks: Vec<CheckSpec>,
    /// Image pull settings and the user of the process. A password is never included.
    #[serde(default)]
    pub config: ImageConfig,
    /// Network mode.
    #[serde(default)]
    pub network: Network,
    /// `network.allow_from` of the manifest: other namespaces that may connect through the cluster network, or `*` for all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow_from: Vec<String>,
    /// The address that distributes connections over the ready instances. Only workers in the cluster network have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub virtual_ip: Option<Ipv4Addr>,
    /// Autoscaling.
    #[serde(default)]
    pub autoscale: Option<Autoscale>,
    /// Allowed nodes and spread.
    #[serde(default)]
    pub placement: Placement,
    /// Restart policy of a worker.
    #[serde(default)]
    pub restart: RestartPolicy,
    /// Maximum run time of a job.
    #[serde(default)]
    pub timeout: Option<Span>,
    /// Retries of a job after its first attempt.
    #[serde(default)]
    #[schema(maximum = 100)]
    pub retries: u32,
    /// Deployments that have to complete or run first.
    #[serde(default, with = "list_json")]
    #[schema(value_type = Vec<ManifestDependency>)]
    pub depends_on: Vec<DependencySpec>,
    /// Reaction to the loss of a node.
    #[serde(default)]
    pub on_node_loss: Option<OnNodeLoss>,
    /// Time between SIGTERM and SIGKILL.
    #[serde(default)]
    pub stop_grace: Option<Span>,
    /// Time without contact to a control node after which the node stops the instances.
    #[serde(default)]
    pub stop_on_disconnect: Option<Span>,
    /// Optional fields of jobs and containers.
    #[serde(flatten)]
    pub options: DeploymentOptions,
    /// The schedule that has created this job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<RunOrigin>,
    /// The scheduled job after whose runs this job runs. Such a step has no instances itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chain: Option<String>,
    /// Progress of a parallel job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub indexes: Option<IndexCounts>,
    /// In a rolling update, the id of the deployment that this one replaces.
    #[serde(default)]
    pub parent_id: Option<DeploymentId>,
    /// Phase of the rolling update. Null if the deployment was created without one.
    #[serde(default)]
    pub rollout: Option<RolloutPhase>,
    /// A previous specification exists, and a rollback to it would repeat no job.
    #[serde(default)]
    pub has_previous: bool,
    /// Exit status of a job.
    #[serde(default)]
    pub exit_status: Option<ExitStatus>,
    /// Instances, newest first. A job with more than 100 indexes has at most 100 here, from active and failed indexes.
    #[serde(default)]
    pub instances: Vec<Instance>,
    /// Revision of the last change.
    #[serde(default)]
    pub version: u64,
    /// Whether the deployment has reached its goal, as the leader has decided it.
    #[serde(default)]
    pub verdict: Verdict,
    /// Name of the release that the deployment belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// The paths of the anonymous volumes that instances have reported, including those of the image.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anonymous_volumes: Vec<String>,
    /// The slots of a worker that a user has stopped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stopped_slots: Vec<u32>,
    /// The whole specification as one deployment of a manifest, without the registry password. Lists omit it, because it would
    /// double their size.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<ManifestDeployment>)]
    pub manifest: Option<serde_json::Map<String, serde_json::Value>>,
    /// The version that a rollback starts, unless an update runs or has failed. Lists omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<PreviousVersion>,
    /// Only in the reply to a change of the replicas.
    #[serde(flatten)]
    pub warnings: Warnings,
}

/// The version that ran before a deployment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PreviousVersion {
    /// Its specification as one deployment of a manifest, without the registry password.
    #[schema(value_type = ManifestDeployment)]
    pub manifest: serde_json::Map<String, serde_json::Value>,
    /// The digest that ran. Null if ring does not know it.
    #[serde(default)]
    pub image_digest: Option<String>,
}

impl Deployment {
    /// True if this is the current version of its name. It is not deleted, not a failed update, and not being replaced.
    pub fn stands(&self) -> bool {
        let rolling = self.rollout == Some(RolloutPhase::Progressing);
        let is_being_replaced = self.conditions.contains(&Condition::RollingOut) && !rolling;
        self.status != DeploymentStatus::Deleted && self.rollout != Some(RolloutPhase::Failed) && !is_being_replaced
    }

    /// True for a worker with all its requested instances ready and no update in progress.
    pub fn is_ready(&self) -> bool {
        let ready = self.ready_replicas.min(self.replicas);
        let rolling = self.conditions.contains(&Condition::RollingOut);
        self.status == DeploymentStatus::Running && ready >= self.desired_replicas && !rolling
    }

    /// The name of the scheduled job whose runs copy this one: its own, or that of its chain.
    pub fn schedule_name(&self) -> Option<&str> {
        if self.options.schedule.is_some() { Some(&self.name) } else { self.chain.as_deref() }
    }

    /// True for a job with a valid schedule, also a suspended one, and for the steps of its chain. Its status stays `pending`.
    pub fn is_scheduled(&self) -> bool {
        self.schedule_name().is_some() && self.status == DeploymentStatus::Pending
    }

    /// True for a worker that a user has stopped. Its last instances may still be ending.
    pub fn is_stopped(&self) -> bool {
        self.kind == Kind::Worker && self.reason == Some(Reason::Stopped)
    }

    /// True for a job that waits for its concurrency group, or for an earlier run of its schedule.
    pub fn is_queued(&self) -> bool {
        self.status == DeploymentStatus::Pending && self.reason == Some(Reason::Queued)
    }

    /// Names of the nodes with live instances, sorted and without duplicates.
    pub fn nodes(&self) -> Vec<&str> {
        let mut names: Vec<_> = self
            .instances
            .iter()
            .filter(|i| self.kind == Kind::Job || i.status.is_live())
            .filter_map(|i| i.node.as_deref())
            .collect();
        names.sort_unstable();
        names.dedup();
        names
    }
}
