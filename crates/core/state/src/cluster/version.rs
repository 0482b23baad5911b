//! The cluster version of a state, and the features that a command needs. [`Feature`] lists the versions.

use std::collections::BTreeMap;

use ring_types::{DataFormat, Epoch, EventFilter, ExitOutcome, Feature, HookKind, NodeInfo, UnknownExit};

use crate::RejectionReason::{Data, Disk, Kept, Network, NodeLimit, Writer};
use crate::{
    Action, ApplyConfig, ApplyDeployment, ApplySecret, Command, InstanceReport, JoinToken, NodeChange, NodeUpdate, Refusal,
    RefusalCode, Rekey, SealedValue, State, UserUpdate,
};

/// The cluster version that this release supports.
pub const SUPPORTED_VERSION: DataFormat = DataFormat::NEWEST;

/// The row with the cluster version. It exists from version 2 on. Releases that support only version 1 do not know the table, so
/// they reject data that they cannot read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FormatRow {
    pub level: DataFormat,
}

impl Command {
    /// The newest feature that the command uses. None if all releases can apply it.
    pub fn required_feature(&self) -> Option<Feature> {
        self.properties().feature
    }

    /// The lowest cluster version at which a control node may propose the command.
    pub fn required_version(&self) -> DataFormat {
        DataFormat::required_for(self.required_feature())
    }
}

pub(crate) fn of_manifest(configs: &[ApplyConfig], secrets: &[ApplySecret], deployments: &[ApplyDeployment]) -> Option<Feature> {
    let of_configs = configs.iter().filter_map(|one| of_config(&one.binary));
    // An older control node would accept a wildcard without a zone.
    let has_wildcard = deployments.iter().flat_map(|one| &one.spec.routes).any(crate::ingress::needs_zone);
    let of_configs = of_configs.chain(has_wildcard.then_some(Feature::DnsZones));
    let of_reruns = deployments.iter().any(|one| one.rerun || one.repeat).then_some(Feature::RerunInApply);
    let of_configs = of_configs.chain(deployments.iter().any(|one| one.confirms_retention).then_some(Feature::GuardedRetention));
    let of_configs = of_configs.chain((!secrets.is_empty()).then_some(Feature::SecretsInApply));
    Feature::newest(of_configs.chain(of_reruns).chain(deployments.iter().flat_map(|one| one.spec.features())))
}

pub(crate) const fn of_start(missing: &[ring_types::VolumeId], intact: &[ring_types::VolumeId]) -> Feature {
    if missing.is_empty() && intact.is_empty() { Feature::StopAndStart } else { Feature::VolumeLineage }
}

pub(crate) fn of_config(binary: &BTreeMap<String, Vec<u8>>) -> Option<Feature> {
    (!binary.is_empty()).then_some(Feature::BinaryConfigs)
}

pub(crate) fn of_rekey(request: &Rekey) -> Option<Feature> {
    Feature::newest(request.values.iter().filter_map(|one| match one.value {
        SealedValue::Secret { .. } | SealedValue::Password { .. } | SealedValue::Webhook { .. } => None,
        SealedValue::Certificate { .. } | SealedValue::AcmeAccount => Some(Feature::Ingress),
        SealedValue::OtherSecretValue { .. } => Some(Feature::SecretsInApply),
        SealedValue::ReleasePassword { .. } => Some(Feature::Releases),
    }))
}

/// An older control node cannot read a filter that selects only the events of releases.
pub(crate) fn of_event_filters(filters: &[EventFilter]) -> Option<Feature> {
    let names = |kind| filters.iter().any(|filter| *filter != EventFilter::All && filter.takes(kind));
    Feature::newest(Feature::used([
        (names(HookKind::ReleaseStatusChanged), Feature::Releases),
        (names(HookKind::BackupSucceeded) || names(HookKind::BackupProblem), Feature::Backups),
        (names(HookKind::ProblemOpened) || names(HookKind::ProblemResolved), Feature::Problems),
    ]))
}

pub(crate) fn of_user_update(update: &UserUpdate) -> Option<Feature> {
    Feature::newest(Feature::used([
        (update.revoke_tokens, Feature::RevokeTokens),
        (update.expected_version.is_some(), Feature::ConditionalUserUpdates),
    ]))
}

pub(crate) fn of_join_token(token: &JoinToken) -> Option<Feature> {
    token.replaces.map(|_| Feature::NodeReplacement)
}

pub(crate) fn of_agent(info: &NodeInfo) -> Option<Feature> {
    Feature::newest(Feature::used([
        (info.max_instances.is_some(), Feature::NodeInstanceLimit),
        (info.disk_pressure, Feature::DiskPressure),
        (info.network.as_ref().is_some_and(|network| network.has_faults()), Feature::NetworkFaults),
        (info.network.is_some(), Feature::Network),
        (!info.gpus.is_empty(), Feature::NodeGpus),
        // The first version is not encoded, so only a later one is a new field.
        (info.level > DataFormat::FIRST, Feature::AgentVersion),
    ]))
}

