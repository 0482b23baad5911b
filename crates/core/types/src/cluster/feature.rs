//! The features that need a cluster version. No other file of the product contains a version number.

use crate::ingress::RouteDefinition;
use crate::{BackupMode, DataFormat, MountSpec, Prerequisite, Probe, RestartOn, Specification};

/// Declares [`Feature`]. A row is `Variant = "name in error messages";`, in the block of its cluster version.
macro_rules! features {
    ($($version:literal { $($(#[$doc:meta])* $feature:ident = $name:literal;)* })*) => {
        /// Something that older releases cannot read, or compute differently. Code asks [`DataFormat::has`] before it uses one.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum Feature {
            $($(#[doc = concat!("From version ", $version, ": ", $name, ".")] $(#[$doc])* $feature,)*)*
        }

        impl Feature {
            /// All features, from the oldest version to the newest.
            pub const ALL: &'static [Self] = &[$($(Self::$feature,)*)*];

            /// The first cluster version with the feature.
            pub const fn version(self) -> DataFormat {
                match self {
                    $($(Self::$feature)|* => DataFormat($version),)*
                }
            }

            /// The subject of the message that rejects the feature in an older cluster.
            pub const fn name(self) -> &'static str {
                match self {
                    $($(Self::$feature => $name,)*)*
                }
            }
        }
    };
}

features! {
    2 {
        /// The node stores the newest version that its agent supports.
        AgentVersion = "the level of an agent";
        UnreachableSince = "the last heartbeat of a node";
        DrainUntilReturn = "a drain that ends when the agent starts again";
        StopOnDisconnect = "stop_on_disconnect";
        DisconnectReport = "a stop after a lost connection";
        VmLost = "an exit status of a lost virtual machine";
    }
    3 {
        /// The state drops a delayed report from an earlier registration of the node.
        ReportEpoch = "a report with an epoch";
        LastContact = "the last contact of a reachable node";
        /// A finished job receives no more instances.
        FinalJobs = "a final result of a job";
    }
    4 {
        NamespaceSecurity = "the security level of a namespace";
        Schedules = "a schedule";
        ParallelJobs = "a parallel job";
        ConcurrencyGroups = "a concurrency group";
        ContainerOptions = "a container option such as gpus, devices or cap_add";
        NodeGpus = "a node with GPUs";
        Network = "the cluster network";
        AllowFrom = "network.allow_from";
        Ingress = "the ingress";
        Routes = "a route";
        Scale = "scaling without a manifest";
        BinaryConfigs = "a config with binary contents";
        RolloutOnChange = "on_change: rollout";
        Hold = "preparing instances before the old ones stop";
        PreparedReport = "a report about a prepared instance";
        CommandError = "an exit status with a command error";
        /// Without this request, a new password ends only login sessions.
        RevokeTokens = "revoking API tokens with a new password";
        RestartsPerSlot = "a restart count for each slot";
        /// All instances of a deployment use the first reported digest.
        PinnedImages = "a pinned image digest";
        /// Before, hosts stored the data under the namespace and the name.
        VolumesById = "a volume that is stored under its id";
        /// Such a volume belongs to one instance, so it does not prevent an overlap of old and new instances.
        PrivateUnnamedVolumes = "a private volume without a name";
        /// A control node and a node have the same name only if they are one host.
        UniqueHostNames = "a unique name for each host";
        /// A rollback keeps the number of replicas unless that adds a violation.
        ToleratedViolations = "a rollback to a specification with violations";
    }
    5 {
        /// Slots stay with their data, and the state counts failed starts.
        DataSafety = "the protection of workload data";
        RescheduleWithData = "on_node_loss: reschedule for a worker with data";
        SharedMounts = "shared: true";
        DataPlacement = "placement by data or disk";
        DataReport = "a report about anonymous volumes or an ended process";
        DiskPressure = "a node with disk pressure";
        RuntimeOutages = "the outage of a runtime";
        StopAndStart = "stopping and starting a deployment";
        NodeHosts = "the host of a node";
        NodeReplacement = "replacing a node";
        RoutePorts = "a setting for the ports of routes";
        TrustedHeaders = "a list of trusted headers";
        SmallerNetworkRanges = "the smaller default ranges of the cluster network";
        /// Before, the state stored the English text.
        RefusalReasons = "a refusal with a reason and arguments";
        PlainObjects = "a log entry for an object of a plain kind";
        UpdatePolicy = "the field update";
        /// The deadline of an update starts again with its first instance, which may have waited for a job.
        DeadlineAfterDependencies = "a deadline that excludes dependencies";
        /// A restart that resolves the tag to another digest is a version too.
        RollbackDigest = "a rollback to an image digest";
        NothingToUndo = "the rejection of a rollback after a failed update";
        JobParallelismInPlace = "a change of the parallelism of a job in place";
        /// Before, only the leader restarted such a worker, after the apply.
        RestartInApply = "a restart for on_change: rollout in an apply";
        Releases = "a release";
        Canaries = "a canary";
        LogPolicy = "the field logs";
        ReplicaVolumes = "per_replica: true";
        Transfers = "copying the data of a volume";
        Backups = "a backup";
        StoredImages = "an image that the cluster stores";
        Uploads = "an uploaded folder";
        CreatedFolders = "create: true";
        FileModes = "the mode of a mounted file";
        ProcessOptions = "a field such as entrypoint, working_dir or user";
        ExecChecks = "a health check with a list as its command";
        ImageChecks = "the health check of an image";
        Aliases = "network.aliases";
        StableNames = "network.resolve";
        EveryNode = "replicas: all";
        NodeGroups = "placement.group";
        RestartOn = "restart.on";
        StartedCondition = "the condition started";
        KeepAnonymous = "anonymous_volumes: keep";
        PortForwarding = "port forwarding";
        RouteRules = "a rule of a route";
        InstanceTls = "TLS to instances";
        /// A worker keeps the age of a contested route through its updates.
        RouteAges = "the age of a route from a manifest";
        NetworkFaults = "a node with blocked traffic";
        /// Before, a node with a broken cluster network got instances without an address.
        NetworkPlacement = "placement by the state of the cluster network";
        DnsZones = "a DNS zone for certificates";
        TrustRules = "a trust rule";
        HeartbeatPause = "fewer heartbeats in a large cluster";
        JobRetention = "a retention for finished jobs";
        /// Before, the digest was one hash of all rows in their order.
        RowDigests = "a state digest from the hashes of single rows";
    }
    6 {
        /// Before, the state distrusted an old ledger only for jobs.
        UncertainWorkers = "an unknown end of a worker that may have started";
        /// Before, an instance above the replicas could take a lower slot and replace its data.
        SlotsKeepData = "slots that keep their data when the replicas decrease";
        /// Before, a restart took the instances of a deleted parent for a sign that its own volumes were known.
        RestartsAwaitVolumes = "restarts that wait for the volumes of a version without a parent";
        /// Before, a third version could take an unready second one for the version to return to, and the first one was deleted.
        LastGoodVersion = "corrections of an update that keep the version before it";
        /// Before, an apply after the deletion of the old version dropped the volumes that a failed update still had.
        VolumesOfFailedUpdates = "new workers that continue with the volumes of a failed update";
        /// The leader stores the result of each deployment. A version that has never been ready is no target of a rollback.
        Verdicts = "a verdict";
        /// The report says which check or port of a route has not passed.
        Evidence = "a report about missing evidence";
        DeployedCondition = "the condition deployed";
        RerunInApply = "running finished jobs again in an apply";
        /// Before, only the jobs of a release did.
        JobsRunToEnd = "replaced jobs that run to their end";
        /// A version keeps the values with which it was applied.
        SecretsInApply = "values of secrets in an apply";
        /// A release stores its files and its failed member, and the leader watches it after its success.
        WatchedReleases = "watching a release after its success";
        /// Reports have the obstacle of a start and the progress of a pull, and transfers say whether they have found damage.
        TypedCauses = "the typed cause of a failure";
        /// Before, agents reported the end of an interrupted process as unknown.
        Interruptions = "an interruption by the host";
        ShutdownDrain = "a drain for the shutdown of a host";
        KeptCapacity = "capacity that is kept for another deployment";
        NodeInstanceLimit = "a node with a limit of instances";
        /// The state, the hosts and the backups record which data a volume has.
        VolumeLineage = "the identity of the data of a volume";
        /// Before, a rollback restored the backup policy, and a shorter retention applied at once.
        GuardedRetention = "the confirmation of a retention";
        DumpLimit = "max_pause for a dump";
        BucketOptions = "a certificate authority or virtual hosts for a bucket";
        RestoreModes = "a drill, or a restore without the former hosts";
        SlotHostNames = "a host name that a slot keeps";
        StartInterval = "start_interval";
        RoundRobin = "network.round_robin";
        OneOffJobs = "a job with the settings of another deployment";
        PartialReleases = "a release of single services";
        /// The leader stores the transitions of problems, and the state keeps a timeline.
        Problems = "an alert or a silence";
        UnavailablePage = "unavailable_page";
        /// Control nodes pace new sessions, and keep the open ones through an election.
        SessionAdmission = "sessions that wait for their turn";
        /// Before, a change with the old password could overwrite a newer one.
        ConditionalUserUpdates = "a change of an unchanged user";
        /// A deployment takes the digest of a job that it waits for. Reports say whether a registry has the image.
        JobImages = "the image of a dependency";
    }
}

impl Feature {
    /// The features whose condition holds.
    pub fn used<const N: usize>(features: [(bool, Self); N]) -> impl Iterator<Item = Self> {
        features.into_iter().filter_map(|(is_used, feature)| is_used.then_some(feature))
    }

    /// The feature with the highest version. Among equal ones it is the first.
    pub fn newest(features: impl IntoIterator<Item = Self>) -> Option<Self> {
        features.into_iter().reduce(|newest, next| if next.version() > newest.version() { next } else { newest })
    }
}

impl DataFormat {
    /// The version of the newest feature that this release knows.
    pub const NEWEST: Self = Feature::ALL[Feature::ALL.len() - 1].version();

    /// Whether a cluster or an agent with this version supports the feature.
    pub const fn has(self, feature: Feature) -> bool {
        self.0 >= feature.version().0
    }

    /// The lowest version that supports all these features.
    pub fn required_for(features: impl IntoIterator<Item = Feature>) -> Self {
        Feature::newest(features).map_or(Self::FIRST, Feature::version)
    }
}

impl Specification {
    /// The features that the specification uses, possibly with repetitions.
    // The pattern has no `..`, so that a new field does not compile without a decision about its version.
    pub fn features(&self) -> impl Iterator<Item = Feature> {
        let Self {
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
            health_checks,
            config: _,
            network: _,
            autoscale: _,
            placement: _,
            restart: _,
            timeout: _,
            retries: _,
            depends_on,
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
            update,
            logs,
            process,
            aliases,
            stable_name,
            every_node,
            node_group,
            restart_on,
            keep_anonymous,
            round_robin,
            one_off,
        } = self;
        let parts = volumes.iter().flat_map(mount_features).chain(routes.iter().flat_map(RouteDefinition::features));
        let parts = parts.chain(health_checks.iter().flat_map(check_features)).chain(update_features(update.as_ref()));
        parts.chain(depends_on.iter().filter_map(|one| condition_feature(one.condition))).chain(Feature::used([
            (schedule.is_some(), Feature::Schedules),
            (parallel.is_some(), Feature::ParallelJobs),
            (concurrency.is_some(), Feature::ConcurrencyGroups),
            (!allow_from.is_empty(), Feature::AllowFrom),
            (!routes.is_empty(), Feature::Routes),
            (container.is_some(), Feature::ContainerOptions),
            (stop_on_disconnect.is_some(), Feature::StopOnDisconnect),
            (*reschedule_with_data, Feature::RescheduleWithData),
            (!logs.is_default(), Feature::LogPolicy),
            (self.stored_image().is_some(), Feature::StoredImages),
            (!process.is_default(), Feature::ProcessOptions),
            (!aliases.is_empty(), Feature::Aliases),
            (*stable_name, Feature::StableNames),
            (*every_node, Feature::EveryNode),
            (node_group.is_some(), Feature::NodeGroups),
            (*restart_on != RestartOn::Always, Feature::RestartOn),
            (*keep_anonymous, Feature::KeepAnonymous),
            (*round_robin, Feature::RoundRobin),
            (one_off.is_some(), Feature::OneOffJobs),
        ]))
    }
}

fn check_features(check: &crate::CheckSpec) -> impl Iterator<Item = Feature> {
    Feature::used([
        (matches!(check.kind, Probe::Exec { .. }), Feature::ExecChecks),
        (check.kind == Probe::Image, Feature::ImageChecks),
        (check.start_interval.is_some(), Feature::StartInterval),
    ])
}

fn update_features(update: Option<&crate::UpdatePolicy>) -> impl Iterator<Item = Feature> {
    Feature::used([
        (update.is_some(), Feature::UpdatePolicy),
        (update.is_some_and(|one| one.canary.is_some()), Feature::Canaries),
    ])
}

const fn condition_feature(condition: Prerequisite) -> Option<Feature> {
    match condition {
        Prerequisite::Completed | Prerequisite::Running => None,
        Prerequisite::Started => Some(Feature::StartedCondition),
        Prerequisite::Deployed => Some(Feature::DeployedCondition),
    }
}

fn mount_features(mount: &MountSpec) -> impl Iterator<Item = Feature> {
    let MountSpec {
        kind: _,
        source: _,
        destination: _,
        key: _,
        driver: _,
        permission: _,
        rollout_on_change,
        shared,
        per_replica,
        backup,
        mode,
        upload,
        create,
    } = mount;
    Feature::used([
        (*rollout_on_change, Feature::RolloutOnChange),
        (*shared, Feature::SharedMounts),
        (*per_replica, Feature::ReplicaVolumes),
        (backup.is_some(), Feature::Backups),
        (backup.as_ref().is_some_and(|policy| policy.mode == BackupMode::Dump && policy.max_pause.is_some()), Feature::DumpLimit),
        (mode.is_some(), Feature::FileModes),
        (upload.is_some(), Feature::Uploads),
        (*create, Feature::CreatedFolders),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Kind, Name, RuntimeKind, Schedule, Span};

    #[test]
    fn the_features_are_ordered_by_version() {
        assert!(Feature::ALL.is_sorted_by_key(|feature| feature.version()));
        assert!(Feature::ALL.iter().all(|feature| DataFormat::NEWEST.has(*feature) && !DataFormat::FIRST.has(*feature)));
    }

    #[test]
    fn a_specification_requires_the_version_of_its_newest_feature() {
        let name = Name::new("web").unwrap();
        let mut spec = Specification::new(name.clone(), name, Kind::Job, RuntimeKind::Docker, "web");
        assert_eq!(DataFormat::required_for(spec.features()), DataFormat::FIRST);
        spec.stop_on_disconnect = Some(Span::seconds(30));
        assert_eq!(DataFormat::required_for(spec.features()), DataFormat(2));
        spec.schedule = Some(Schedule::new("@daily"));
        spec.allow_from = vec!["*".to_owned()];
        assert_eq!(Feature::newest(spec.features()), Some(Feature::Schedules));
        spec.reschedule_with_data = true;
        assert_eq!(DataFormat::required_for(spec.features()), DataFormat(5));
    }
}
