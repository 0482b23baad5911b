//! All reasons for which the state machine rejects a command, with the texts that readers see.
//!
//! A row is `NUMBER Name { arguments } Code "text";`. The state stores the number, the arguments in this order, and the code, so
//! these never change. A text can change in any release, because it is not stored. It names the object and the next step.
//!
//! A `deployment`, `owner`, `secret`, `config` or `volume` is `NAMESPACE/NAME`. An `owner` can be in a namespace that the caller
//! may not read, so the REST API hides it.

use std::fmt;

use super::RefusalCode;
use super::phrases::{contents, list_command, noun, other_certificate, plan_problem, taken_host, taken_route};

macro_rules! reasons {
    ($($number:literal $name:ident { $($argument:ident),* } $code:ident $text:literal $(, $value:expr)*;)*) => {
        /// Why the state machine has rejected a command. `Display` gives the text for users, which must not enter the state.
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[repr(u32)] // With discriminants, the compiler rejects a repeated number.
        pub enum RefusalReason {
            $($name { $($argument: String),* } = $number,)*
        }

        impl RefusalReason {
            /// The kind of the rejection.
            pub const fn code(&self) -> RefusalCode {
                match self {
                    $(Self::$name { .. } => RefusalCode::$code,)*
                }
            }

            /// The stored form: the number and the arguments.
            pub fn to_parts(&self) -> (u32, Vec<String>) {
                match self {
                    $(Self::$name { $($argument),* } => ($number, vec![$($argument.clone()),*]),)*
                }
            }

            /// The value of the argument with this name.
            pub fn argument(&self, name: &str) -> Option<&str> {
                let arguments: &[(&str, &String)] = match self {
                    $(Self::$name { $($argument),* } => &[$((stringify!($argument), $argument)),*],)*
                };
                arguments.iter().find(|(own, _)| *own == name).map(|(_, value)| value.as_str())
            }

            /// Reads the stored form. None for an unknown number, or for another count of arguments.
            pub fn from_parts(number: u32, arguments: &[String]) -> Option<Self> {
                match (number, arguments) {
                    $(($number, [$($argument),*]) => Some(Self::$name { $($argument: $argument.clone()),* }),)*
                    _ => None,
                }
            }

            /// One value of each reason. `argument` supplies the value for the name of an argument.
            pub fn examples(argument: &dyn Fn(&str) -> String) -> Vec<Self> {
                vec![$(Self::$name { $($argument: argument(stringify!($argument))),* }),*]
            }
        }

        impl fmt::Display for RefusalReason {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$name { $($argument),* } => write!(f, $text $(, $value)*),)*
                }
            }
        }
    };
}

