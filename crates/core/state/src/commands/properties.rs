//! The properties of each command, in one table. It has no default, so the compiler requires a decision for each new command.

use std::fmt::Display;
use std::slice::from_ref;

use ring_types::{DeploymentId, Feature, MemberId, Name, NodeId, SecretId, Span, TokenId, UserId, VolumeId, WebhookId};

use self::Access::{Revoked, Unchanged};
use self::AuditedObjects::{self as Objects, Deployments, Global, Named, Namespace};
use self::Rejection::{Anytime, BeforeChange};
use crate::cluster::version;
use crate::observation::webhook::origin;
use crate::{
    ApplyConfig, ApplyDeployment, ApplySecret, BackupCommand, Command, HookCommand, HostCommand, ImageCommand, IngressCommand,
    MigrationRequest, PlainCommand, PlainId, PlainObject, ProblemCommand, ReleaseCommand, RunSchedule, TransferCommand,
    TransferWork, TrustCommand,
};

/// All releases can apply the command.
const ANY: Option<Feature> = None;

/// The properties of a command that its application does not show.
pub(crate) struct Properties<'c> {
    /// Control nodes without this feature cannot read the command.
    pub(crate) feature: Option<Feature>,
    pub(crate) access: Access,
    pub(crate) rejection: Rejection,
    pub(crate) objects: AuditedObjects<'c>,
}

/// The effect of a command on the permissions of users, tokens and hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Unchanged,
    /// The command may remove permissions. Each control node checks them against its local state. So the reply waits until all
    /// reachable ones have applied the command.
    Revoked,
}

/// When a command can be rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rejection {
    /// Also after a change. So `apply` keeps a copy of the state, for the rollback and for the names of deleted objects. While the
    /// copy exists, each change has to copy the affected parts.
    Anytime,
    /// Only before the first change, and the command deletes no object of the audit log. Frequent commands avoid the copy.
    BeforeChange,
}

