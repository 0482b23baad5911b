//! The stored objects. Their field `version` is the index of the log entry that last changed them.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use ring_types::ingress::{DnsZone, IngressSettings};
use ring_types::network::{AddressPlan, HostSuffix, Ipv4Net};
use ring_types::{
    ClusterId, ClusterIncarnation, Condition, DataFormat, DataPaths, DeploymentId, DeploymentStatus, Epoch, ExitOutcome,
    ExitStatus, Generation, Goal, Health, InstanceId, InstanceState, Interruption, JoinTokenId, MemberId, Name, NodeId, NodeInfo,
    NodeStatus, Obstacle, PullProgress, Reason, RequestId, Revision, SecurityLevel, Span, Specification, StopCause, Timestamp,
};

use crate::ingress::routed_ports;
use crate::{
    AcmeAccount, FailedStart, FailedStarts, Membership, Migration, NodeHost, PlacementFailure, PreviousVersion, RegistryPassword,
    Remains, Reply, Rollout, Run, RuntimeOutage, Scale, ScheduleProgress, SkippedVersion, Verdict,
};

/// Properties of the whole cluster. There is one row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterMeta {
    pub cluster: ClusterId,
    /// Creation time.
    pub created_at: Timestamp,
    /// Id of the next control node that joins.
    pub next_member: MemberId,
    /// Certificate of the certificate authority, PEM.
    pub ca_certificate: String,
    /// Key of the certificate authority, encrypted with the secret key of the cluster.
    pub ca_key_sealed: Vec<u8>,
    pub generation: ClusterIncarnation,
    /// Lowest member id of this incarnation. Lower ids that are not in the state belong to an earlier incarnation.
    pub first_member: MemberId,
    /// New instances can receive addresses in the cluster network.
    pub network_enabled: bool,
    /// The addresses of the cluster network.
    pub address_plan: Option<AddressPlan>,
    /// The settings of the ingress.
    pub ingress: IngressSettings,
    /// The ACME account.
    pub acme_account: Option<AcmeAccount>,
    /// Removed nodes and deleted volumes.
    pub remains: Remains,
    /// The zones for the challenge DNS-01, by name.
    pub dns_zones: Vec<DnsZone>,
    pub drill: Option<crate::Drill>,
    pub halt: Option<crate::Halt>,
}

