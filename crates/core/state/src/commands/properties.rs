//! The properties of each command, in one table. It has no default, so the compiler requires a decision for each new command.

use std::fmt::Display;
use std::slice::from_ref;

use ring_types::{DeploymentId, MemberId, Name, NodeId, SecretId, TokenId, UserId, VolumeId, WebhookId};

use self::Access::{Revoked, Unchanged};
use self::AuditedObjects::{self as Objects, Deployments, Global, Named, Namespace};
use self::Rejection::{Anytime, BeforeChange};
use crate::observation::webhook::origin;
use crate::{
    ApplyConfig, ApplyDeployment, ApplySecret, BackupCommand, Command, HookCommand, HostCommand, ImageCommand, IngressCommand,
    MigrationRequest, PlainCommand, PlainId, PlainObject, ProblemCommand, ReleaseCommand, RunSchedule, TransferCommand,
    TrustCommand,
};

/// The properties of a command that its application does not show.
pub(crate) struct Properties<'c> {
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
        let of_deployment = |id| (Unchanged, Anytime, Deployments(from_ref(id)));
        let (access, rejection, objects) = match self {
            Self::Audited(audited) => return audited.command.properties(),
            Self::Bootstrap(_) | Self::RecordAudit { .. } => (Unchanged, Anytime, Objects::None),
            Self::Apply { namespaces, configs, secrets, deployments, .. } => {
                (Unchanged, Anytime, Objects::Manifest(namespaces, configs, secrets, deployments))
            }
            Self::Release(command) => return command.properties(),
            Self::RestartDeployment(request) | Self::RestartAfterJobs(request) => of_deployment(&request.id),
            Self::RollbackDeployment(request) | Self::RerunFailed(request) => of_deployment(&request.id),
            Self::ScaleDeployment { id, .. } => of_deployment(id),
            Self::PromoteDeployment { id } => of_deployment(id),
            Self::StartDeployment { id, .. } | Self::StopSlot { id, .. } | Self::RestartSlot { id, .. } => of_deployment(id),
            Self::StopDeployment { id } => of_deployment(id),
            Self::LoseRuntime(_) => (Unchanged, BeforeChange, Objects::None),
            Self::RunSchedule(RunSchedule { id, .. }) | Self::SuspendSchedule { id, .. } => of_deployment(id),
            Self::DeleteDeployments { ids } => (Unchanged, Anytime, Deployments(ids)),
            Self::DeleteAnonymousVolumes { namespace, name } => (Unchanged, Anytime, Named("deployment", namespace, name, &"")),
            Self::Prune { namespace, .. } => (Unchanged, Anytime, Namespace(namespace)),
            Self::CreateNamespace { name } | Self::DeleteNamespace { name } => (Unchanged, Anytime, Namespace(name)),
            Self::SetNamespaceSecurity { name, .. } => (Unchanged, Anytime, Namespace(name)),
            Self::SetJobRetention { name, .. } => (Unchanged, Anytime, Namespace(name)),
            Self::SetNamespaceNetwork { name, .. } => (Unchanged, Anytime, Namespace(name)),
            Self::ConfigureNetwork { .. } => (Unchanged, Anytime, Objects::None),
            Self::PutSecret { id, namespace, name, .. } => (Unchanged, BeforeChange, Named("secret", namespace, name, id)),
            Self::DeleteSecret { id, .. } => (Unchanged, Anytime, Objects::Secret(*id)),
            Self::PutConfig { id, namespace, name, .. } => (Unchanged, BeforeChange, Named("config", namespace, name, id)),
            Self::DeleteConfig { id, .. } => (Unchanged, Anytime, Objects::PlainById(PlainId::Config(*id))),
            Self::CreateVolume(new) => (Unchanged, Anytime, Named("volume", &new.namespace, &new.name, &new.id)),
            Self::DeleteVolume { id, .. } => (Unchanged, Anytime, Objects::Volume(*id)),
            Self::CreateUser(user) => (Unchanged, Anytime, Global("user", user.username.as_str(), &user.id)),
            Self::UpdateUser(update) => (Revoked, Anytime, Objects::User(update.id)),
            Self::DeleteUser { id } => (Revoked, Anytime, Objects::User(*id)),
            Self::CreateToken(new) => (Unchanged, Anytime, Global("token", &new.name, &new.id)),
            Self::RevokeTokens { ids } => (Revoked, Anytime, Objects::Tokens(ids)),
            Self::RotateToken(rotation) => (Revoked, Anytime, Objects::Tokens(from_ref(&rotation.id))),
            Self::CreateJoinToken(new) => (Unchanged, Anytime, Global("join-token", "", &new.id)),
            Self::RevokeJoinToken { id } => (Unchanged, Anytime, Global("join-token", "", id)),
            // The reply names the admitted host.
            Self::EnrolNode(_) | Self::EnrolMember(_) => (Unchanged, Anytime, Objects::None),
            Self::UpdateMember { id, .. } | Self::ActivateMember { id } => (Unchanged, Anytime, Objects::Member(*id)),
            Self::RemoveMember { id } => (Revoked, Anytime, Objects::Member(*id)),
            Self::RegisterNode { .. } => (Unchanged, Anytime, Objects::None),
            Self::SetNodeStatus { .. } => (Unchanged, Anytime, Objects::None),
            Self::UpdateNode(update) => (Unchanged, Anytime, Objects::Node(update.node)),
            Self::RemoveNode { node } => (Revoked, Anytime, Objects::Node(*node)),
            Self::Rebalance(request) => (Unchanged, Anytime, Objects::Migrations(&request.moves)),
            Self::Claim { .. } | Self::NoteTokenUse { .. } => (Unchanged, BeforeChange, Objects::None),
            Self::Report { .. } => (Unchanged, BeforeChange, Objects::None),
            Self::RotateDataKey(new) => (Unchanged, Anytime, Global("data-key", "", &new.id)),
            Self::Reseal(_) => (Unchanged, Anytime, Objects::None),
            Self::RotateCa(_) => (Unchanged, Anytime, Objects::Authority("new")),
            Self::StepCa(step) if step.force => (Unchanged, Anytime, Objects::Authority("forced")),
            Self::StepCa(_) | Self::ConfirmCa(_) | Self::SettleDataKey { .. } => (Unchanged, Anytime, Objects::None),
            Self::BeginGeneration(new) => (Revoked, Anytime, Global("generation", "", &new.generation)),
            Self::Ingress(command) => return command.properties(),
            Self::Transfer(command) => return command.properties(),
            Self::Backup(command) => return command.properties(),
            Self::Trust(command) => return command.properties(),
            Self::Image(command) => return command.properties(),
            Self::Host(command) => return command.properties(),
            Self::Hook(command) => return command.properties(),
            Self::Problems(command) => return command.properties(),
            Self::Plain(command) => return command.properties(),
            Self::Plan { .. } => (Unchanged, Anytime, Objects::None),
        };
        Properties { access, rejection, objects }
    }
}