/// The objects that a command names, for the audit log. The log also contains those of the reply.
pub(crate) enum AuditedObjects<'c> {
    None,
    /// The namespaces, configs, secrets and deployments of a manifest.
    Manifest(&'c [Name], &'c [ApplyConfig], &'c [ApplySecret], &'c [ApplyDeployment]),
    /// The kind, namespace, name and id of an object.
    Named(&'static str, &'c Name, &'c Name, &'c dyn Display),
    /// The kind, name and id of an object without a namespace.
    Global(&'static str, &'c str, &'c dyn Display),
    Namespace(&'c Name),
    Deployments(&'c [DeploymentId]),
    /// The namespace, name, tag and digest of a stored image.
    Image(&'c Name, &'c str, Option<&'c str>, &'c str),
    Secret(SecretId),
    Plain(&'c PlainObject),
    PlainById(PlainId),
    Volume(VolumeId),
    User(UserId),
    Tokens(&'c [TokenId]),
    Member(MemberId),
    Node(NodeId),
    Migrations(&'c [MigrationRequest]),
    Webhook(WebhookId),
    /// The certificate authority, with the result of the change.
    Authority(&'static str),
}

impl Command {
    /// Whether the command may remove permissions of a user, a token or a host.
    pub fn revokes_access(&self) -> bool {
        self.properties().access == Revoked
    }

    /// The properties of the command, or of the inner one if it is audited.
    pub(crate) fn properties(&self) -> Properties<'_> {
        let in_place = |feature, id| (Some(feature), Unchanged, Anytime, Deployments(from_ref(id)));
        let (feature, access, rejection, objects) = match self {
            Self::Audited(audited) => return audited.command.properties(),
            Self::Bootstrap(_) | Self::RaiseLevel { .. } | Self::RecordAudit { .. } => (ANY, Unchanged, Anytime, Objects::None),
            Self::Apply { namespaces, configs, secrets, deployments, .. } => {
                return of_manifest(namespaces, configs, secrets, deployments);
            }
            Self::Release(command) => return command.properties(),
            Self::RestartDeployment(r) | Self::RollbackDeployment(r) => (ANY, Unchanged, Anytime, Deployments(from_ref(&r.id))),
            Self::ScaleDeployment { id, .. } => in_place(Feature::Scale, id),
            Self::PromoteDeployment { id } => in_place(Feature::Canaries, id),
            Self::StartDeployment { id, missing, intact, .. } => in_place(version::of_start(missing, intact), id),
            Self::StopDeployment { id } => in_place(Feature::StopAndStart, id),
            Self::LoseRuntime(_) => (Some(Feature::RuntimeOutages), Unchanged, BeforeChange, Objects::None),
            Self::RerunFailed(request) => (Some(Feature::ParallelJobs), Unchanged, Anytime, Deployments(from_ref(&request.id))),
            Self::RunSchedule(RunSchedule { id, .. }) | Self::SuspendSchedule { id, .. } => in_place(Feature::Schedules, id),
            Self::DeleteDeployments { ids } => (ANY, Unchanged, Anytime, Deployments(ids)),
            Self::Prune { namespace, .. } => (ANY, Unchanged, Anytime, Namespace(namespace)),
            Self::CreateNamespace { name } | Self::DeleteNamespace { name } => (ANY, Unchanged, Anytime, Namespace(name)),
            Self::SetNamespaceSecurity { name, .. } => (Some(Feature::NamespaceSecurity), Unchanged, Anytime, Namespace(name)),
            Self::SetJobRetention { name, .. } => (Some(Feature::JobRetention), Unchanged, Anytime, Namespace(name)),
            Self::SetNamespaceNetwork { name, .. } => (Some(Feature::Network), Unchanged, Anytime, Namespace(name)),
            Self::ConfigureNetwork { .. } => (Some(Feature::Network), Unchanged, Anytime, Objects::None),
            Self::PutSecret { id, namespace, name, .. } => (ANY, Unchanged, BeforeChange, Named("secret", namespace, name, id)),
            Self::DeleteSecret { id, .. } => (ANY, Unchanged, Anytime, Objects::Secret(*id)),
            Self::PutConfig { id, namespace, name, binary, .. } => {
                (version::of_config(binary), Unchanged, BeforeChange, Named("config", namespace, name, id))
            }
            Self::DeleteConfig { id, .. } => (ANY, Unchanged, Anytime, Objects::PlainById(PlainId::Config(*id))),
            Self::CreateVolume(new) => (ANY, Unchanged, Anytime, Named("volume", &new.namespace, &new.name, &new.id)),
            Self::DeleteVolume { id, .. } => (ANY, Unchanged, Anytime, Objects::Volume(*id)),
            Self::CreateUser { id, username, .. } => (ANY, Unchanged, Anytime, Global("user", username.as_str(), id)),
            Self::UpdateUser(update) => (version::of_user_update(update), Revoked, Anytime, Objects::User(update.id)),
            Self::DeleteUser { id } => (ANY, Revoked, Anytime, Objects::User(*id)),
            Self::CreateToken(new) => (ANY, Unchanged, Anytime, Global("token", &new.name, &new.id)),
            Self::RevokeTokens { ids } => (ANY, Revoked, Anytime, Objects::Tokens(ids)),
            Self::RotateToken(rotation) => (ANY, Revoked, Anytime, Objects::Tokens(from_ref(&rotation.id))),
            Self::CreateJoinToken(new) => (version::of_join_token(new), Unchanged, Anytime, Global("join-token", "", &new.id)),
            Self::RevokeJoinToken { id } => (ANY, Unchanged, Anytime, Global("join-token", "", id)),
            // The reply names the admitted host.
            Self::EnrolNode(_) | Self::EnrolMember(_) => (ANY, Unchanged, Anytime, Objects::None),
            Self::UpdateMember { id, .. } | Self::ActivateMember { id } => (ANY, Unchanged, Anytime, Objects::Member(*id)),
            Self::RemoveMember { id } => (ANY, Revoked, Anytime, Objects::Member(*id)),
            Self::RegisterNode { info, .. } => (version::of_agent(info), Unchanged, Anytime, Objects::None),
            Self::SetNodeStatus { changes } => (version::of_node_status(changes), Unchanged, Anytime, Objects::None),
            Self::UpdateNode(update) => (version::of_node_update(update), Unchanged, Anytime, Objects::Node(update.node)),
            Self::RemoveNode { node } => (ANY, Revoked, Anytime, Objects::Node(*node)),
            Self::Rebalance(request) => (ANY, Unchanged, Anytime, Objects::Migrations(&request.moves)),
            Self::Claim { .. } | Self::NoteTokenUse { .. } => (ANY, Unchanged, BeforeChange, Objects::None),
            Self::Report { epoch, reports, .. } => (version::of_report(*epoch, reports), Unchanged, BeforeChange, Objects::None),
            Self::RotateDataKey(new) => (ANY, Unchanged, Anytime, Global("data-key", "", &new.id)),
            Self::Reseal(request) => (version::of_rekey(request), Unchanged, Anytime, Objects::None),
            Self::RotateCa(_) => (ANY, Unchanged, Anytime, Objects::Authority("new")),
            Self::StepCa(step) if step.force => (ANY, Unchanged, Anytime, Objects::Authority("forced")),
            Self::StepCa(_) | Self::ConfirmCa(_) | Self::SettleDataKey { .. } => (ANY, Unchanged, Anytime, Objects::None),
            Self::BeginGeneration(new) => (new.feature(), Unchanged, Anytime, Global("generation", "", &new.generation)),
            Self::Ingress(command) => return command.properties(),
            Self::Transfer(command) => return command.properties(),
            Self::Backup(command) => return command.properties(),
            Self::Trust(command) => return command.properties(),
            Self::Image(command) => return command.properties(),
            Self::Host(command) => return command.properties(),
            Self::Hook(command) => return command.properties(),
            Self::Problems(command) => return command.properties(),
            Self::Plain(command) => return command.properties(),
            Self::Plan { actions } => (version::of_plan(actions), Unchanged, Anytime, Objects::None),
        };
        Properties { feature, access, rejection, objects }
    }
}

fn of_manifest<'c>(
    namespaces: &'c [Name],
    configs: &'c [ApplyConfig],
    secrets: &'c [ApplySecret],
    deployments: &'c [ApplyDeployment],
) -> Properties<'c> {
    let objects = Objects::Manifest(namespaces, configs, secrets, deployments);
    Properties { feature: version::of_manifest(configs, secrets, deployments), access: Unchanged, rejection: Anytime, objects }
}

impl ReleaseCommand {
    fn properties(&self) -> Properties<'_> {
        let (namespace, name) = self.names();
        let of = |objects| Properties { feature: Some(Feature::Releases), access: Unchanged, rejection: Anytime, objects };
        match self {
            Self::Apply(request) => {
                let manifest = of_manifest(&request.namespaces, &request.configs, &request.secrets, &request.deployments);
                let is_watched = request.watch > Span::ZERO || !request.files.is_empty();
                let own = if is_watched { Feature::WatchedReleases } else { Feature::Releases };
                let own = if request.partial { Feature::PartialReleases } else { own };
                Properties { feature: Feature::newest([own].into_iter().chain(manifest.feature)), ..manifest }
            }
            Self::Rollback(_) | Self::Abort(_) | Self::Promote(_) => of(Named("release", namespace, name, &"")),
            Self::End(end) if end.member.is_some() => Properties { feature: Some(Feature::WatchedReleases), ..of(Objects::None) },
            Self::Advance { .. } | Self::End(_) => of(Objects::None),
        }
    }
}

impl PlainCommand {
    fn properties(&self) -> Properties<'_> {
        let (id, of_fields, rejection, objects) = match self {
            Self::Put { object, .. } => (object.id(), object.feature_of_fields(), BeforeChange, Objects::Plain(object)),
            Self::Delete { id, .. } => (*id, None, Anytime, Objects::PlainById(*id)),
        };
        let features = [id.key().table().feature(), of_fields, Some(Feature::PlainObjects)];
        Properties { feature: Feature::newest(features.into_iter().flatten()), access: Unchanged, rejection, objects }
    }
}

impl HookCommand {
    fn properties(&self) -> Properties<'_> {
        let (rejection, objects) = match self {
            Self::Create(new) => (Anytime, Global("webhook", origin(&new.url), &new.id)),
            Self::Delete { webhook } | Self::Test { webhook } | Self::Redeliver { webhook, .. } => {
                (Anytime, Objects::Webhook(*webhook))
            }
            Self::Settle { .. } | Self::NoteLeader { .. } => (BeforeChange, Objects::None),
        };
        let feature = match self {
            Self::Create(new) if new.channel != crate::Channel::default() => Some(Feature::Problems),
            Self::Create(new) => version::of_event_filters(&new.events),
            _ => ANY,
        };
        Properties { feature, access: Unchanged, rejection, objects }
    }
}