/// Values that change with every log entry. They have a separate row because it is written so often.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clock {
    /// Time of the latest log entry. It never decreases.
    pub now: Timestamp,
    /// Number of the next event.
    pub next_event: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Namespace {
    pub name: Name,
    /// Allowed access to hosts. None stands for the default of the configuration.
    pub security: Option<SecurityLevel>,
    /// An upgrade has raised the namespace, because its deployments reach the hosts. A configured default has priority.
    pub keeps_host_access: bool,
    /// New instances of the namespace join the cluster network.
    pub network: bool,
    /// Finished jobs are deleted after this time.
    pub job_retention: Option<Span>,
    /// Creation time.
    pub created_at: Timestamp,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

/// A deployment. Its replicas, its policies for restarts, updates and data, and the parallelism of a job change in place. Any other
/// change creates a new deployment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deployment {
    pub id: DeploymentId,
    /// The requested specification.
    pub spec: Arc<Specification>,
    /// Creation time.
    pub created_at: Timestamp,
    /// Time of the last change.
    pub updated_at: Timestamp,
    /// Current status.
    pub status: DeploymentStatus,
    /// The cause of the status, if it needs one.
    pub reason: Option<Reason>,
    /// Explanation of the status for users. It can be empty.
    pub message: String,
    /// Problems and steps that the status does not show, sorted.
    pub conditions: Vec<Condition>,
    /// Restarts after crashes since the last healthy window.
    pub restart_count: u32,
    /// Consecutive starts that failed before a process ran. The backoff before the next start depends on them.
    pub start_failures: u32,
    /// The previous version, if this deployment was created by a rolling update.
    pub parent: Option<DeploymentId>,
    /// The deployment that this one replaces. No instance of this one starts while an instance of the other may still run.
    pub replaces: Option<DeploymentId>,
    /// Deletion was requested. The instances stop first, then the row is deleted.
    pub deleting: bool,
    /// Exit status of a job, or of a worker whose slots have finished.
    pub exit: Option<ExitStatus>,
    /// Digest of the image that the instances run.
    pub image_digest: Option<String>,
    /// Why the planner found no node for some instances.
    pub placement_failure: Option<PlacementFailure>,
    /// Progress and result of the rolling update that created this deployment. None if there was no rolling update.
    pub rollout: Option<Rollout>,
    /// The previous version, for a rollback.
    pub previous: Option<Arc<PreviousVersion>>,
    /// The dependencies and the concurrency group have allowed the first instance. They count again when a user starts a worker.
    pub released: bool,
    /// The number of instances that autoscaling has chosen, or that `replicas: all` needs.
    pub scale: Option<Scale>,
    /// The password of `spec.config.username`. A later version of the deployment with the same registry account receives a copy.
    pub registry_password: Option<RegistryPassword>,
    /// The progress of `spec.schedule`.
    pub schedule: Option<ScheduleProgress>,
    /// The schedule that has created this job.
    pub run: Option<Run>,
    /// Sorts runs and the jobs of concurrency groups by their creation. The jobs of one run share it. 0 for other deployments.
    pub order: u64,
    /// One bit for each index that completed in a predecessor and does not run again. The lowest bit comes first.
    pub completed_before: Vec<u8>,
    /// The address of a worker in the cluster network. All its versions have the same one.
    pub virtual_ip: Option<Ipv4Addr>,
    /// The inherited ages of routes, by host and by route key. The default is `created_at`.
    pub routed_since: BTreeMap<String, Timestamp>,
    /// A user has stopped the worker, or cancelled the job.
    pub stopped: bool,
    /// The sorted slots that a user has stopped. Read them with [`crate::State::stopped_slots`].
    pub stopped_slots: Vec<u32>,
    /// The nodes on which starts have failed recently, the latest last.
    pub failed_starts: Vec<FailedStart>,
    /// The destinations of the anonymous volumes that instances have reported.
    pub anonymous_volumes: Vec<String>,
    /// The earlier version whose anonymous volumes this one continues to use.
    pub volume_origin: Option<DeploymentId>,
    /// The earlier version whose files outside of volumes this restart keeps.
    pub files_origin: Option<DeploymentId>,
    /// This record is only a restart for a new version of a dependency.
    pub follows_dependency: bool,
    /// The image digest of the version that this one restarts, until an instance reports its own.
    pub restarted_digest: Option<String>,
    /// An image without a registry digest is pinned by its id. False for migrated deployments, whose hosts can have different
    /// builds of the tag.
    pub exact_image: bool,
    /// The release of the deployment, and the configs that it has fixed.
    pub membership: Membership,
    /// Read it with [`Self::verdict`].
    pub verdict: Verdict,
    /// No instance of this worker has been proven outside its update.
    pub untested: bool,
    /// The untested version between `previous` and this one.
    pub skipped: Option<Arc<SkippedVersion>>,
    /// The host name of each slot at the deletion of its last instance, unless it was the first name.
    pub host_suffixes: BTreeMap<u32, HostSuffix>,
    /// See [`crate::InstanceReport::data_paths`].
    pub data_paths: DataPaths,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

/// One instance. It is bound to one node and starts at most once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    pub id: InstanceId,
    /// The deployment of the instance.
    pub deployment: DeploymentId,
    /// Slot of the replica, from 0.
    pub slot: u32,
    /// Number of the instance within its slot, from 1. For a job it is the number of the execution.
    pub attempt: u32,
    /// The node of the instance.
    pub node: NodeId,
    /// Epoch of the node when it claimed the instance.
    pub claim: Option<Epoch>,
    /// Version of the assignment that the agent receives. It grows with the goal.
    pub generation: Generation,
    /// Requested state.
    pub goal: Goal,
    /// Reported state.
    pub state: InstanceState,
    /// Network address, if the instance has one.
    pub address: Option<Box<str>>,
    pub image_digest: Option<Box<str>>,
    /// Time of the placement.
    pub created_at: Timestamp,
    /// Start time of the process.
    pub started_at: Option<Timestamp>,
    pub exit: Option<Box<ExitStatus>>,
    /// Why the instance was stopped, if a stop was requested.
    pub stop_cause: Option<StopCause>,
    /// Results of the health checks. None before the first report.
    pub health: Option<Box<Health>>,
    /// Start of the current ready time, by the clock of the leader.
    pub ready_at: Option<Timestamp>,
    /// Time of the first report that the process runs. It comes from the clock of the leader, since the clock of the node can be
    /// wrong.
    pub running_since: Option<Timestamp>,
    /// The pending migration to another node.
    pub moving: Option<Box<Migration>>,
    /// Restarts of the slot after crashes, since its last healthy window.
    pub restarts: u32,
    /// Consecutive starts of the slot that failed before a process ran.
    pub start_failures: u32,
    /// The agent prepares the instance but does not start it before [`crate::Action::ReleaseInstance`].
    pub hold: bool,
    /// The agent has reported that image, secrets and mounts are ready. It reports this only for instances on hold.
    pub prepared: bool,
    /// Ids of the GPUs that the instance reserves.
    pub gpus: Vec<String>,
    /// The address in the cluster network. It is set with the placement, and is free again when the instance has exited.
    pub network_address: Option<Ipv4Addr>,
    /// See [`crate::InstanceReport::volumes`].
    pub volumes: BTreeMap<String, String>,
    /// See [`crate::InstanceReport::process_ended`].
    pub process_ended: bool,
    /// The earliest time at which the agent can have interrupted this attempt of a job.
    pub stop_requested_at: Option<Timestamp>,
    /// Read it with [`Self::start_obstacle`].
    pub obstacle: Option<Obstacle>,
    /// See [`crate::InstanceReport::pull`].
    pub pull: Option<Box<PullProgress>>,
    /// See [`crate::InstanceReport::interruption`].
    pub interruption: Option<Interruption>,
    /// See [`crate::InstanceReport::memory_kills`].
    pub memory_kills: u32,
    /// See [`crate::InstanceReport::local_image`].
    pub local_image: bool,
    /// See [`crate::InstanceReport::listener`].
    pub listener: Option<ring_types::Listener>,
    /// See [`crate::InstanceReport::lost_output`].
    pub lost_output: bool,
    /// Why the cluster lacks the artifacts of this attempt, which has therefore failed.
    pub lost_artifacts: Option<String>,
    /// The time since which the instance passes the check `primary`, by the clock of the leader.
    pub primary_since: Option<Timestamp>,
    /// The instance has the host name of its slot.
    pub host_suffix: Option<HostSuffix>,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

impl Instance {
    pub fn effective_host_suffix(&self) -> HostSuffix {
        self.host_suffix.unwrap_or(HostSuffix::of(self.id))
    }

    /// Why the instance could not start. None unless its start has failed.
    pub fn start_obstacle(&self) -> Option<Obstacle> {
        let has_failed = matches!(self.exit.as_deref()?.outcome, ExitOutcome::NotStarted { .. });
        has_failed.then(|| self.obstacle.unwrap_or_default())
    }

    /// The instance runs and has passed the checks that hold its requests back.
    pub fn is_ready(&self, spec: &Specification) -> bool {
        let has_passed = !self.awaits_listener() && (!spec.waits_for_checks() || self.ready_at.is_some());
        self.state == InstanceState::Running && !self.process_ended && has_passed
    }

    pub fn awaits_listener(&self) -> bool {
        self.listener == Some(ring_types::Listener::Awaited)
    }

    /// The instance counts in the usage of its node. An instance on a lost node counts too, since it may still run and use
    /// memory.
    pub fn uses_resources(&self) -> bool {
        self.state <= InstanceState::Lost
    }

    /// The instance can receive requests: it is ready, and no stop was requested.
    pub fn serves(&self, spec: &Specification) -> bool {
        self.goal == Goal::Run && self.is_ready(spec)
    }

    /// Longest time between the stop request and SIGTERM. It lets proxies and DNS remove the instance first. An instance without
    /// routes has it only if another one takes over, and if it has health checks or an address in the cluster network.
    pub fn shutdown_delay(&self, spec: &Specification) -> Span {
        use StopCause::{Drained, MakesRoom, Rebalanced, ScaledDown, Superseded};
        let moving = [Superseded, MakesRoom, ScaledDown, Drained, Rebalanced];
        let moves = self.stop_cause.is_some_and(|cause| moving.contains(&cause));
        let leaves_dns = self.network_address.is_some() && matches!(self.stop_cause, Some(ScaledDown | Drained | Rebalanced));
        // The planner also uses `Deleted` for the last instances of a cancelled update.
        let leaves_route = (moves || self.stop_cause == Some(StopCause::Deleted)) && !routed_ports(spec).is_empty();
        let leaves_proxy = leaves_route || (moves && !spec.health_checks.is_empty());
        let has_delay = self.goal > Goal::Run && (leaves_dns || leaves_proxy) && self.is_ready(spec);
        let delay = spec.update.and_then(|update| update.stop_delay).unwrap_or(ring_types::UpdatePolicy::STOP_DELAY);
        if has_delay { delay } else { Span::ZERO }
    }
}

/// The drain of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Drain {
    /// Start of the drain.
    pub since: Timestamp,
    /// At this time, the remaining instances are stopped: jobs, and workers that could not be replaced.
    pub deadline: Timestamp,
    /// The agent requested the drain because it stops. The drain ends when the agent starts again.
    pub until_return: bool,
    /// The host shuts down, and probably returns soon.
    pub shutdown: bool,
    /// An operator had cordoned the node, which outlasts a shutdown.
    pub keeps_cordon: bool,
}

