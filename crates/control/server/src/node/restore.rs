//! Restores a cluster from a snapshot on a new or wiped host.

use std::collections::BTreeMap;
use std::io::Read;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ring_ca::pki::{
    Authority, CertificateRequest, HostFiles, HostRecord, Identity, JoinTokenText, MemberRecord, PkiError, SecretKey,
};
use ring_image_store::BlobOptions;
use ring_state::{
    Account, AuditContext, AuditedCommand, Command, EnrolNode, HostCommand, JoinRole, JoinToken, KeyDigest, NewIncarnation,
    ReplaceNode, Role, State,
};
use ring_store::{Backup, BackupError, BackupSummary, Store, read_backup, restore_backup, wall_clock};
use ring_types::{ClusterIncarnation, JoinTokenId, Name, NodeId, Span};
use uuid::Uuid;

use super::NodeError;
use super::host::{api_address, api_listen, resolve_name, store_dir};
use super::init::{blob_cipher, store_config};
use super::replacement::set_foreign_ledger_aside;

/// New hosts can take a day to arrive.
const INVITATION_TIME: Span = Span::seconds(24 * 3600);

/// Settings for the host of a restored cluster.
#[derive(Clone, Debug)]
pub struct RestoreOptions {
    /// The snapshot file.
    pub file: PathBuf,
    /// The data directory of this host.
    pub data_dir: PathBuf,
    /// The name of this host. The default is the host name.
    pub name: Option<String>,
    /// The cluster address for other hosts.
    pub advertise: SocketAddr,
    /// The listener address of the REST API. The default port is 3030.
    pub api_listen: Option<SocketAddr>,
    /// Labels of this host.
    pub labels: BTreeMap<String, String>,
    /// True if this host is also a node.
    pub with_agent: bool,
    /// The name or id of the node that this host continues. The default is the node of the control node with this host's name.
    pub replace: Option<String>,
    /// See [`NewIncarnation::hosts_lost`].
    pub hosts_lost: bool,
    /// See [`NewIncarnation::drill`].
    pub drill: bool,
    /// The opposite of [`NewIncarnation::revokes_access`].
    pub keeps_access: bool,
    /// Without the former hosts, create a join token for each of them.
    pub invites: bool,
    /// The secret key of the cluster.
    pub key: SecretKey,
    /// False if the environment has the key, so that the data directory needs none.
    pub stores_key: bool,
    /// The lifetime of the host certificate.
    pub certificate_lifetime: Duration,
}

#[derive(Clone, Debug)]
pub struct RestoreResult {
    /// A summary of the snapshot.
    pub summary: BackupSummary,
    pub generation: ClusterIncarnation,
    /// The control node on this host.
    pub member: MemberRecord,
    /// True if the host continues as a node of the snapshot. It has the name of the control node.
    pub continues_node: bool,
    /// Number of stored images. The snapshot does not contain their blobs.
    pub images: usize,
    /// With `hosts_lost` or `drill`: one command for each other host.
    pub join_commands: Vec<String>,
    /// The administrator who needs a new password, if the restore has revoked all access.
    pub locked_admin: Option<Name>,
}