impl ReleaseCommand {
    fn properties(&self) -> Properties<'_> {
        let (namespace, name) = self.names();
        let objects = match self {
            Self::Apply(request) => {
                Objects::Manifest(&request.namespaces, &request.configs, &request.secrets, &request.deployments)
            }
            Self::Rollback(_) | Self::Abort(_) | Self::Promote(_) => Named("release", namespace, name, &""),
            Self::Advance { .. } | Self::End(_) => Objects::None,
        };
        Properties { access: Unchanged, rejection: Anytime, objects }
    }
}

impl PlainCommand {
    fn properties(&self) -> Properties<'_> {
        let (rejection, objects) = match self {
            Self::Put { object, .. } => (BeforeChange, Objects::Plain(object)),
            Self::Delete { id, .. } => (Anytime, Objects::PlainById(*id)),
        };
        Properties { access: Unchanged, rejection, objects }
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
        Properties { access: Unchanged, rejection, objects }
    }
}

impl ProblemCommand {
    fn properties(&self) -> Properties<'_> {
        let (rejection, objects) = match self {
            Self::Change { .. } => (BeforeChange, Objects::None),
            Self::Silence { target, .. } => (Anytime, Global("silence", target, &"")),
        };
        Properties { access: Unchanged, rejection, objects }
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
        Properties { access: Unchanged, rejection, objects }
    }
}

impl BackupCommand {
    fn properties(&self) -> Properties<'_> {
        let objects = Global("backup-target", self.target().as_str(), &"");
        Properties { access: Unchanged, rejection: Anytime, objects }
    }
}

impl TrustCommand {
    fn properties(&self) -> Properties<'_> {
        let (access, objects) = match self {
            Self::Put { rule, .. } => (Revoked, Global("trust-rule", rule.name.as_str(), &"")),
            Self::Delete { name } => (Revoked, Global("trust-rule", name.as_str(), &"")),
            Self::Issue { identity, .. } => (Unchanged, Global("subject", &identity.subject, &"")),
        };
        Properties { access, rejection: Anytime, objects }
    }
}

impl ImageCommand {
    fn properties(&self) -> Properties<'_> {
        let objects = match self {
            Self::Push(new) => Objects::Image(&new.namespace, &new.name, new.tag.as_deref(), &new.contents.digest),
            Self::Delete { namespace, image } => Objects::Image(namespace, image, None, ""),
            Self::StoreArtifacts { .. } => Objects::None,
        };
        Properties { access: Unchanged, rejection: Anytime, objects }
    }
}

impl HostCommand {
    fn properties(&self) -> Properties<'_> {
        let (access, objects) = match self {
            Self::Register(_) | Self::NoteCopy { .. } | Self::Halt(_) => (Unchanged, Objects::None),
            // The reply names the replaced node.
            Self::Replace(_) | Self::RepeatLostChanges(_) => (Revoked, Objects::None),
            Self::DeleteEmptyVolume { id, .. } => (Unchanged, Objects::Volume(*id)),
            Self::NoteMark { .. } => (Unchanged, Objects::None),
            Self::AcceptCopy { id, .. } => (Unchanged, Objects::Volume(*id)),
        };
        Properties { access, rejection: Anytime, objects }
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
        Properties { access, rejection: Anytime, objects }
    }
}

#[cfg(test)]
mod tests;
