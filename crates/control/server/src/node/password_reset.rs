//! Resets the password of a user with the certificate of a control node.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ring_ca::pki::{ExpectedMember, HostFiles};
use ring_ca::tls::{Dialer, HostTls};
use ring_proto::cluster::v1::ResetPasswordRequest;
use ring_proto::cluster::v1::control_service_client::ControlServiceClient;
use ring_rest::hash_password;
use tonic::Code;
use zeroize::Zeroizing;

use super::NodeError;
use super::init::generate_password;

/// Longest wait for the answer of one control node. It includes an election.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// Sets a new password and ends the login sessions of the user. Without `password`, the new password is random and is
/// returned. A control node must run, either on this host or elsewhere in the cluster.
///
/// # Errors
/// [`NodeError`] when the data directory cannot be read or does not belong to a control node. The user must exist, and a
/// control node must answer.
pub async fn reset_password(
    data_dir: &Path,
    username: &str,
    password: Option<Zeroizing<String>>,
) -> Result<Option<Zeroizing<String>>, NodeError> {
    let files = HostFiles::new(data_dir);
    let record = files.record()?.ok_or_else(|| NodeError::NotJoined(data_dir.to_owned()))?;
    let member = record.member.ok_or_else(|| NodeError::NotControl(data_dir.to_owned()))?;
    let is_generated = password.is_none();
    let password = password.unwrap_or_else(generate_password);
    let password_hash = hash_password(&password).map_err(NodeError::Password)?;
    let dialer = Dialer::new(Arc::new(HostTls::load(&files)?));
    let request = ResetPasswordRequest { username: username.to_owned(), password_hash };
    let own = std::iter::once((member.address.as_str(), ExpectedMember::Member(member.id)));
    let others = record.control_addresses.iter().filter(|address| **address != member.address);
    let mut failures = Vec::new();
    for (address, expect) in own.chain(others.map(|address| (address.as_str(), ExpectedMember::AnyMember))) {
        let response = tokio::time::timeout(ANSWER_TIMEOUT, request_from(&dialer, address, expect, request.clone())).await;
        match response.unwrap_or_else(|_| Err(NodeError::Unreachable(format!("{address} does not answer")))) {
            Ok(()) => return Ok(is_generated.then_some(password)),
            Err(NodeError::Unreachable(reason)) => failures.push(reason),
            Err(error) => return Err(error),
        }
    }
    Err(NodeError::Unreachable(failures.join("; ")))
}

async fn request_from(
    dialer: &Dialer,
    address: &str,
    expect: ExpectedMember,
    request: ResetPasswordRequest,
) -> Result<(), NodeError> {
    let username = request.username.clone();
    let channel = dialer.dial(address, expect).await.map_err(|error| NodeError::Unreachable(error.to_string()))?;
    let answer = ControlServiceClient::new(channel).reset_password(request).await;
    answer.map(drop).map_err(|status| match status.code() {
        Code::NotFound => NodeError::UserNotFound(username),
        Code::Unavailable | Code::Unknown | Code::Unimplemented => {
            NodeError::Unreachable(format!("{address}: {}", status.message()))
        }
        _ => NodeError::Rejected(status.message().to_owned()),
    })
}