impl ProblemCommand {
    fn properties(&self) -> Properties<'_> {
        let (rejection, objects) = match self {
            Self::Change { .. } => (BeforeChange, Objects::None),
            Self::Silence { target, .. } => (Anytime, Global("silence", target, &"")),
        };
        Properties { feature: Some(Feature::Problems), access: Unchanged, rejection, objects }
    }
}

impl TransferCommand {
    fn properties(&self) -> Properties<'_> {
        let (rejection, objects) = match self {
            Self::Start { id, namespace, name, .. } => (BeforeChange, Named("volume", namespace, name, id)),
            Self::Advance { .. } => (Anytime, Objects::None),
            Self::Fail { id, .. } => (BeforeChange, Global("transfer", "", id)),
            Self::Report { .. } | Self::NoteStored { .. } | Self::NoteClean { .. } | Self::Forget { .. } => {
                (BeforeChange, Objects::None)
            }
        };
        let feature = match self {
            Self::Report { progress, .. } if progress.is_damage.is_some() => Feature::TypedCauses,
            Self::NoteStored { is_unverified: true, .. }
            | Self::Start {
                work:
                    TransferWork::Adopt { .. }
                    | TransferWork::Restore { origin_namespace: Some(_), .. }
                    | TransferWork::Restore { replaces: true, .. },
                ..
            } => Feature::VolumeLineage,
            _ => Feature::Transfers,
        };
        Properties { feature: Some(feature), access: Unchanged, rejection, objects }
    }
}

