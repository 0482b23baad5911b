//! The cluster version: the newest format of log entries and rows that all control nodes support.

use std::collections::BTreeMap;

use ring_types::{ClusterVersion, DeploymentSpec, Epoch, ExitOutcome, Feature, NodeInfo, UnknownExit, Volume};

use crate::RejectionReason::{Data, Disk, Writer};
use crate::{
    Action, ApplyConfig, ApplyDeployment, Command, InstanceReport, NodeChange, NodeUpdate, Refusal, RefusalCode, Rekey,
    SealedValue, State, UserUpdate,
};

/// The cluster version that this release supports. It grows with each release whose log entries or rows an older one cannot read:
///
/// 1. The first version.
/// 2. Drains that end when the agent starts again ([`crate::Drain::until_return`]). Agents that stop instances when they lose
///    contact ([`ring_types::DeploymentSpec::stop_on_disconnect`]). Lost virtual machines ([`UnknownExit::VmLost`]).
/// 3. Rules for delayed data. Reports contain the epoch of their node ([`Command::Report::epoch`]). Nodes keep the time of their
///    last contact ([`RECORDS_LAST_CONTACT`]). Finished jobs receive no more instances ([`FINISHED_JOBS_ARE_FINAL`]).
/// 4. Security levels of namespaces. Restart counts for each slot. Instances that are prepared before the old ones stop. One
///    image digest for each deployment. Configs with binary contents. Volumes that are stored by id. Schedules, parallel jobs,
///    concurrency groups, GPUs and container options. The cluster network. The ingress. Scaling without a manifest.
/// 5. See [`DATA_SAFETY`].
pub const SUPPORTED_VERSION: ClusterVersion = ClusterVersion(5);

/// From this version on, slots stay with their data, and the state knows runtime outages, failed starts and stopped deployments.
pub const DATA_SAFETY: ClusterVersion = ClusterVersion(5);

/// From this version on, reports contain the epoch of their node.
pub const REPORTS_WITH_EPOCH: ClusterVersion = ClusterVersion(3);

/// From this version on, a reachable node has the time of its last recorded contact. The version of the state decides, since it
/// is the same on all control nodes.
pub(crate) const RECORDS_LAST_CONTACT: ClusterVersion = ClusterVersion(3);

/// From this version on, a finished job receives no more instances. The version of the state decides here too.
pub(crate) const FINISHED_JOBS_ARE_FINAL: ClusterVersion = ClusterVersion(3);

/// From this version on, each slot of a worker counts its own restarts and failed starts.
pub const RESTARTS_PER_SLOT: ClusterVersion = ClusterVersion(4);

/// From this version on, hosts store the data of a new volume under its id.
pub(crate) const VOLUMES_STORED_BY_ID: ClusterVersion = ClusterVersion(4);

/// The row with the cluster version. It exists from version 2 on. Releases that support only version 1 do not know the table, so
/// they reject data that they cannot read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterVersionRow {
    /// The version.
    pub level: ClusterVersion,
}

