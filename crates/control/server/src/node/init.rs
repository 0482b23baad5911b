//! Creates a cluster.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use ring_ca::pki::{Authority, CertificateRequest, HostFiles, HostRecord, Identity, MemberRecord, PkiError, SecretKey};
use ring_ca::tls::HostTls;
use ring_ca::{ids, keyring};
use ring_rest::hash_password;
use ring_state::{Bootstrap, Command, Reply};
use ring_store::{Cipher, Store, StoreConfig};
use ring_types::network::AddressPlan;
use ring_types::{ClusterId, ClusterIncarnation, KeyId, MemberId, Name, NodeId, RequestId, UserId};
use uuid::Uuid;
use zeroize::Zeroizing;

use super::control_node::ControlNodeBuilder;
use super::copy_check::record_start;
use super::host::{Settings, api_address, api_listen, cluster_listen, resolve_name, store_dir};
use super::ports::Ports;
use super::replacement::set_foreign_ledger_aside;
use super::{ControlNode, NodeError};

/// Settings of a new cluster and its first host.
#[derive(Clone, Debug)]
pub struct InitOptions {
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
    /// The addresses of the cluster network. By default, the first node with a tunnel selects them.
    pub address_plan: Option<AddressPlan>,
    /// The password of the first user. The default is a random password.
    pub admin_password: Option<Zeroizing<String>>,
    /// A secret key for the new cluster, if the environment and the data directory have none.
    pub prepared_key: Option<SecretKey>,
    /// Settings for all parts of the control node.
    pub settings: Settings,
}

const FIRST_MEMBER: MemberId = MemberId(1);

/// Creates a cluster for a service that starts it. Returns the password of `admin` if it was generated.
///
/// # Errors
/// As for [`init`].
pub async fn init_stopped(options: InitOptions) -> Result<Option<Zeroizing<String>>, NodeError> {
    let (node, password) = init(options).await?;
    node.run(std::future::ready(())).await.map(|()| password)
}

/// Creates a cluster and starts this host as its first control node. Also returns the password of `admin` if it was generated.
///
/// # Errors
/// [`NodeError`] when the host already belongs to a cluster, a port is in use, or a file cannot be written.
pub async fn init(options: InitOptions) -> Result<(ControlNode, Option<Zeroizing<String>>), NodeError> {
    options.settings.api.check().map_err(NodeError::ApiCertificate)?;
    let files = HostFiles::new(&options.data_dir);
    if let Some(record) = files.record()? {
        return Err(NodeError::AlreadyJoined { dir: options.data_dir, name: record.name });
    }
    if Store::owner(&store_dir(&options.data_dir))?.is_some() {
        return Err(NodeError::IncompleteCluster(options.data_dir));
    }
    let name = resolve_name(options.name.as_deref())?;
    let api_listen = api_listen(options.api_listen, options.advertise);
    let ports = Ports::bind(cluster_listen(options.advertise), api_listen)?;
    files.create_dirs()?;
    let secret = choose_key(&options, &files)?;
    let record = record(&options, &name, api_listen);
    let bootstrap = create_authority(&options, &files, &record, &secret)?;
    let (bootstrap, password) = set_admin_password(bootstrap, options.admin_password.clone())?;
    let tls = HostTls::load(&files)?;
    let mut config = store_config(&options.data_dir, &record, &secret);
    let builder = ControlNodeBuilder::new(record.clone(), files.clone(), secret, tls.into(), options.settings.clone())?;
    (config.timing, config.compaction) = (options.settings.timing, options.settings.compaction);
    let store = builder.open_store(|connector| Store::create(config, connector, Command::Bootstrap(bootstrap))).await?;
    if let Some(plan) = options.address_plan {
        commit(&store, ids::random_request_id(), Command::ConfigureNetwork { enabled: true, plan: Some(plan) }).await?;
    }
    if let Some(node) = record.node {
        builder.host_enroller(&store).enrol_member_node(FIRST_MEMBER, node, &name, &options.labels).await?;
    }
    // The host can have been a node of another cluster.
    record.node.map_or(Ok(()), |node| set_foreign_ledger_aside(&options.data_dir, node))?;
    files.write_record(&record)?;
    record_start(&files);
    let node = builder.start(store, ports)?;
    Ok((node, password))
}