pub(crate) fn of_node_status(changes: &[NodeChange]) -> Option<Feature> {
    changes.iter().any(|change| change.silent_since.is_some()).then_some(Feature::UnreachableSince)
}

pub(crate) fn of_node_update(update: &NodeUpdate) -> Option<Feature> {
    Feature::newest(Feature::used([(update.shutdown, Feature::ShutdownDrain), (update.until_return, Feature::DrainUntilReturn)]))
}

pub(crate) fn of_report(epoch: Option<Epoch>, reports: &[InstanceReport]) -> Option<Feature> {
    let of_one = |report: &InstanceReport| {
        Feature::used([
            (report.health.as_ref().is_some_and(|health| health.unproven.is_some()), Feature::Evidence),
            (report.obstacle.is_some() || report.pull.is_some(), Feature::TypedCauses),
            (report.memory_kills > 0, Feature::Problems),
            (report.local_image, Feature::JobImages),
            (report.interruption.is_some(), Feature::Interruptions),
            (report.process_ended || !report.volumes.is_empty(), Feature::DataReport),
            (report.prepared, Feature::PreparedReport),
            (matches!(report.outcome(), Some(ExitOutcome::CommandError { .. })), Feature::CommandError),
            (report.cut_off, Feature::DisconnectReport),
            (report.outcome() == Some(&ExitOutcome::Unknown(UnknownExit::VmLost)), Feature::VmLost),
        ])
    };
    Feature::newest(reports.iter().flat_map(of_one).chain(epoch.map(|_| Feature::ReportEpoch)))
}

pub(crate) fn of_plan(actions: &[Action]) -> Option<Feature> {
    Feature::newest(actions.iter().filter_map(Action::required_feature))
}

impl Action {
    /// Has no default, so that each new action needs a decision.
    fn required_feature(&self) -> Option<Feature> {
        match self {
            Self::CreateInstance { hold: true, .. } | Self::ReleaseInstance { .. } => Some(Feature::Hold),
            Self::SetStatus { verdict: Some(_), .. } => Some(Feature::Verdicts),
            Self::ExpireJob { .. } => Some(Feature::JobRetention),
            Self::StepCanary { .. } => Some(Feature::Canaries),
            Self::ForgiveInstance { .. } => Some(Feature::RestartsPerSlot),
            Self::AdvanceSchedule { .. } | Self::ExpireRun { .. } => Some(Feature::Schedules),
            Self::NotePlacement(note) => {
                let reasons = note.failure.iter().flat_map(|failure| &failure.reasons).map(|one| &one.reason);
                Feature::newest(reasons.filter_map(|reason| match reason {
                    Data { .. } | Writer | Disk => Some(Feature::DataPlacement),
                    Network => Some(Feature::NetworkPlacement),
                    Kept => Some(Feature::KeptCapacity),
                    NodeLimit => Some(Feature::NodeInstanceLimit),
                    _ => None,
                }))
            }
            Self::CreateInstance { hold: false, .. }
            | Self::SetGoal { .. }
            | Self::LoseInstance { .. }
            | Self::DropMove { .. }
            | Self::ForgetInstance { .. }
            | Self::SetStatus { verdict: None, .. }
            | Self::ForgiveRestarts { .. }
            | Self::NoteRollout { .. }
            | Self::EndRollout { .. }
            | Self::ForgetDeployment { .. }
            | Self::Autoscale { .. } => None,
        }
    }
}

impl State {
    pub fn cluster_version(&self) -> DataFormat {
        self.level
    }

    /// Whether all control nodes support a feature. Only this answer may decide what a log entry does, because it is the same on
    /// control nodes of different releases.
    pub fn has(&self, feature: Feature) -> bool {
        self.level.has(feature)
    }

    /// The cluster has [`Feature::DataSafety`].
    pub fn protects_data(&self) -> bool {
        self.has(Feature::DataSafety)
    }

    /// Rejects a command that requires a higher cluster version. Returns None if the command is allowed. Such a command never
    /// enters the log, so the refusal is not stored.
    pub fn check_version(&self, command: &Command) -> Option<Refusal> {
        self.check_feature(command.required_feature()?)
    }

    /// The refusal for a feature that the cluster version lacks.
    pub fn check_feature(&self, feature: Feature) -> Option<Refusal> {
        let missing = Some(feature).filter(|feature| !self.has(*feature))?;
        let message = format!(
            "{} requires cluster level {}, but the cluster has level {}: install this release on every control node; \
             `ring cluster status` lists those without it",
            missing.name(),
            missing.version(),
            self.level
        );
        Some(Refusal::new(RefusalCode::Conflict, message))
    }
}