/// A host that runs instances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Node id. The certificate of the node contains it.
    pub id: NodeId,
    /// Unique name.
    pub name: Name,
    /// Information from the agent.
    pub info: NodeInfo,
    /// Labels that were set through the API. They override the labels of the agent.
    pub labels: BTreeMap<String, String>,
    /// Whether the node is reachable.
    pub status: NodeStatus,
    /// Loss suppression: the node would be lost, but too many nodes are unreachable at the same time. An operator can declare it
    /// lost.
    pub held: bool,
    /// The node accepts new instances.
    pub schedulable: bool,
    /// The current drain. A draining node accepts no new instances.
    pub drain: Option<Drain>,
    /// Epoch of the current registration. Claims and reports of an older one are rejected.
    pub epoch: Epoch,
    /// The run of the agent that registered. Each new run gets a new epoch.
    pub boot: RequestId,
    /// The control node on the same host.
    pub member: Option<MemberId>,
    /// Time when the node joined.
    pub joined_at: Timestamp,
    /// Time of the last status change.
    pub status_since: Timestamp,
    /// For an unreachable node, the time of the last heartbeat. For a reachable one, the time when its contact was last recorded.
    /// None if unknown.
    pub silent_since: Option<Timestamp>,
    /// The addresses of the node in the cluster network.
    pub block: Option<Ipv4Net>,
    /// The node has the ingress role.
    pub ingress: bool,
    /// The runtimes that have stopped to answer.
    pub outages: Vec<RuntimeOutage>,
    /// Starts that failed here since the last successful one, and succeeded on other nodes.
    pub failed_starts: Option<FailedStarts>,
    /// The host that runs the agent.
    pub host: NodeHost,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