fn choose_key(options: &InitOptions, files: &HostFiles) -> Result<SecretKey, NodeError> {
    let given = options.settings.secret_key.clone();
    let known = given.map_or_else(|| files.secret_key(), |key| Ok(Some(key)))?;
    let key = known.or_else(|| options.prepared_key.clone()).unwrap_or_else(SecretKey::generate);
    if options.settings.secret_key.is_none() {
        files.write_secret_key(&key)?;
    }
    Ok(key)
}

fn record(options: &InitOptions, name: &Name, api_listen: SocketAddr) -> HostRecord {
    let member = MemberRecord {
        id: FIRST_MEMBER,
        name: name.to_string(),
        address: options.advertise.to_string(),
        api_address: api_address(api_listen, options.advertise),
        api_listen,
    };
    HostRecord {
        cluster: ClusterId(Uuid::new_v4()),
        generation: ClusterIncarnation::FIRST,
        name: name.to_string(),
        node: options.with_agent.then(|| NodeId(Uuid::new_v4())),
        member: Some(member),
        control_addresses: vec![options.advertise.to_string()],
        labels: options.labels.clone(),
    }
}

/// Creates the certificate authority and the certificate of this host. Returns the first command for the state.
fn create_authority(
    options: &InitOptions,
    files: &HostFiles,
    record: &HostRecord,
    secret: &SecretKey,
) -> Result<Bootstrap, NodeError> {
    let authority = Authority::create(record.cluster)?;
    let csr = files.key()?.request()?;
    let request = CertificateRequest {
        csr_pem: &csr,
        identity: Identity { cluster: record.cluster, member: Some(FIRST_MEMBER), node: record.node },
        addresses: vec![options.advertise.ip()],
        lifetime: options.settings.certificate_lifetime,
    };
    files.write_certificates(&authority.sign(&request)?, authority.certificate_pem())?;
    let member_name = Name::new(&record.name).map_err(|reason| NodeError::Name { name: record.name.clone(), why: reason })?;
    Ok(Bootstrap {
        cluster: record.cluster,
        ca_certificate: authority.certificate_pem().to_owned(),
        ca_key_sealed: authority.seal_key(secret)?,
        data_key_sealed: keyring::new_data_key(secret, record.cluster, KeyId(1)).map_err(PkiError::from)?,
        member_name,
        address: options.advertise.to_string(),
        api_address: record.member.as_ref().map_or_default(|m| m.api_address.clone()),
        admin: UserId(Uuid::new_v4()),
        admin_password_hash: String::new(),
    })
}

/// Adds the password of the first user. Returns the password if it was generated.
fn set_admin_password(
    bootstrap: Bootstrap,
    given: Option<Zeroizing<String>>,
) -> Result<(Bootstrap, Option<Zeroizing<String>>), NodeError> {
    let is_generated = given.is_none();
    let password = given.unwrap_or_else(generate_password);
    let admin_password_hash = hash_password(&password).map_err(NodeError::Password)?;
    Ok((Bootstrap { admin_password_hash, ..bootstrap }, is_generated.then_some(password)))
}

/// Generates a password from 96 random bits.
pub(super) fn generate_password() -> Zeroizing<String> {
    Zeroizing::new(hex::encode(rand::random::<[u8; 12]>()))
}

pub(super) fn store_cipher(secret: &SecretKey) -> Cipher {
    Cipher::new(&Zeroizing::new(secret.derive(&[b"ring/store"])))
}

pub(super) fn blob_cipher(secret: &SecretKey) -> Cipher {
    Cipher::new(&Zeroizing::new(secret.derive(&[b"ring/blobs"])))
}

pub(super) fn store_config(data_dir: &std::path::Path, record: &HostRecord, secret: &SecretKey) -> StoreConfig {
    let member = record.member.as_ref();
    let (id, address) = member.map_or((FIRST_MEMBER, ""), |m| (m.id, m.address.as_str()));
    let name = member.map_or(record.name.as_str(), |m| m.name.as_str());
    StoreConfig {
        generation: record.generation,
        ..StoreConfig::new(store_dir(data_dir), store_cipher(secret), record.cluster, id, name, address)
    }
}

async fn commit(store: &Store, request: RequestId, command: Command) -> Result<(), NodeError> {
    let done = store.propose(request, command).await.map_err(|e| NodeError::UnexpectedReply(e.to_string()))?;
    match done.reply {
        Reply::Refused(refusal) => Err(NodeError::UnexpectedReply(refusal.to_string())),
        _ => Ok(()),
    }
}