/// Creates a cluster with this host as the only control node from a snapshot. All checks happen before the first write. The
/// caller starts the control node afterwards.
///
/// # Errors
/// [`NodeError`] when the host already belongs to a cluster, the snapshot is damaged, or the secret key belongs to another
/// cluster.
pub fn restore(options: &RestoreOptions) -> Result<RestoreResult, NodeError> {
    let files = HostFiles::new(&options.data_dir);
    if let Some(record) = files.record()? {
        return Err(NodeError::AlreadyJoined { dir: options.data_dir.clone(), name: record.name });
    }
    if Store::owner(&store_dir(&options.data_dir))?.is_some() {
        return Err(NodeError::IncompleteCluster(options.data_dir.clone()));
    }
    let requested = resolve_name(options.name.as_deref())?;
    let backup = read_backup(&options.file, &super::init::store_cipher(&options.key)).map_err(|error| match error {
        BackupError::WrongKey { .. } => NodeError::SnapshotKey,
        other => other.into(),
    })?;
    let former = former_node(options, &backup.state, &requested)?;
    let name = former.and_then(|id| backup.state.last_node_name(id)).cloned().unwrap_or(requested);
    let (authority, without_hosts) = (authority(&backup, &options.key)?, options.hosts_lost || options.drill);
    let record = record(options, &backup, &name, former);
    let member = record.member.clone().ok_or_else(|| NodeError::UnexpectedReply("no member".to_owned()))?;
    files.create_dirs()?;
    let request = CertificateRequest {
        csr_pem: &files.key()?.request()?,
        identity: Identity { cluster: record.cluster, member: Some(member.id), node: record.node },
        addresses: vec![options.advertise.ip()],
        lifetime: options.certificate_lifetime,
    };
    files.write_certificates(&authority.sign(&request)?, &backup.state.authorities().concat())?;
    if options.stores_key {
        files.write_secret_key(&options.key)?;
    }
    let incarnation = incarnation(record.generation, &name, &member);
    let revokes_access = !options.keeps_access;
    let begin = NewIncarnation { hosts_lost: options.hosts_lost, drill: options.drill, revokes_access, ..incarnation };
    let locked_admin = first_admin(&backup.state).filter(|_| revokes_access).map(|admin| admin.username.clone());
    let mut commands = vec![audited("ring cluster snapshot restore", "cluster.restore", begin)];
    let invited =
        if without_hosts && options.invites { invitations(&backup.state, &authority, &member, former) } else { Vec::new() };
    let (tokens, join_commands): (Vec<_>, _) = invited.into_iter().unzip();
    commands.extend(tokens);
    if let Some(node) = record.node {
        let enrol = EnrolNode { token: None, node, name, member: Some(member.id), labels: record.labels.clone() };
        let key = former.map(|_| files.key()).transpose()?;
        commands.push(admission(enrol, key.map(|key| key.digest())));
        set_foreign_ledger_aside(&options.data_dir, node)?;
    }
    let (summary, generation, images) = (backup.summary.clone(), record.generation, backup.state.images().count());
    restore_backup(&store_config(&options.data_dir, &record, &options.key), backup, commands, wall_clock())?;
    files.write_record(&record)?;
    Ok(RestoreResult { summary, generation, member, continues_node: former.is_some(), images, join_commands, locked_admin })
}

/// Stores the images of a backup of the cluster, while the control node is stopped. It blocks.
///
/// # Errors
/// [`NodeError::Images`] when the images are damaged, or the disk is full.
pub fn restore_images(data_dir: &Path, key: &SecretKey, options: BlobOptions, input: impl Read) -> Result<(), NodeError> {
    Ok(ring_image_store::restore(data_dir, blob_cipher(key), options, input)?)
}

/// Returns the node of the snapshot that this host continues.
///
/// Without `--replace`, only the node of a control node is chosen. Other nodes survive the loss of the control nodes, so an equal
/// name can belong to a running host.
fn former_node(options: &RestoreOptions, state: &State, name: &Name) -> Result<Option<NodeId>, NodeError> {
    if let Some(wanted) = &options.replace {
        let known = state.nodes().map(|node| node.name.as_str()).collect::<Vec<_>>().join(", ");
        return state.find_replaceable_node(wanted).map(Some).ok_or(NodeError::UnknownNode { name: wanted.clone(), known });
    }
    let is_only_host = options.name.is_none() && state.node_count() == 1 && ring_dispatcher::current_members(state).count() == 1;
    let own = state.nodes().find(|node| node.member.is_some() && (node.name == *name || is_only_host));
    // No former host runs, so a new one with any name can take the place of a control node.
    let may_take_any = (options.hosts_lost || options.drill) && options.name.is_none();
    let any = || {
        state
            .nodes()
            .filter(|node| may_take_any && (node.member.is_some() || node.name == *name))
            .min_by_key(|node| (node.name != *name, &node.name))
    };
    Ok(own.or_else(any).filter(|_| options.with_agent).map(|node| node.id))
}