reasons! {
    // All kinds of objects. `kind` is `Table::object_name`.
    1 NotFound { kind, name } NotFound "{} '{name}' not found; see `{}`", noun(kind), list_command(kind);
    2 Exists { kind, name } Conflict "{} '{name}' exists already; use it, or choose another name", noun(kind);
    3 IdTaken { kind, id } Conflict "{} id {id} is taken; send the request again with a new id", noun(kind);
    4 IdExists { kind, id } Conflict "{} '{id}' exists already; see `{}`", noun(kind), list_command(kind);

    // The cluster and its control nodes.
    100 AlreadyInitialised {} Conflict "the cluster is already initialised; add further hosts with `ring cluster join`";
    101 NotInitialised {} Invalid "the cluster is not initialised; run `ring cluster init` first";
    102 GenerationNotNewer { generation } Invalid "the cluster already has generation {generation}; run the recovery again";
    103 MemberIdReused { id } Invalid "the id {id} may already belong to another control node; run the recovery again";
    104 MemberNotFound { id } NotFound "control node {id} not found; see `ring cluster members`";
    105 JoinTokenUnknown {} Forbidden "the join token is not known to this cluster; create one with `ring cluster token create`";
    106 JoinTokenRevoked {} Forbidden "the join token has been revoked; create one with `ring cluster token create`";
    107 JoinTokenExpired { at } Forbidden "the join token expired at {at}; create one with `ring cluster token create`";
    108 JoinTokenUsedUp {} Forbidden "the join token has been used up; create one with `ring cluster token create`";
    109 JoinTokenForAgents {} Forbidden
        "the join token admits agents only, not control nodes; create one with `ring cluster token create --role control`";
    110 JoinTokenForControlNodes {} Forbidden
        "the join token admits control nodes only, not agents; create one with `ring cluster token create --role agent`";
    111 JoinTokenForOtherNode { node } Forbidden
        "the join token cannot replace node {node}; create one with `ring cluster token create --replace {node}`";

    // Nodes.
    200 DrainedAndSchedulable { node } Invalid "node '{node}' cannot be drained and uncordoned at once; request one of the two";
    201 NodeNotUnreachable { node } Conflict
        "node '{node}' is not unreachable, so it cannot be declared lost; move its instances with `ring node drain {node}`";
    202 OutdatedReport { node } Conflict
        "the report is from an earlier registration of node {node}; the agent must register again";
    203 RegistrationWithoutHost { node } Stale "the registration of node '{node}' names no host; the agent must register again";
    204 NodeReplaced { node } Forbidden
        "another host has replaced node '{node}'; move the data directory of this host aside, and join with a new token";
    205 DataDirectoryCopied { node } Conflict
        "the data directory is a copy that may lack changes of node '{node}'; move it aside and join with a new token, or \
         continue as this node with its volumes: ring cluster token create --replace {node}";
    206 WaitsUntilUnreachable { node } Conflict
        "node '{node}' is registered from another host or boot; waiting until it is unreachable";
    207 WaitsUntilLost { node } Conflict "node '{node}' is registered from another host or boot; waiting until it is lost";
    208 HostIsControlNode { node, member } Conflict
        "the host of node '{node}' is still a control node; remove that role first: ring cluster remove {member}";
    209 TooManyMigrations { limit } Invalid "a rebalance can move at most {limit} instances; split it into several requests";

    // Users, keys and the certificate authority.
    300 LastAdminDemoted { user } Conflict
        "user '{user}' is the last admin and cannot be demoted; give another user the role admin first";
    301 LastAdminDeleted { user } Conflict
        "user '{user}' is the last admin and cannot be deleted; give another user the role admin first";
    302 TokenExpired { token } Invalid "token '{token}' has expired; create a new one with `ring token create`";
    303 ConcurrentKeyRotation {} Conflict "another request has just rotated the data key; see `ring secret rotate-key --status`";
    304 TooManyDataKeys { count, limit } LimitReached
        "{count} data keys are in use, and the limit is {limit}; wait until `ring secret rotate-key --status` shows that the \
         rotation is complete";
    305 DataKeyDeleted {} Stale "the data key was rotated during the request; send the request again";
    306 CaRotationRunning {} Conflict
        "a rotation of the certificate authority is in progress; `ring cluster status` lists the hosts that it waits for";
    307 CaRotationAdvanced {} Conflict
        "the rotation of the certificate authority has already left this phase; see its progress with `ring cluster status`";
    308 CaRotationUnconfirmed { count } Invalid
        "the rotation of the certificate authority still waits for {count} of the hosts; start those that `ring cluster status` \
         lists, or exclude them with `ring cluster ca rotate --force`";
    309 UserChanged { user } Stale
        "another request has just changed user '{user}', so this password was not set; log in with the current one";

    // Namespaces, secrets, configs and volumes. A `user` is a deployment in the same namespace.
    400 NamespaceNotEmpty { namespace, counts } Conflict
        "namespace '{namespace}' still has {}; delete those first", contents(counts);
    401 SecretReplaced { secret } Conflict "another request has just created secret '{secret}'; send the request again";
    402 SecretInUse { secret, user } Conflict "secret '{secret}' is used by deployment '{user}'; use force to delete it";
    403 SecretUsedByIngress { secret } Conflict "secret '{secret}' is used by the ingress settings; use force to delete it";
    404 ConfigInUse { config, user } Conflict "config '{config}' is used by deployment '{user}'; use force to delete it";
    405 VolumeInUse { volume, user } Conflict "volume '{volume}' is used by deployment '{user}'; use force to delete it";
    406 VolumeInUseUntilStopped { volume, user } Conflict
        "volume '{volume}' is used by deployment '{user}', which has not stopped yet; use force to delete it";
    407 VolumeSourceMismatch { volume } Invalid
        "volume '{volume}': with the driver nfs, set a source and no node; with the driver local, set no source";
    420 SecretRotated { secret, namespace, name } Conflict
        "secret '{secret}': `ring secret create` has replaced the value that this apply contains; write the new value into its \
         file or variable, or first return to the old one with `ring secret create {name} -n {namespace}`";

    // Deployments.
    500 TooManyDeployments { count, limit } LimitReached
        "the manifest has {count} deployments, and the limit is {limit}; split it into several manifests";
    501 DeploymentRepeated { deployment } Conflict "deployment '{deployment}' is in the manifest twice; remove or rename one";
    502 DependencyCycle { names } Conflict "these deployments wait for each other: {names}; remove one entry of depends_on";
    503 RestartDuringUpdate { deployment } Conflict
        "deployment '{deployment}' is being updated: wait for the update, or cancel it with `ring deployment \
         rollback {deployment}`";
    504 StopDuringUpdate { deployment } Conflict
        "deployment '{deployment}' is being updated: wait for the update, or cancel it with `ring deployment \
         rollback {deployment}`";
    505 NoPreviousVersion { deployment } Invalid
        "deployment '{deployment}' has no previous version, because it was never changed; apply the manifest that you want";
    506 FailedUpdate { id, current } Conflict "deployment '{id}' is an update that failed; use the current version {current}";
    507 FailedUpdateOnly { id } Conflict "deployment '{id}' is an update that failed; apply its manifest again";
    508 ScaleOldVersion { deployment, id, current } Conflict
        "deployment '{deployment}': {id} is not the current version: scale {current} instead";
    509 OldVersion { deployment, id, current } Conflict
        "deployment '{deployment}': {id} is not the current version: use {current}";
    510 ScaleJob { deployment } Invalid
        "deployment '{deployment}' is a job, which has no replicas: set completions and parallelism in its manifest";
    511 ScaleAutoscaled { deployment } Invalid
        "deployment '{deployment}': autoscaling sets its replicas: change autoscale in its manifest";
    512 NoSlotWaits { deployment } Invalid
        "deployment '{deployment}' has no slot that waits for its data: if the node with the data will not return, declare it \
         lost with `ring node lost NODE` first; after a replacement of that node, wait until `ring status` shows the missing data";
    513 SlotDoesNotWait { deployment, slot } Invalid
        "deployment '{deployment}' has no slot {slot} that waits for its data: if the node with the data will not return, \
         declare it lost with `ring node lost NODE` first; to empty a member with `per_replica`, stop its slot first";
    514 VolumeStillShared { deployment, volume } Conflict
        "deployment '{deployment}' still uses volume '{volume}': run `ring stop {deployment}` first";
    515 NothingToUndo { deployment, id } Invalid
        "deployment '{deployment}' has nothing to undo, because its last update has failed and the version before it has \
         stayed; if that version has no instances, use `ring start` or `ring scale`; to go back further, \
         delete that update with `ring rm {id}` and repeat the rollback";
    516 RollbackRepeatsWork { deployment } Invalid
        "a rollback of '{deployment}' would run its earlier version again, on the present data; if you want that, apply its \
         manifest";
    517 BuildWithoutJob { deployment, job } Invalid
        "deployment '{deployment}' would get a build with which its dependency '{job}' has not run; apply both together, or \
         the dependency first";
    518 RerunKeepsBuild { job } Invalid
        "job '{job}' would repeat its present build, because its node does not pull an image that it has; for a new build, set \
         `pull_policy: always` in a Compose file or `image_pull_policy: Always` in a manifest, and apply that first; to repeat \
         this build, run `ring deployment rerun {job}`";

    // Canaries.
    536 CanaryCannotOverlap { deployment } Invalid
        "deployment '{deployment}': update.canary: the new version cannot run beside the current one, because of writable data, \
         the host network, stop_on_disconnect or update.order; apply this version without update.canary";
    538 NoCanary { deployment, id } Conflict
        "deployment '{deployment}': version {id} is not a canary that waits for its promotion; see \
         `ring deployment events {id}`";
    539 CanaryNotReady { deployment, ready, replicas } Conflict
        "deployment '{deployment}': only {ready} of {replicas} instances of its canary are ready; wait for the others, and \
         promote it again";
    540 ScaleEveryNode { deployment } Invalid
        "deployment '{deployment}' has replicas: all, so its nodes set the number: change replicas or placement in its manifest";

    // Jobs and schedules.
    601 JobNotEnded { deployment } Invalid
        "job '{deployment}' has not ended: wait for it with `ring deployment wait {deployment}`, or delete it";
    602 RerunSchedule { deployment } Invalid
        "job '{deployment}' has a schedule: start a run with `ring schedule run {deployment}`";
    603 StopSchedule { deployment } Invalid
        "job '{deployment}' has a schedule: pause it with `ring schedule suspend {deployment}`";
    604 StartJob { deployment } Invalid
        "deployment '{deployment}' is a job: run it again with `ring deployment rerun {deployment}`";
    605 NotParallel { deployment } Invalid "deployment '{deployment}' is not a parallel job: omit --failed";
    606 NoFailedIndex { deployment } Invalid "deployment '{deployment}' has no failed index: omit --failed to repeat all indexes";
    607 RunWasReplaced { deployment } Invalid
        "deployment '{deployment}' was stopped for a later run: omit --failed to repeat all indexes";
    608 NoSchedule { deployment } Invalid "deployment '{deployment}' has no schedule: add the field schedule to its manifest";
    609 RunOverlaps { deployment, run } Conflict
        "cannot start a run of job '{deployment}': run '{run}' has not ended, and overlap is skip: wait, or \
         delete the earlier run";
    610 TooManyRuns { deployment, count } Conflict
        "cannot start a run of job '{deployment}': {count} earlier runs have not ended, which is the limit: wait, or delete some";
    611 RunIdTaken { deployment, id } Conflict
        "cannot start a run of job '{deployment}': deployment id {id} is taken; send the request again with a new id";
    612 InvalidRunName { deployment, run } Conflict
        "cannot start a run of job '{deployment}': '{run}' is not a valid name; give the job a shorter name";

    // The cluster network.
    700 InvalidAddressPlan { range, node_prefix, example } Invalid
        "cluster network: {}", plan_problem(range, node_prefix, example);
    701 RangeInUse {} Conflict
        "cluster network: range: instances use the current range; run `ring network disable`, restart them, and try again";
    702 RangeOverlaps { range, used, node } Conflict
        "cluster network: range: {range} overlaps {used} of node '{node}'; choose another range";

    // The ingress. An `index` is the position in the list of the manifest.
    800 IngressNodeJoining { node } Conflict
        "node '{node}': ingress: the agent has not registered; start it, and try again";
    801 CertificateChanged { host } Stale "certificate '{host}' has changed; read it again";
    802 CertificateWithoutRoute { host } NotFound
        "certificate '{host}' not found: no route with TLS has this host; see `ring certificate list`";
    803 CertificateFromSecret { host, secret } Invalid "certificate '{host}' comes from secret '{secret}'; update that secret";
    804 HostTaken { deployment, index, host, owner } Conflict
        "deployment '{deployment}': routes[{index}]: {}", taken_host(host, owner);
    805 RouteTaken { deployment, index, route, owner } Conflict
        "deployment '{deployment}': routes[{index}]: {}", taken_route(route, owner);
    806 OtherCertificate { deployment, index, host, owner } Conflict
        "deployment '{deployment}': routes[{index}]: {}", other_certificate(host, owner);
    807 TooManyRoutes { deployment, limit } LimitReached
        "deployment '{deployment}': routes: a cluster can have at most {limit} routes; remove unused routes";
    808 TooManyTcpRoutes { deployment, limit } LimitReached
        "deployment '{deployment}': routes: a cluster can have at most {limit} TCP routes; remove unused routes";
    809 PortNotAllowed { deployment, index, port, allowed } Conflict
        "deployment '{deployment}': routes[{index}].listen: port {port} is not among the ports for routes ({allowed}); choose \
         one of them, or ask an administrator to add it with `ring ingress configure --tcp-ports`";
    810 PortOfControlNode { deployment, index, port } Conflict
        "deployment '{deployment}': routes[{index}].listen: a control node uses port {port}; choose another port";
    811 PortPublished { deployment, index, port, owner } Conflict
        "deployment '{deployment}': routes[{index}].listen: deployment '{owner}' publishes port {port}; choose another port";
    812 PortRouted { deployment, index, port, owner } Conflict
        "deployment '{deployment}': ports[{index}].published: deployment '{owner}' has a route on port {port}; \
         choose another port";
    851 PasswordWithoutTls { deployment, index } Conflict
        "deployment '{deployment}': routes[{index}].basic_auth: browsers would send the password without TLS; remove \
         `tls: false`, or name the load balancer that has the certificate with `ring ingress configure --trusted-proxies`";
    860 DnsZoneExists { zone } Conflict "DNS zone '{zone}' already exists; to change it, add --replace";
    861 DnsZoneMissing { zone } NotFound "DNS zone '{zone}' does not exist; see `ring ingress dns-zone list`";
    862 TooManyDnsZones { limit } LimitReached
        "the cluster has {limit} DNS zones, which is the limit; remove one with `ring ingress dns-zone remove`";
    863 DnsHookUnusable { deployment } Invalid
        "hook: job '{deployment}' does not exist or has no schedule; apply a job with `schedule: \"@yearly\"` first";
    864 WildcardWithoutZone { deployment, index, host, namespace } Conflict
        "deployment '{deployment}': routes[{index}].host: a certificate for {host} needs a DNS zone that namespace \
         '{namespace}' may use; ask an administrator to run `ring ingress dns-zone add`, or set `certificate` or `tls: false`";

    // Webhooks.
    900 TooManyWebhooks { limit } LimitReached
        "a cluster can have at most {limit} webhooks; delete one with `ring webhook delete`";
    901 DeliveryNotFound { webhook, number } NotFound
        "delivery {number} of webhook '{webhook}' not found; see `ring webhook deliveries {webhook}`";
    902 DeliveryPending { delivery } Invalid
        "delivery '{delivery}' is still pending; repeat it only after it has become a dead letter";

    // Releases. A `release` is `NAMESPACE/NAME`.
    1000 ReleaseNotFound { release } NotFound "release '{release}' not found; see `ring release list`";
    1001 ReleaseNumberNotFound { release, number } NotFound
        "release '{release}' has no number {number}, or no longer keeps it; see `ring release list {release}`";
    1002 ReleaseChanged { release, expected, newest } Conflict
        "release '{release}': if_release is {expected}, but the newest number is {newest}; check the other change with \
         `ring release list`, and repeat the request with {newest} if it is still correct";
    1003 ReleaseWithoutDeployments { release } Invalid
        "release '{release}': deployments: the manifest has none; add one, or apply the manifest without a release";
    1004 ReleaseNamespaceDiffers { release, kind, name } Invalid
        "release '{release}': {kind} '{name}' is in another namespace; move it into a manifest with its own release";
    1005 MemberOfOtherRelease { deployment, release } Conflict
        "deployment '{deployment}' belongs to release '{release}'; continue that release with `--release`, apply it without the \
         deployment first, or delete the deployment";
    1006 NoRollbackTarget { release } Invalid
        "release '{release}' has nothing to undo, because no earlier release has succeeded; apply the manifest of the \
         version that you need";
    1007 ReleaseRunsAlready { release, number } Invalid
        "release '{release}' has nothing to undo, because its workers and configs equal those of number {number}; for \
         another version, apply its manifest, or look for its number in `ring release list {release}`";
    1008 RollbackLacksObject { deployment, number, kind, name } Conflict
        "deployment '{deployment}' of release {number} needs {kind} '{name}', which no longer exists; create it, or choose \
         another release";
    1009 ReleaseHasEnded { release, number, status } Invalid
        "release '{release}': number {number} has ended as {status}, so there is nothing to abort; see \
         `ring release list {release}`";
    1010 ReleaseWithoutCanary { release, number } Invalid
        "release '{release}': number {number} has no canary that waits for its promotion; see `ring release list {release}`";
    1011 NoTargetBeforeRollback { release, number } Invalid
        "release '{release}' has nothing to undo, because number {number} is a rollback, and the history has no success before \
         the version that it restores; choose a number from `ring release list {release}`, or apply a manifest";
    1100 MountWithoutTarget { deployment, target } Invalid
        "deployment '{deployment}': backup.target '{target}' does not exist; create it with `ring backup target create {target}`";
    1101 MountOfRemoteVolume { deployment, volume } Invalid
        "deployment '{deployment}': per_replica and backup need local volumes, but '{volume}' is on a file server; use another \
         source";
    1102 PerReplicaLeavesData { deployment, namespace, old, new } Conflict
        "deployment '{deployment}': the change of per_replica would replace volume '{old}' by the empty '{new}'; stop the \
         deployment and run `ring volume export {namespace}/{old} - | ring volume import {namespace}/{new} -`, or accept this \
         with `ring volume create {new} -n {namespace}`";
    1103 ReplicaVolumeTaken { deployment, volume, other } Conflict
        "deployment '{deployment}': volume '{volume}' belongs to one replica, but '{other}' writes to it too; use another source";
    1110 VolumeBusy { volume, kind } Conflict
        "the {kind} of volume '{volume}' is in progress; wait for its end, or run `ring volume cancel {volume}`";
    1111 VolumeNotLocal { volume } Invalid "volume '{volume}' is on a file server; use the tools of that server";
    1112 VolumeIsThere { volume } Invalid "volume '{volume}' is already on this node; choose another one from `ring node list`";
    1113 VolumeChanged { volume } Conflict "volume '{volume}' was replaced or moved in the meantime; try again";
    1114 VolumeHasData { volume } Conflict
        "volume '{volume}' already has data, which ring never overwrites; choose another name, or delete the volume first";
    1115 TransferNodeLost { node } Invalid
        "node '{node}' is lost or removed; bring it back, or get its volumes from backups with `ring volume restore --lost`";
    1117 TooManyTransfers { namespace, limit } LimitReached
        "namespace '{namespace}' has {limit} running or recent transfers, which is the limit; try again later";
    1118 TransferPhaseDiffers { kind, phase } Invalid "the {kind} is in the phase {phase}; see `ring volume transfers`";
    1119 FolderStays { deployment, folder } Invalid
        "deployment '{deployment}' also has data in the host folder {folder}, which would stay on its node; replace the folder \
         by a named volume, or set shared: true if its contents do not matter";
    1120 AnonymousVolumeStays { deployment, path } Invalid
        "deployment '{deployment}' also has an anonymous volume at {path}, which would stay on its node; mount a named volume \
         there first";
    1121 VolumeStays { deployment, volume } Invalid
        "deployment '{deployment}' also mounts volume '{volume}', which is on another node; choose the node of that volume";
    1122 WaitsForJob { deployment } Stale "waits until job '{deployment}' has ended; see `ring status {deployment}`";
    1123 WaitsForUpdate { deployment } Stale
        "waits until the update of '{deployment}' has ended; see `ring status {deployment}`";
    1124 WaitsForMembers { deployment } Stale
        "waits until the other replicas of '{deployment}' are ready; see `ring status {deployment}`";
    1125 WaitsForStop { deployment } Stale "waits until '{deployment}' has stopped; this takes up to its stop_grace";
    1130 TargetMissing { target } NotFound "backup target '{target}' does not exist; see `ring backup target list`";
    1131 TargetSuspended { target } Invalid
        "backup target '{target}' is suspended since the restore of the cluster; when the former cluster no longer runs, run \
         `ring backup target resume {target}`";
    1132 TargetExists { target } Conflict "backup target '{target}' already exists; to change it, add --replace";
    1133 TargetInUse { target, deployment } Conflict
        "deployment '{deployment}' stores backups in target '{target}'; change its manifest first, or add --force";
    1140 VolumeOutdated { volume } Invalid
        "volume '{volume}' is outdated, because the cluster was restored from an earlier snapshot; run `ring volume adopt {volume}`";
    1141 CopyIsMounted { volume, user } Conflict
        "deployment '{user}' mounts the former data as volume '{volume}'; delete it, or change its manifest first";
    1142 CopyIsApart { deployment, volume } Invalid
        "deployment '{deployment}' also mounts volume '{volume}', which is on another node; run `ring volume move {volume} NODE` \
         with the node of the copy first";
    1143 DataIsIntact { volume } Invalid
        "the data of volume '{volume}' is not lost, so nothing starts empty; let its node run the deployment, or run \
         `ring volume move {volume}`";
    1144 TargetInDrill { target } Invalid
        "this cluster is a drill, and writes nothing to backup target '{target}'; run the command in the real cluster";
    1145 NodeOfRealCluster { node } Invalid
        "this control node belongs to a drill, and node '{node}' to the real cluster; check the addresses of its control nodes";
    1146 CopyHasFormerName { volume, former } Invalid
        "the data of volume '{volume}' is stored under its former name; copy it with `ring volume export` and `ring volume import`, \
         or select it with `ring volume adopt {former}`";
    1150 SourceRuns { deployment } Conflict
        "'{deployment}' can still write to its data; run `ring stop {deployment}` first, or omit --with-data";
    1151 DataIsLent { deployment, job } Conflict
        "job '{job}' writes to the data of '{deployment}'; wait for its end, or run `ring stop {job}`";
    1152 SharedWithOmitted { kind, name, service } Conflict
        "{kind} '{name}' changes, but a release has only one version of it, and '{service}' uses it too; add {service} to the command";

    1200 ImageMissing { namespace, image } NotFound
        "namespace '{namespace}' has no image '{image}'; see `ring image list -n {namespace}`";
    1201 ImageInUse { namespace, image, user } Conflict
        "image '{image}' is needed by the {user}; delete that deployment first, or choose an unused image from \
         `ring image list -n {namespace}`";
    1202 TooManyImages { namespace, limit } LimitReached
        "namespace '{namespace}' has {limit} images, which is the limit; remove some with `ring image delete`";

    1300 TrustRuleMissing { rule } NotFound "trust rule '{rule}' does not exist; see `ring trust list`";
    1301 TrustRuleExists { rule } Conflict "trust rule '{rule}' already exists; to change it, add --replace";
    1302 TrustRuleChanged { rule } Stale "trust rule '{rule}' has changed during the login; try again";
    1303 TooManyTrustRules { limit } LimitReached
        "the cluster has {limit} trust rules, which is the limit; remove some with `ring trust delete`";
    1304 TooManyTrustTokens { rule, limit } LimitReached
        "trust rule '{rule}' has {limit} valid tokens, which is the limit; try again later, or give the rule a shorter --ttl";

    1400 TooManySilences { limit } LimitReached
        "the cluster has {limit} silences, which is the limit; end some with `ring silence TARGET --end`";

    1500 DeployNeedsUpgrade { deployment, node } Conflict
        "deployment '{deployment}': node '{node}' has another data format, and would keep the present instances, routes and names; \
         run `ring host upgrade {node}`, and try again";
    1501 SecretNeedsUpgrade { secret, node } Conflict
        "secret '{secret}': ingress node '{node}' has another data format, and would keep the present value for its route; run \
         `ring host upgrade {node}`, and try again";
    1502 SettingNeedsUpgrade { node } Conflict
        "node '{node}' has another data format, and would keep the present setting; run `ring host upgrade {node}`, and try again";

    1600 Harmful { losses } Conflict "the request would lose data or protection; to accept that, add --accept {losses}";
    1601 VolumesInUse { deployment } Conflict
        "worker '{deployment}' uses its anonymous volumes; delete both with `ring rm {deployment} --delete-data`";

    1700 ClusterHalted { node } Conflict
        "the cluster runs from an old copy of its data, which lacks changes that node '{node}' has seen, so it changes nothing; \
         run `ring cluster recover` on a control node";
    1701 NodeUnconfirmed { node } Invalid
        "the cluster was restored from a copy, which does not know whether node '{node}' was removed or replaced since; \
         if it was not, run `ring node admit {node}`";

    1800 NoSuchSlot { deployment, slot } Invalid
        "deployment '{deployment}' has no slot {slot}; only workers have slots, and `ring ps -o wide` shows them";
    1801 LastSlot { deployment, slot } Invalid
        "slot {slot} is the last one of '{deployment}' that is not stopped; to stop it too, run `ring stop {deployment}`";
    1802 SlotStillRuns { deployment, slot } Conflict
        "slot {slot} of '{deployment}' has not ended yet; wait for that with `ring stop {deployment} --slot {slot}`";
    1803 NoOtherMember { deployment, slot } Conflict
        "no other slot of '{deployment}' is ready, so slot {slot} could copy its data from none; start the others first";

    1900 NoFailedStep { deployment } Invalid
        "the run of '{deployment}' has no failed step: omit --failed to repeat this step and those after it";

    // No rule gives these reasons. Migrated replies and audit lines can have them.
    537 CanaryIngressTooOld { deployment, node } Conflict
        "deployment '{deployment}': update.canary: the agent of ingress node '{node}' is too old to divide requests; start it \
         with the current release";
    600 JobRunsOnce { deployment } Invalid
        "deployment '{deployment}' is a job, which runs once: apply it with force to run it again";
    850 IngressLacksRules { deployment, index, node } Conflict
        "deployment '{deployment}': routes[{index}]: ingress node '{node}' is too old for rules and for TLS to instances; \
         upgrade ring on this node, or run `ring ingress disable {node}`";
    1116 TransferAgentTooOld { node } Invalid "the agent of node '{node}' is too old to copy volumes; upgrade it";
}
