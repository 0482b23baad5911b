//! `JoinService`: admits hosts without a certificate. They authenticate with a join token.

use ring_ca::ids;
use ring_ca::pki::Identity;
use ring_dispatcher::{PeerAuthorizer, control_addresses};
use ring_proto::cluster::v1::join_service_server::JoinService;
use ring_proto::cluster::v1::{FormatReply, FormatRequest, JoinReply, JoinRequest, JoinRole};
use ring_state::State;
use ring_types::{ClusterId, DataFormat, Name};
use tonic::{Request, Response, Status};

use super::host_enroller::{Applicant, EnrolError, HostEnroller, parse_ip};
use super::replacement::{Replacement, former_nodes};

/// The service that admits hosts with a join token.
#[derive(Clone)]
pub(crate) struct JoinApi {
    enroller: HostEnroller,
    cluster: ClusterId,
}

impl JoinApi {
    /// Creates the service for `cluster`.
    pub(crate) fn new(enroller: HostEnroller, cluster: ClusterId) -> Self {
        Self { enroller, cluster }
    }

    async fn admit(&self, join: &JoinRequest, from: std::net::IpAddr) -> Result<JoinReply, EnrolError> {
        let mut applicant = applicant(join, from)?;
        self.enroller.check_secret(applicant.token, &join.token_secret).await?;
        let format = DataFormat::of(join.format);
        if format != DataFormat::CURRENT {
            return Err(EnrolError::Invalid(format!(
                "the cluster has data format {}, and the program on this host has {format}: install the release of the cluster there",
                DataFormat::CURRENT
            )));
        }
        let replacement = self.enroller.prepare_replacement(join, &mut applicant).await?;
        let mut reply = match join.role() {
            JoinRole::Agent => self.admit_agent(join, &applicant, replacement).await?,
            JoinRole::Control => self.admit_member(join, &applicant, replacement).await?,
            JoinRole::Unspecified => return Err(EnrolError::Invalid("the join request has no role".to_owned())),
        };
        let state = self.enroller.state().await?;
        self.certify(join, from, &state, &mut reply)?;
        if replacement.is_none() && !reply.node_id.is_empty() {
            reply.former_nodes = former_nodes(&state, &applicant);
        }
        Ok(reply)
    }

    async fn admit_agent(
        &self,
        join: &JoinRequest,
        applicant: &Applicant,
        replacement: Option<Replacement>,
    ) -> Result<JoinReply, EnrolError> {
        let labels = join.labels.clone().into_iter().collect();
        let name = match replacement {
            Some(replacement) => self.enroller.replace_node(applicant, replacement, None, labels).await?,
            None => self.enroller.enrol_agent(applicant, &labels).await?,
        };
        Ok(JoinReply { node_id: applicant.node.to_string(), node_name: name.to_string(), ..JoinReply::default() })
    }

    async fn admit_member(
        &self,
        join: &JoinRequest,
        applicant: &Applicant,
        replacement: Option<Replacement>,
    ) -> Result<JoinReply, EnrolError> {
        parse_ip(&join.address)
            .ok_or_else(|| EnrolError::Invalid(format!("'{}' is not an address: write IP:PORT", join.address)))?;
        let (member, name) = self.enroller.enrol_member(applicant, &join.address, &join.api_address).await?;
        let mut reply = JoinReply {
            member_id: member.0,
            member_name: name.to_string(),
            secret_key: self.enroller.issuer.secret().expose().to_vec(),
            ..JoinReply::default()
        };
        if join.with_agent {
            let labels = join.labels.clone().into_iter().collect();
            let node_name = match replacement {
                Some(replacement) => self.enroller.replace_node(applicant, replacement, Some(member), labels).await?,
                None => self.enroller.enrol_member_node(member, applicant.node, &name, &labels).await?,
            };
            reply.node_id = applicant.node.to_string();
            reply.node_name = node_name.to_string();
        }
        Ok(reply)
    }

    fn certify(
        &self,
        join: &JoinRequest,
        from: std::net::IpAddr,
        state: &State,
        reply: &mut JoinReply,
    ) -> Result<(), EnrolError> {
        let member = (reply.member_id > 0).then_some(ring_types::MemberId(reply.member_id));
        let identity = Identity { cluster: self.cluster, member, node: reply.node_id.parse().ok() };
        let addresses = vec![parse_ip(&join.address).unwrap_or(from)];
        let (certificate, authority) = self.enroller.issuer.sign(state, &join.csr_pem, identity, addresses)?;
        reply.cluster_id = self.cluster.to_string();
        reply.generation = state.incarnation().0;
        reply.certificate_pem = certificate;
        reply.ca_pem = authority;
        reply.control_addresses = control_addresses(state);
        Ok(())
    }
}

/// Reads a join request. The request id depends on the token, so that the id of another join is useless.
fn applicant(join: &JoinRequest, from: std::net::IpAddr) -> Result<Applicant, EnrolError> {
    let invalid = |what: &str| EnrolError::Invalid(format!("the join request has no valid {what}"));
    let token = join.token_id.parse().map_err(|_| invalid("token id"))?;
    let node = join.node_id.parse().map_err(|_| invalid("node id"))?;
    if join.request_id.is_empty() {
        return Err(invalid("request id"));
    }
    let name = Name::new(&join.name).map_err(|e| EnrolError::Invalid(format!("the name '{}' {e}", join.name)))?;
    let role = i32::to_string(&join.role);
    let request = ids::request_id(&[
        b"join",
        join.token_id.as_bytes(),
        join.request_id.as_bytes(),
        join.node_id.as_bytes(),
        role.as_bytes(),
    ]);
    Ok(Applicant { token, request, name, node, from })
}

#[tonic::async_trait]
impl JoinService for JoinApi {
    async fn format(&self, _: Request<FormatRequest>) -> Result<Response<FormatReply>, Status> {
        Ok(Response::new(FormatReply { format: DataFormat::CURRENT.0 }))
    }

    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinReply>, Status> {
        let from = PeerAuthorizer::peer(&request)?.address;
        let join = request.into_inner();
        match self.admit(&join, from.ip()).await {
            Ok(reply) => {
                tracing::info!(%from, "admitted {} as {}", join.name, join.role().as_str_name());
                Ok(Response::new(reply))
            }
            Err(error) => {
                tracing::warn!(%from, "rejected the join request of {}: {error}", join.name);
                Err(error.into())
            }
        }
    }
}
