//! Joins a cluster with a join token.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use ring_ca::pki::{HostFiles, HostRecord, Identity, JoinTokenText, MemberRecord, PendingJoin, SecretKey, certificate_from_pem};
use ring_ca::tls::dial_pinned;
use ring_proto::cluster::v1::join_service_client::JoinServiceClient;
use ring_proto::cluster::v1::{FormatRequest, JoinReply, JoinRequest, JoinRole as WireRole};
use ring_state::JoinRole;
use ring_types::{ClusterId, ClusterIncarnation, DataFormat, MemberId, NodeId, RequestId};
use tonic::Code;
use uuid::Uuid;

use super::NodeError;
use super::host::{api_address, api_listen, cluster_listen, resolve_name, route_address};
use super::ports::Ports;
use super::replacement::{Replacement, set_foreign_ledger_aside};

/// Longest wait for the answer of one control node. It includes an election.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// Settings for the join of a host.
#[derive(Clone, Debug)]
pub struct JoinOptions {
    /// The data directory of this host.
    pub data_dir: PathBuf,
    /// Control nodes, in the order in which they are tried.
    pub addresses: Vec<String>,
    /// The join token.
    pub token: String,
    /// The role of this host.
    pub role: JoinRole,
    /// The name of this host. The default is the host name.
    pub name: Option<String>,
    /// The cluster address for other hosts. The default is the local address of the route to the cluster.
    pub advertise: Option<SocketAddr>,
    /// The listener address of the REST API.
    pub api_listen: Option<SocketAddr>,
    /// Labels of this host.
    pub labels: BTreeMap<String, String>,
    /// True if a control node is also a node.
    pub with_agent: bool,
    /// The name or id of the node that this host continues. The token has to allow this.
    pub replace: Option<String>,
}

#[derive(Clone, Debug)]
pub struct JoinResult {
    /// The identity of this host.
    pub record: HostRecord,
    /// Nodes that the host of a new node may have been.
    pub former_nodes: Vec<FormerNode>,
}

/// A removed node, or a silent one with the name of the joining host.
#[derive(Clone, Debug)]
pub struct FormerNode {
    pub id: NodeId,
    /// Its last name.
    pub name: String,
    /// The node had the name of the joining host, and the cluster refers to data on it.
    pub has_data_of_this_name: bool,
}

/// Joins a cluster and writes all data that later starts need into the data directory.
///
/// # Errors
/// [`NodeError`] when the token does not fit the role or no control node answers.
pub async fn join(options: &JoinOptions) -> Result<JoinResult, NodeError> {
    let token: JoinTokenText = options.token.parse()?;
    token.check_role(options.role)?;
    if let Some(node) = &options.replace {
        return replace(options, &token, node).await;
    }
    let files = HostFiles::new(&options.data_dir);
    if let Some(record) = files.record()? {
        return Err(NodeError::AlreadyJoined { dir: options.data_dir.clone(), name: record.name });
    }
    let joined = enrol(options, &token, &files).await?;
    joined.record.node.map_or(Ok(()), |node| set_foreign_ledger_aside(&options.data_dir, node))?;
    Ok(joined)
}

/// Continues as an existing or removed node, with a new key.
async fn replace(options: &JoinOptions, token: &JoinTokenText, node: &str) -> Result<JoinResult, NodeError> {
    HostFiles::new(&options.data_dir).create_dirs()?;
    let replacement = Replacement::begin(&options.data_dir, node)?;
    let staged = replacement.staged();
    let record = match staged.record()? {
        Some(accepted) => accepted,
        None => enrol(options, token, &staged).await?.record,
    };
    replacement.install(record.node)?;
    Ok(JoinResult { record, former_nodes: Vec::new() })
}

/// Requests an identity and writes it into `files`.
async fn enrol(options: &JoinOptions, token: &JoinTokenText, files: &HostFiles) -> Result<JoinResult, NodeError> {
    files.create_dirs()?;
    let addresses: Vec<_> = options.addresses.iter().map(|a| with_port(a)).collect();
    let towards = addresses.first().ok_or_else(|| NodeError::Unreachable("no address given".to_owned()))?;
    let advertise = match (options.role, options.advertise) {
        (_, Some(advertise)) => advertise,
        (JoinRole::Agent, None) => SocketAddr::new(std::net::Ipv4Addr::UNSPECIFIED.into(), 0),
        (JoinRole::Control, None) => SocketAddr::new(route_address(towards)?, ring_api::CLUSTER_PORT),
    };
    if options.role == JoinRole::Control {
        // Checks the ports before the join uses up the token.
        drop(Ports::bind(cluster_listen(advertise), api_listen(options.api_listen, advertise))?);
    }
    let pending = load_pending(files, token)?;
    let request = request(options, token, &pending, files, advertise)?;
    let mut reply = send_request(&addresses, token, &request).await?;
    let former_nodes = std::mem::take(&mut reply.former_nodes).into_iter().filter_map(|node| {
        Some(FormerNode { id: node.id.parse().ok()?, name: node.name, has_data_of_this_name: node.has_data_of_this_name })
    });
    Ok(JoinResult { record: save_identity(options, files, &pending, reply, advertise)?, former_nodes: former_nodes.collect() })
}