impl Node {
    /// Whether the node is paused, because the program of its agent has another format than the cluster. Such an agent keeps its
    /// instances and sends heartbeats, but it gets no assignments, and its reports wait for its upgrade.
    pub fn has_other_format(&self) -> bool {
        self.info.format != DataFormat::CURRENT
    }

    /// The agent receives assignments and requests, and its reports are current.
    pub fn is_in_service(&self) -> bool {
        self.status == NodeStatus::Ready && !self.has_other_format()
    }

    /// The labels of the agent together with those that were set through the API.
    pub fn all_labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.info.labels.clone();
        labels.extend(self.labels.clone());
        labels
    }
}

/// The kind of host that a join token admits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum JoinRole {
    /// A node.
    Agent,
    /// A control node, with or without an agent.
    Control,
}

/// A token that admits hosts. The state contains only its hash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinToken {
    pub id: JoinTokenId,
    /// SHA-256 of the secret part.
    pub hash: [u8; 32],
    /// The kind of host that the token admits.
    pub role: JoinRole,
    /// The token admits a host only as this existing or removed node.
    pub replaces: Option<NodeId>,
    /// Number of hosts that the token can still admit.
    pub uses_left: u32,
    /// Expiry time.
    pub expires_at: Timestamp,
    /// The token was revoked.
    pub revoked: bool,
    /// Creation time.
    pub created_at: Timestamp,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

/// Progress of a control node in the Raft group. It only moves forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MemberState {
    /// The control node has an id and a certificate, and receives the log.
    Joining,
    /// The control node has become a voter.
    Active,
    /// The control node was removed. Its certificate is rejected.
    Removed,
}

/// A control node. The crate `store` manages the Raft membership itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Raft id. It is never reused.
    pub id: MemberId,
    /// Name, unique among the members that were not removed.
    pub name: Name,
    /// Address of the cluster port, `ip:port`.
    pub address: String,
    /// Address of the REST API, `ip:port`.
    pub api_address: String,
    /// Progress in the Raft group.
    pub state: MemberState,
    /// Time when the control node joined.
    pub joined_at: Timestamp,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

/// A completed request with its reply. A repeated request receives the same reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PastRequest {
    pub id: RequestId,
    /// Index of the log entry that completed the request.
    pub revision: Revision,
    /// The stored reply.
    pub reply: Reply,
}
