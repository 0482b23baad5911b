//! Admits hosts to the cluster.

use std::net::{IpAddr, SocketAddr};

use ring_state::{AuditContext, AuditedCommand, Command, EnrolMember, EnrolNode, RefusalCode, Reply, State};
use ring_store::{ProposeError, ReadError, Store};
use ring_types::{JoinTokenId, MemberId, Name, NodeId, RequestId};
use subtle::ConstantTimeEq;
use tonic::Status;

use ring_ca::pki::{CertificateIssuer, IssueError, JoinTokenText, PkiError};

/// The reason why a host was not admitted.
#[derive(Debug, thiserror::Error)]
pub enum EnrolError {
    /// The join token is invalid.
    #[error("{0}")]
    Token(String),
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// Another host has this identity.
    #[error("{0}")]
    Conflict(String),
    /// The cluster cannot process the request now.
    #[error("{0}")]
    Unavailable(String),
    /// The certificate could not be signed.
    #[error(transparent)]
    Pki(#[from] PkiError),
}

impl From<ReadError> for EnrolError {
    fn from(error: ReadError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<ProposeError> for EnrolError {
    fn from(error: ProposeError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<IssueError> for EnrolError {
    fn from(error: IssueError) -> Self {
        match error {
            IssueError::NotInitialized => Self::Unavailable(error.to_string()),
            IssueError::Pki(error) => Self::Pki(error),
        }
    }
}

impl From<EnrolError> for Status {
    fn from(error: EnrolError) -> Self {
        let text = error.to_string();
        match error {
            EnrolError::Token(_) => Self::permission_denied(text),
            EnrolError::Invalid(_) | EnrolError::Pki(PkiError::Malformed { .. }) => Self::invalid_argument(text),
            EnrolError::Conflict(_) => Self::already_exists(text),
            EnrolError::Unavailable(_) => Self::unavailable(text),
            EnrolError::Pki(_) => Self::internal(text),
        }
    }
}

/// Admits hosts to the cluster.
#[derive(Clone)]
pub(crate) struct HostEnroller {
    pub(crate) store: Store,
    /// Signs the certificates of admitted hosts.
    pub(crate) issuer: CertificateIssuer,
    /// The name of this control node, for the audit log.
    pub(crate) name: String,
}

/// The verified data of a join request.
#[derive(Clone, Debug)]
pub(super) struct Applicant {
    pub(super) token: JoinTokenId,
    pub(super) request: RequestId,
    pub(super) name: Name,
    pub(super) node: NodeId,
    pub(super) from: IpAddr,
}

impl Applicant {
    /// Adds the audit log entry to a command. The entry names the join token, because the host has no other identity yet.
    pub(super) fn audited(&self, served_by: &str, action: &str, command: Command) -> Command {
        let address = self.from.to_canonical().to_string();
        let note = AuditContext { address, ..AuditContext::for_system(action, format!("join token {}", self.token), served_by) };
        Command::Audited(Box::new(AuditedCommand { author: None, accepted: None, note, command: Box::new(command) }))
    }
}

impl HostEnroller {
    pub(super) async fn state(&self) -> Result<State, EnrolError> {
        Ok(self.store.read().await?)
    }

    /// Checks the secret of a join token. The state machine checks the other conditions and counts the use.
    pub(super) async fn check_secret(&self, id: JoinTokenId, secret: &str) -> Result<(), EnrolError> {
        let state = self.state().await?;
        let unknown = "the join token is not known to this cluster; create one with `ring cluster token create`";
        let token = state.join_token(id).ok_or_else(|| EnrolError::Token(unknown.to_owned()))?;
        let right: bool = token.hash.ct_eq(&JoinTokenText::hash_of(secret)).into();
        if right {
            Ok(())
        } else {
            Err(EnrolError::Token("the secret of the join token is wrong: copy the whole token".to_owned()))
        }
    }

    pub(super) async fn enrol_agent(&self, applicant: &Applicant, labels: &Labels) -> Result<Name, EnrolError> {
        let enrol = EnrolNode {
            token: Some(applicant.token),
            node: applicant.node,
            name: applicant.name.clone(),
            member: None,
            labels: labels.clone(),
        };
        match self.propose(applicant.request, applicant.audited(&self.name, "node.join", Command::EnrolNode(enrol))).await? {
            Reply::Node(_, name) => Ok(name),
            other => Err(unexpected(&other)),
        }
    }

    pub(super) async fn enrol_member(
        &self,
        applicant: &Applicant,
        address: &str,
        api: &str,
    ) -> Result<(MemberId, Name), EnrolError> {
        let enrol = EnrolMember {
            token: applicant.token,
            name: applicant.name.clone(),
            address: address.to_owned(),
            api_address: api.to_owned(),
        };
        match self.propose(applicant.request, applicant.audited(&self.name, "member.join", Command::EnrolMember(enrol))).await? {
            Reply::Member(id, name) => Ok((id, name)),
            other => Err(unexpected(&other)),
        }
    }

    /// Admits the node on the same host as an existing control node.
    ///
    /// # Errors
    /// [`EnrolError`] when the node id belongs to another host.
    pub(crate) async fn enrol_member_node(
        &self,
        member: MemberId,
        node: NodeId,
        name: &Name,
        labels: &Labels,
    ) -> Result<Name, EnrolError> {
        let enrol = EnrolNode { token: None, node, name: name.clone(), member: Some(member), labels: labels.clone() };
        let reply = self.propose(RequestId::NONE, Command::EnrolNode(enrol)).await?;
        let Reply::Node(_, name) = reply else { return Err(unexpected(&reply)) };
        let state = self.state().await?;
        if state.node(node).is_some_and(|n| n.member == Some(member)) {
            Ok(name)
        } else {
            Err(EnrolError::Conflict(format!("node id {node} belongs to another host")))
        }
    }

    pub(super) async fn propose(&self, request: RequestId, command: Command) -> Result<Reply, EnrolError> {
        match self.store.propose(request, command).await?.reply {
            Reply::Refused(refusal) => Err(match refusal.code {
                RefusalCode::Forbidden => EnrolError::Token(refusal.to_string()),
                RefusalCode::Conflict => EnrolError::Conflict(refusal.to_string()),
                _ => EnrolError::Invalid(refusal.to_string()),
            }),
            reply => Ok(reply),
        }
    }
}

pub(super) type Labels = std::collections::BTreeMap<String, String>;

pub(super) fn unexpected(reply: &Reply) -> EnrolError {
    EnrolError::Unavailable(format!("unexpected reply from the cluster: {reply:?}"))
}

/// Returns the IP address without the port.
pub(super) fn parse_ip(address: &str) -> Option<IpAddr> {
    address.parse::<SocketAddr>().ok().map(|a| a.ip())
}