/// Adds the default port 3031 to an IP address or host name without a port.
fn with_port(address: &str) -> String {
    let address = address.trim();
    if let Ok(ip) = address.parse::<std::net::IpAddr>() {
        return SocketAddr::new(ip, ring_api::CLUSTER_PORT).to_string();
    }
    let has_port = address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    if has_port { address.to_owned() } else { format!("{address}:{}", ring_api::CLUSTER_PORT) }
}

/// Continues an interrupted join with the same token, or starts a new one.
fn load_pending(files: &HostFiles, token: &JoinTokenText) -> Result<PendingJoin, NodeError> {
    let id = token.id.to_string();
    if let Some(pending) = files.pending()?.filter(|pending| pending.token == id) {
        return Ok(pending);
    }
    let pending = PendingJoin { request: RequestId(Uuid::new_v4()), node: NodeId(Uuid::new_v4()), token: id };
    files.write_pending(&pending)?;
    Ok(pending)
}

fn request(
    options: &JoinOptions,
    token: &JoinTokenText,
    pending: &PendingJoin,
    files: &HostFiles,
    advertise: SocketAddr,
) -> Result<JoinRequest, NodeError> {
    let control = options.role == JoinRole::Control;
    let api_listen = api_listen(options.api_listen, advertise);
    Ok(JoinRequest {
        token_id: token.id.to_string(),
        token_secret: token.secret(),
        role: if control { WireRole::Control } else { WireRole::Agent }.into(),
        name: resolve_name(options.name.as_deref())?.to_string(),
        node_id: pending.node.to_string(),
        csr_pem: files.key()?.request()?,
        address: if control { advertise.to_string() } else { String::new() },
        api_address: if control { api_address(api_listen, advertise) } else { String::new() },
        labels: options.labels.clone(),
        with_agent: control && options.with_agent,
        request_id: pending.request.to_string(),
        format: DataFormat::CURRENT.0,
        replace: options.replace.clone().unwrap_or_default(),
    })
}

/// Sends the join request to one control node after the other. It stops at a rejection, because all would answer the same.
async fn send_request(addresses: &[String], token: &JoinTokenText, request: &JoinRequest) -> Result<JoinReply, NodeError> {
    let mut failures = Vec::new();
    for address in addresses {
        let channel = match dial_pinned(address, token.authority).await {
            Ok(channel) => channel,
            Err(error) => {
                failures.push(error.to_string());
                continue;
            }
        };
        let request_future = async {
            let mut client = JoinServiceClient::new(channel);
            // The control node compares the formats of a join only if it has this call.
            client.format(FormatRequest {}).await?;
            client.join(request.clone()).await
        };
        match tokio::time::timeout(ANSWER_TIMEOUT, request_future).await {
            Ok(Ok(reply)) => return Ok(reply.into_inner()),
            Ok(Err(status)) => match status.code() {
                Code::PermissionDenied | Code::InvalidArgument | Code::AlreadyExists => {
                    return Err(NodeError::Rejected(status.message().to_owned()));
                }
                Code::Unimplemented => {
                    failures.push(format!("{address} has an older data format than this program: run `ring host upgrade` first"));
                }
                _ => failures.push(format!("{address}: {}", status.message())),
            },
            Err(_) => failures.push(format!("{address}: no answer in time")),
        }
    }
    Err(NodeError::Unreachable(failures.join("; ")))
}

fn save_identity(
    options: &JoinOptions,
    files: &HostFiles,
    pending: &PendingJoin,
    reply: JoinReply,
    advertise: SocketAddr,
) -> Result<HostRecord, NodeError> {
    let cluster: ClusterId = reply.cluster_id.parse().map_err(|_| NodeError::UnexpectedReply("no cluster id".to_owned()))?;
    let named = Identity::from_certificate(&certificate_from_pem(&reply.certificate_pem)?)?;
    let is_new_node = named.node == Some(pending.node);
    if named.cluster != cluster || (named.node.is_some() && options.replace.is_none() && !is_new_node) {
        return Err(NodeError::UnexpectedReply("the certificate belongs to another host".to_owned()));
    }
    let api_listen = api_listen(options.api_listen, advertise);
    let member = (options.role == JoinRole::Control).then(|| MemberRecord {
        id: MemberId(reply.member_id),
        name: reply.member_name.clone(),
        address: advertise.to_string(),
        api_address: api_address(api_listen, advertise),
        api_listen,
    });
    if member.is_some() {
        files.write_secret_key(&SecretKey::from_bytes(&reply.secret_key).map_err(ring_ca::pki::PkiError::from)?)?;
    }
    files.write_certificates(&reply.certificate_pem, &reply.ca_pem)?;
    let record = HostRecord {
        cluster,
        generation: ClusterIncarnation(reply.generation),
        name: if reply.node_name.is_empty() { reply.member_name } else { reply.node_name },
        node: named.node,
        member,
        control_addresses: reply.control_addresses,
        labels: options.labels.clone(),
    };
    files.write_record(&record)?;
    Ok(record)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_of_the_cluster_is_filled_in() {
        assert_eq!(with_port("10.0.0.1"), "10.0.0.1:3031");
        assert_eq!(with_port("10.0.0.1:99"), "10.0.0.1:99");
        assert_eq!(with_port("control-1"), "control-1:3031");
        assert_eq!(with_port("2001:db8::1"), "[2001:db8::1]:3031");
    }
}