impl BackupCommand {
    fn properties(&self) -> Properties<'_> {
        let objects = Global("backup-target", self.target().as_str(), &"");
        let feature = match self {
            Self::PutTarget { options: Some(_), .. } => Feature::BucketOptions,
            Self::NoteDeleted { .. } | Self::NoteMount { .. } => Feature::VolumeLineage,
            _ => Feature::Backups,
        };
        Properties { feature: Some(feature), access: Unchanged, rejection: Anytime, objects }
    }
}

impl TrustCommand {
    fn properties(&self) -> Properties<'_> {
        let (access, objects) = match self {
            Self::Put { rule, .. } => (Revoked, Global("trust-rule", rule.name.as_str(), &"")),
            Self::Delete { name } => (Revoked, Global("trust-rule", name.as_str(), &"")),
            Self::Issue { identity, .. } => (Unchanged, Global("subject", &identity.subject, &"")),
        };
        Properties { feature: Some(Feature::TrustRules), access, rejection: Anytime, objects }
    }
}

impl ImageCommand {
    fn properties(&self) -> Properties<'_> {
        let objects = match self {
            Self::Push(new) => Objects::Image(&new.namespace, &new.name, new.tag.as_deref(), &new.contents.digest),
            Self::Delete { namespace, image } => Objects::Image(namespace, image, None, ""),
        };
        Properties { feature: Some(Feature::StoredImages), access: Unchanged, rejection: Anytime, objects }
    }
}

impl HostCommand {
    fn properties(&self) -> Properties<'_> {
        let (feature, access, objects) = match self {
            Self::Register(_) | Self::NoteCopy { .. } => (Feature::NodeHosts, Unchanged, Objects::None),
            // The reply names the node.
            Self::Replace(_) => (Feature::NodeReplacement, Revoked, Objects::None),
            Self::DeleteEmptyVolume { id, .. } => (Feature::NodeHosts, Unchanged, Objects::Volume(*id)),
            Self::NoteMark { .. } => (Feature::VolumeLineage, Unchanged, Objects::None),
            Self::AcceptCopy { id, .. } => (Feature::VolumeLineage, Unchanged, Objects::Volume(*id)),
        };
        Properties { feature: Some(feature), access, rejection: Anytime, objects }
    }
}

impl IngressCommand {
    fn properties(&self) -> Properties<'_> {
        let objects = match self {
            Self::SetRole { node, .. } => Objects::Node(*node),
            Self::Configure(_) | Self::CreateAccount(_) => Objects::None,
            Self::PutCertificate(new) => Global("certificate", &new.host, &""),
            Self::DeleteCertificate { host, .. } | Self::RenewCertificate { host } | Self::RunDnsHook { host, .. } => {
                Global("certificate", host, &"")
            }
            Self::PutDnsZone { zone, .. } => Global("dns-zone", &zone.name, &""),
            Self::DeleteDnsZone { name } => Global("dns-zone", name, &""),
        };
        // A node without the role must not receive further private keys.
        let access = if matches!(self, Self::SetRole { enabled: false, .. }) { Revoked } else { Unchanged };
        Properties { feature: Some(self.required_feature()), access, rejection: Anytime, objects }
    }
}

#[cfg(test)]
mod tests;