/// One token for each other host of the snapshot, with the command that gives its place to a new host.
fn invitations(state: &State, authority: &Authority, own: &MemberRecord, own_node: Option<NodeId>) -> Vec<(Command, String)> {
    let invite = |role, replaces, options: String| {
        let text = JoinTokenText::new(role, JoinTokenId(Uuid::new_v4()), rand::random(), authority.fingerprint());
        let token = JoinToken { replaces, ..text.record(Some(1), Some(INVITATION_TIME)) };
        (Command::CreateJoinToken(token), format!("{} {options}", text.join_command(std::slice::from_ref(&own.address))))
    };
    let members: Vec<_> = ring_dispatcher::current_members(state).collect();
    let mut nodes: Vec<_> = state.nodes().filter(|node| Some(node.id) != own_node).collect();
    nodes.sort_by_key(|node| &node.name);
    let of_nodes = nodes.into_iter().map(|node| {
        let is_control = members.iter().any(|member| node.member == Some(member.id));
        invite(if is_control { JoinRole::Control } else { JoinRole::Agent }, Some(node.id), format!("--replace {}", node.name))
    });
    let mut alone: Vec<_> = members.iter().filter(|member| state.nodes().all(|node| node.member != Some(member.id))).collect();
    // This host has taken one of these places, unless it continues the node of a control node.
    if own_node.and_then(|id| state.node(id)).is_none_or(|node| node.member.is_none()) {
        alone.sort_by_key(|member| member.name.as_str() == own.name);
        alone.pop();
    }
    of_nodes
        .chain(alone.iter().map(|member| invite(JoinRole::Control, None, format!("--no-agent --name {}", member.name))))
        .collect()
}

/// Decrypts the certificate authority. Only the secret key of the same cluster can do this.
fn authority(backup: &Backup, secret: &SecretKey) -> Result<Authority, NodeError> {
    let (certificate, sealed) =
        backup.state.signing_authority().ok_or_else(|| NodeError::UnexpectedReply("the snapshot has no authority".to_owned()))?;
    Authority::open(backup.summary.cluster, certificate, sealed, secret).map_err(|error| match error {
        PkiError::Seal(_) => NodeError::SnapshotKey,
        other => other.into(),
    })
}

fn record(options: &RestoreOptions, backup: &Backup, name: &Name, former: Option<NodeId>) -> HostRecord {
    let api_listen = api_listen(options.api_listen, options.advertise);
    let member = MemberRecord {
        id: backup.state.next_incarnation_member(),
        name: name.to_string(),
        address: options.advertise.to_string(),
        api_address: api_address(api_listen, options.advertise),
        api_listen,
    };
    HostRecord {
        cluster: backup.summary.cluster,
        generation: backup.summary.generation.after(rand::random()),
        name: name.to_string(),
        node: options.with_agent.then(|| former.unwrap_or_else(|| NodeId(Uuid::new_v4()))),
        member: Some(member),
        control_addresses: vec![options.advertise.to_string()],
        labels: options.labels.clone(),
    }
}

/// Returns the command that admits the node on this host. With a key, the host replaces a node of the snapshot.
fn admission(enrol: EnrolNode, key: Option<KeyDigest>) -> Command {
    let Some(key) = key else { return Command::EnrolNode(enrol) };
    let EnrolNode { token, node, name, member, labels } = enrol;
    Command::Host(HostCommand::Replace(ReplaceNode { token, node, name, key, member, labels }))
}

pub(super) fn first_admin(state: &State) -> Option<&Account> {
    state.users().filter(|user| user.role == Role::Admin).min_by_key(|user| user.created_at).map(AsRef::as_ref)
}

pub(super) fn incarnation(generation: ClusterIncarnation, name: &Name, member: &MemberRecord) -> NewIncarnation {
    NewIncarnation {
        generation,
        member: member.id,
        name: name.clone(),
        address: member.address.clone(),
        api_address: member.api_address.clone(),
        hosts_lost: false,
        drill: false,
        keeps_members: false,
        revokes_access: false,
    }
}

/// Returns the command for a new cluster incarnation, with its audit log entry.
pub(super) fn audited(by: &str, action: &str, request: NewIncarnation) -> Command {
    let note = AuditContext::for_system(action, by, request.name.as_str());
    Command::Audited(Box::new(AuditedCommand {
        author: None,
        accepted: None,
        note,
        command: Box::new(Command::BeginGeneration(request)),
    }))
}