/// The cluster version that a command requires, and the name of the feature for an error message.
pub(crate) type RequiredVersion = (ClusterVersion, &'static str);

/// The command exists since the first version.
pub(crate) const ANY: RequiredVersion = (ClusterVersion::FIRST, "");
pub(crate) const SECURITY: RequiredVersion = (ClusterVersion(4), "the security level of a namespace");
pub(crate) const SCHEDULE: RequiredVersion = (ClusterVersion(4), "a schedule");
pub(crate) const PARALLEL: RequiredVersion = (ClusterVersion(4), "a parallel job");
pub(crate) const NETWORK: RequiredVersion = (ClusterVersion(4), "the cluster network");
pub(crate) const INGRESS: RequiredVersion = (ClusterVersion(4), "the ingress");
pub(crate) const SCALE: RequiredVersion = (ClusterVersion(4), "scaling without a manifest");
pub(crate) const STOP: RequiredVersion = (DATA_SAFETY, "stopping and starting a deployment");
pub(crate) const OUTAGE: RequiredVersion = (DATA_SAFETY, "the outage of a runtime");
const BINARY_CONFIG: RequiredVersion = (ClusterVersion(4), "a config with binary contents");
const ON_HOLD: RequiredVersion = (ClusterVersion(4), "preparing instances before the old ones stop");

impl Command {
    /// The cluster version that this command requires, and the name of the feature for an error message.
    pub fn required_version(&self) -> (ClusterVersion, &'static str) {
        self.properties().version
    }
}

/// The version for a command that requires it only with this feature.
fn only_if(used: bool, version: u32, feature: &'static str) -> RequiredVersion {
    if used { (ClusterVersion(version), feature) } else { ANY }
}

/// The highest version of a list. Among equal ones, the first names the feature.
fn highest(required: impl IntoIterator<Item = RequiredVersion>) -> RequiredVersion {
    required.into_iter().fold(ANY, |highest, next| if next.0 > highest.0 { next } else { highest })
}

pub(crate) fn of_manifest(configs: &[ApplyConfig], deployments: &[ApplyDeployment]) -> RequiredVersion {
    highest(configs.iter().map(|one| of_config(&one.binary)).chain(deployments.iter().map(|one| of_spec(&one.spec))))
}

/// Names every field, so that a new one does not compile without a decision.
fn of_spec(spec: &DeploymentSpec) -> RequiredVersion {
    let DeploymentSpec {
        namespace: _,
        name: _,
        kind: _,
        runtime: _,
        image: _,
        replicas: _,
        command: _,
        environment: _,
        ports: _,
        volumes,
        labels: _,
        resources: _,
        health_checks: _,
        config: _,
        network: _,
        autoscale: _,
        placement: _,
        restart: _,
        timeout: _,
        retries: _,
        depends_on: _,
        on_node_loss: _,
        reschedule_with_data,
        stop_grace: _,
        stop_on_disconnect,
        schedule,
        parallel,
        concurrency,
        container,
        allow_from,
        routes,
    } = spec;
    highest(volumes.iter().map(of_mount).chain([
        only_if(schedule.is_some(), 4, SCHEDULE.1),
        only_if(parallel.is_some(), 4, PARALLEL.1),
        only_if(concurrency.is_some(), 4, "a concurrency group"),
        only_if(!allow_from.is_empty(), 4, "network.allow_from"),
        only_if(!routes.is_empty(), 4, "a route"),
        only_if(container.is_some(), 4, "a container option such as gpus, devices or cap_add"),
        only_if(stop_on_disconnect.is_some(), 2, "stop_on_disconnect"),
        only_if(*reschedule_with_data, 5, "on_node_loss: reschedule for a worker with data"),
    ]))
}

fn of_mount(mount: &Volume) -> RequiredVersion {
    let Volume { kind: _, source: _, destination: _, key: _, driver: _, permission: _, rollout_on_change, shared } = mount;
    highest([only_if(*rollout_on_change, 4, "on_change: rollout"), only_if(*shared, 5, "shared: true")])
}

pub(crate) fn of_config(binary: &BTreeMap<String, Vec<u8>>) -> RequiredVersion {
    if binary.is_empty() { ANY } else { BINARY_CONFIG }
}

pub(crate) fn of_rekey(request: &Rekey) -> RequiredVersion {
    let used = request.values.iter().any(|one| matches!(one.value, SealedValue::Certificate { .. } | SealedValue::AcmeAccount));
    if used { INGRESS } else { ANY }
}

pub(crate) fn of_user_update(update: &UserUpdate) -> RequiredVersion {
    only_if(update.revoke_tokens, 4, "revoking API tokens with a new password")
}

pub(crate) fn of_agent(info: &NodeInfo) -> RequiredVersion {
    if info.disk_pressure {
        return (DATA_SAFETY, "a node with disk pressure");
    }
    if info.network.is_some() {
        return NETWORK;
    }
    if !info.gpus.is_empty() {
        return (ClusterVersion(4), "a node with GPUs");
    }
    (info.level.min(ClusterVersion(2)), "the level of an agent")
}

pub(crate) fn of_node_status(changes: &[NodeChange]) -> RequiredVersion {
    only_if(changes.iter().any(|change| change.silent_since.is_some()), 2, "the last heartbeat of a node")
}

pub(crate) fn of_node_update(update: &NodeUpdate) -> RequiredVersion {
    only_if(update.until_return, 2, "a drain that ends when the agent starts again")
}

pub(crate) fn of_report(epoch: Option<Epoch>, reports: &[InstanceReport]) -> RequiredVersion {
    let any = |uses: fn(&InstanceReport) -> bool| reports.iter().any(uses);
    if any(|report| report.process_ended || !report.volumes.is_empty()) {
        (DATA_SAFETY, "a report about anonymous volumes or an ended process")
    } else if any(|report| report.prepared) {
        (ClusterVersion(4), "a report about a prepared instance")
    } else if any(|report| matches!(report.outcome(), Some(ExitOutcome::CommandError { .. }))) {
        (ClusterVersion(4), "an exit status with a command error")
    } else if epoch.is_some() {
        (REPORTS_WITH_EPOCH, "a report with an epoch")
    } else if any(|report| report.cut_off) {
        (ClusterVersion(2), "a stop after a lost connection")
    } else {
        let vm_lost = any(|report| report.outcome() == Some(&ExitOutcome::Unknown(UnknownExit::VmLost)));
        only_if(vm_lost, 2, "an exit status of a lost virtual machine")
    }
}

pub(crate) fn of_plan(actions: &[Action]) -> RequiredVersion {
    actions.iter().map(Action::required_version).max().unwrap_or(ANY)
}

impl Action {
    /// Has no default, so that each new action needs a decision.
    fn required_version(&self) -> RequiredVersion {
        match self {
            Self::CreateInstance { hold: true, .. } | Self::ReleaseInstance { .. } | Self::ForgiveInstance { .. } => ON_HOLD,
            Self::AdvanceSchedule { .. } | Self::ExpireRun { .. } => SCHEDULE,
            Self::NotePlacement(note) => {
                let mut reasons = note.failure.iter().flat_map(|failure| &failure.reasons).map(|one| &one.reason);
                only_if(reasons.any(|reason| matches!(reason, Data { .. } | Writer | Disk)), 5, "placement by data or disk")
            }
            Self::CreateInstance { hold: false, .. }
            | Self::SetGoal { .. }
            | Self::LoseInstance { .. }
            | Self::DropMove { .. }
            | Self::ForgetInstance { .. }
            | Self::SetStatus { .. }
            | Self::ForgiveRestarts { .. }
            | Self::NoteRollout { .. }
            | Self::EndRollout { .. }
            | Self::ForgetDeployment { .. }
            | Self::Autoscale { .. } => ANY,
        }
    }
}

impl State {
    /// The cluster version.
    pub fn cluster_version(&self) -> ClusterVersion {
        self.level
    }

    /// Whether all control nodes support a feature. Only this version may decide what a log entry does, because it is the same on
    /// all control nodes and their releases are not.
    pub fn has(&self, feature: Feature) -> bool {
        self.level.has(feature)
    }

    /// The cluster has reached [`DATA_SAFETY`].
    pub fn protects_data(&self) -> bool {
        self.level >= DATA_SAFETY
    }

    /// Rejects a command that requires a higher cluster version. Returns None if the command is allowed.
    pub fn check_version(&self, command: &Command) -> Option<Refusal> {
        let (needed, what) = command.required_version();
        (needed > self.level).then(|| {
            let message = format!(
                "{what} requires cluster level {needed}, but the cluster has level {}: install this release on every control node; \
                 `ring cluster status` lists those without it",
                self.level
            );
            Refusal::new(RefusalCode::Conflict, message)
        })
    }
}
