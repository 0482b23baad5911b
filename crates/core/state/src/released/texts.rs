//! FROZEN: the texts that a cluster below version 5 stores for a refusal, and event texts in the wording of those releases.
//!
//! Control nodes of the releases with versions 3 and 4 write these bytes into the same state. So do not improve a text here, and
//! add none. `refusal/reasons.rs` has the current texts. `refusals.txt` among the golden files of `ring-proto` pins the list.

use ring_types::DeploymentId;

use crate::RefusalReason;
use crate::commands::refusal::phrases::{contents, noun, plan_problem};

macro_rules! released_texts {
    ($($name:ident { $($pattern:tt)* } $text:literal $(, $value:expr)*;)*) => {
        /// None for a reason that needs version 5.
        pub(crate) fn released_text(reason: &RefusalReason) -> Option<String> {
            match reason {
                $(RefusalReason::$name { $($pattern)* } => Some(format!($text $(, $value)*)),)*
                _ => None,
            }
        }
    };
}

released_texts! {
    NotFound { kind, name } "{} '{name}' not found", noun(kind);
    Exists { kind, name } "{kind} '{name}' exists already";
    IdTaken { kind, id } "{kind} id {id} is taken";
    IdExists { kind, id } "{kind} '{id}' exists already";

    AlreadyInitialised {} "this cluster has been initialised already";
    NotInitialised {} "this cluster has not been initialised";
    GenerationNotNewer { generation } "the cluster already has generation {generation}";
    MemberIdReused { id } "the id {id} may already belong to another control node";
    MemberNotFound { id } "control node {id} not found";
    JoinTokenUnknown {} "the join token is not known to this cluster; make one with `ring cluster token create`";
    JoinTokenRevoked {} "the join token has been revoked; make one with `ring cluster token create`";
    JoinTokenExpired { at } "the join token expired at {at}; make one with `ring cluster token create`";
    JoinTokenUsedUp {} "the join token has been used up; make one with `ring cluster token create`";
    JoinTokenForAgents {} "the join token admits agents only, not control nodes; make one with `ring cluster token create`";
    JoinTokenForControlNodes {} "the join token admits control nodes only, not agents; make one with `ring cluster token create`";

    DrainedAndSchedulable { node } "node '{node}' cannot be drained and take new work at once";
    NodeNotUnreachable { node } "node '{node}' is not out of contact";
    OutdatedReport { .. } "this was said under a registration of the node that is not the present one";
    TooManyMigrations { limit } "at most {limit} instances move at once";

    LastAdminDemoted { user } "'{user}' is the last admin and cannot be demoted; make another admin first";
    LastAdminDeleted { user } "'{user}' is the last admin and cannot be deleted; make another admin first";
    TokenExpired { token } "token '{token}' has expired; make a new one with `ring token create`";
    ConcurrentKeyRotation {}
        "the data key was rotated by somebody else at the same moment; see `ring secret rotate-key --status`";
    TooManyDataKeys { count, limit }
        "{count} data keys are in use, at most {limit} can be: wait for the rotation under way, see \
         `ring secret rotate-key --status`";
    DataKeyDeleted {} "the data key was rotated at the same moment; send the request again";
    CaRotationRunning {} "a rotation of the authority is under way; see `ring cluster status` for whom it waits for";
    CaRotationAdvanced {} "the rotation of the authority has gone on meanwhile; see `ring cluster status`";
    CaRotationUnconfirmed { count } "{count} hosts have not done their part yet; see `ring cluster status`";

    NamespaceNotEmpty { namespace, counts } "namespace '{namespace}' still has {}; delete those first", contents(counts);
    SecretReplaced { secret } "secret '{secret}' was changed by somebody else; try again";
    SecretInUse { secret, user } "secret '{secret}' is used by deployment '{user}'; use force to delete it";
    SecretUsedByIngress { secret } "secret '{secret}' is used by the ingress settings; use force to delete it";
    ConfigInUse { config, user } "config '{config}' is used by deployment '{user}'; use force to delete it";
    VolumeInUse { volume, user } "volume '{volume}' is used by deployment '{user}'; use force to delete it";
    VolumeInUseUntilStopped { volume, user }
        "volume '{volume}' is used by deployment '{user}', which has not stopped yet; use force to delete it";
    VolumeSourceMismatch { volume } "volume '{volume}': nfs needs a source and no node, local has no source";

    TooManyDeployments { count, limit } "{count} deployments in one apply, at most {limit} are allowed";
    DeploymentRepeated { deployment } "deployment '{deployment}' is in the manifest twice";
    DependencyCycle { names } "these deployments wait for each other: {names}";
    RestartDuringUpdate { deployment } "deployment '{deployment}' is being updated: wait until that is done, or roll it back";
    NoPreviousVersion { deployment } "deployment '{deployment}' has no specification before this one: it was never changed";
    FailedUpdate { id, current } "deployment '{id}' is an update that failed: {current} stands";
    FailedUpdateOnly { id } "deployment '{id}' is an update that failed";
    ScaleOldVersion { deployment, id, current }
        "deployment '{deployment}': {id} is not the current version: scale {current} instead";
    ScaleJob { deployment }
        "deployment '{deployment}' is a job, which has no replicas: set completions and parallelism in its manifest";
    ScaleAutoscaled { deployment } "deployment '{deployment}': autoscaling sets its replicas: change autoscale in its manifest";

    JobRunsOnce { deployment } "deployment '{deployment}' is a job, which runs once: apply it with force to run it again";
    JobNotEnded { deployment }
        "job '{deployment}' has not ended: wait for it with `ring deployment wait {deployment}`, or delete it";
    RerunSchedule { deployment } "job '{deployment}' has a schedule: start a run with `ring schedule run {deployment}`";
    NotParallel { deployment } "deployment '{deployment}' is not a parallel job: omit --failed";
    NoFailedIndex { deployment } "deployment '{deployment}' has no failed index: omit --failed to repeat all indexes";
    RunWasReplaced { deployment } "deployment '{deployment}' was stopped for a later run: omit --failed to repeat all indexes";
    NoSchedule { deployment } "deployment '{deployment}' has no schedule: add the field schedule to its manifest";
    RunOverlaps { deployment, run }
        "cannot start a run of '{deployment}': run '{run}' has not ended, and overlap is skip: wait, or delete the earlier run";
    TooManyRuns { deployment, count }
        "cannot start a run of '{deployment}': {count} earlier runs have not ended, which is the limit: wait, or delete the \
         earlier run";
    RunIdTaken { deployment, id }
        "cannot start a run of '{deployment}': deployment id {id} is taken: wait, or delete the earlier run";
    InvalidRunName { deployment, run }
        "cannot start a run of '{deployment}': '{run}' is not a valid name: wait, or delete the earlier run";

    InvalidAddressPlan { range, node_prefix, example } "cluster network: {}", plan_problem(range, node_prefix, example);
    RangeInUse {}
        "cluster network: range: instances use the current range; run `ring network disable`, restart them, and try again";
    RangeOverlaps { range, used, node } "cluster network: range: {range} overlaps {used} of node '{node}'; choose another range";

    IngressAgentTooOld { node }
        "node '{node}': ingress: the agent is too old or has not registered; start it with the current release";
    CertificateChanged { host } "certificate '{host}' has changed; read it again";
    CertificateWithoutRoute { host }
        "certificate '{host}' not found: no route with TLS has this host; see `ring certificate list`";
    CertificateFromSecret { host, secret } "certificate '{host}' comes from secret '{secret}'; update that secret";
    HostTaken { deployment, index, host, owner }
        "deployment '{deployment}': routes[{index}]: host '{host}' belongs to the namespace of deployment '{owner}'; use another \
         host, or remove its routes there";
    RouteTaken { deployment, index, route, owner }
        "deployment '{deployment}': routes[{index}]: route '{route}' belongs to deployment '{owner}'; change or remove one of \
         the two routes";
    OtherCertificate { deployment, index, host, owner }
        "deployment '{deployment}': routes[{index}]: host '{host}' has another certificate in deployment '{owner}'; use that \
         one, or change both in one manifest";
    TooManyRoutes { deployment, limit }
        "deployment '{deployment}': routes: a cluster can have at most {limit} routes; remove unused routes";
    TooManyTcpRoutes { deployment, limit }
        "deployment '{deployment}': routes: a cluster can have at most {limit} TCP routes; remove unused routes";

    TooManyWebhooks { limit } "there are {limit} webhooks, and there may be no more; delete one first";
    DeliveryNotFound { webhook, number } "delivery {number} of webhook '{webhook}' not found";
    DeliveryPending { delivery } "delivery '{delivery}' is no dead letter: it is still to be made";
}

// Events store these texts at every cluster version.

pub(crate) fn update_cancelled(child: DeploymentId) -> String {
    format!("the update to {child} is called off")
}

pub(crate) fn deleted_after_cancellation(parent: DeploymentId) -> String {
    format!("its rolling update is called off; {parent} stays")
}

pub(crate) fn deleted_for_newer_update(successor: DeploymentId) -> String {
    format!("its rolling update gives way to {successor}")
}
