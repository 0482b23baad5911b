//! Restores a cluster from a snapshot on a new host.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use ring_ca::pki::{Authority, CertificateRequest, HostFiles, HostRecord, Identity, MemberRecord, PkiError, SecretKey};
use ring_state::{AuditContext, AuditedCommand, Command, EnrolNode, NewIncarnation};
use ring_store::{Backup, BackupSummary, Store, read_backup, restore_backup, wall_clock};
use ring_types::{ClusterIncarnation, MemberId, Name, NodeId};
use uuid::Uuid;

use super::NodeError;
use super::host::{api_address, api_listen, resolve_name, store_dir};
use super::init::store_config;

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
    /// The secret key from the environment. It has priority over the file in the data directory.
    pub secret_key: Option<SecretKey>,
    /// The secret key if the environment and the data directory have none.
    pub prepared_key: Option<SecretKey>,
    /// The lifetime of the host certificate.
    pub certificate_lifetime: Duration,
}

/// The result of a restore.
#[derive(Clone, Debug)]
pub struct RestoreResult {
    /// A summary of the snapshot.
    pub summary: BackupSummary,
    /// The new cluster incarnation.
    pub generation: ClusterIncarnation,
    /// The control node on this host.
    pub member: MemberRecord,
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
    let name = resolve_name(options.name.as_deref())?;
    let backup = read_backup(&options.file)?;
    let (secret, from_file) = secret(options, &files)?;
    let authority = authority(&backup, &secret)?;
    let record = record(options, &backup, &name);
    let member = record.member.clone().ok_or_else(|| NodeError::UnexpectedReply("no member".to_owned()))?;
    files.create_dirs()?;
    let request = CertificateRequest {
        csr_pem: &files.key()?.request()?,
        identity: Identity { cluster: record.cluster, member: Some(member.id), node: record.node },
        addresses: vec![options.advertise.ip()],
        lifetime: options.certificate_lifetime,
    };
    files.write_certificates(&authority.sign(&request)?, &backup.state.authorities().concat())?;
    if from_file {
        files.write_secret_key(&secret)?;
    }
    let commands = first_commands(&record, &member, &name);
    let (summary, generation) = (backup.summary.clone(), record.generation);
    restore_backup(&store_config(&options.data_dir, &record), backup, commands, wall_clock())?;
    files.write_record(&record)?;
    Ok(RestoreResult { summary, generation, member })
}

/// Returns the secret key, and whether to write it into the data directory.
fn secret(options: &RestoreOptions, files: &HostFiles) -> Result<(SecretKey, bool), NodeError> {
    if let Some(key) = &options.secret_key {
        return Ok((key.clone(), false));
    }
    let known = files.secret_key()?.or_else(|| options.prepared_key.clone());
    known.map(|key| (key, true)).ok_or_else(|| NodeError::NoSecretKey(files.secret_key_path()))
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

fn record(options: &RestoreOptions, backup: &Backup, name: &Name) -> HostRecord {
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
        node: options.with_agent.then(|| NodeId(Uuid::new_v4())),
        member: Some(member),
        control_addresses: vec![options.advertise.to_string()],
        labels: options.labels.clone(),
    }
}

/// Returns the first commands of the new cluster incarnation. They create the incarnation and admit the node on this host.
fn first_commands(record: &HostRecord, member: &MemberRecord, name: &Name) -> Vec<Command> {
    let begin = new_incarnation("ring cluster snapshot restore", "cluster.restore", record.generation, member.id, name, member);
    let enrol = record.node.map(|node| {
        let labels = record.labels.clone();
        Command::EnrolNode(EnrolNode { token: None, node, name: name.clone(), member: Some(member.id), labels })
    });
    std::iter::once(begin).chain(enrol).collect()
}

/// Returns the command for a new cluster incarnation, with its audit log entry.
pub(super) fn new_incarnation(
    by: &str,
    action: &str,
    generation: ClusterIncarnation,
    id: MemberId,
    name: &Name,
    member: &MemberRecord,
) -> Command {
    let note = AuditContext::for_system(action, by, name.as_str());
    let request = NewIncarnation {
        generation,
        member: id,
        name: name.clone(),
        address: member.address.clone(),
        api_address: member.api_address.clone(),
    };
    Command::Audited(Box::new(AuditedCommand { note, command: Box::new(Command::BeginGeneration(request)) }))
}
