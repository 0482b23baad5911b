//! Signs certificates with the authority in the state of the cluster.

use std::net::IpAddr;
use std::time::Duration;

use ring_state::{JoinRole, State};
use ring_types::{JoinTokenId, RequestId};

use super::{Authority, CertificateRequest, Identity, JoinTokenText, PkiError, SecretKey, ServerRequest};
use crate::ids;

/// The reason why a certificate or a join token was not issued.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// The local state does not contain the certificate authority yet.
    #[error("the cluster is not initialised")]
    NotInitialized,
    /// The authority cannot be decrypted, or the certificate request is invalid.
    #[error(transparent)]
    Pki(#[from] PkiError),
}

/// Signs certificates and creates join tokens.
#[derive(Clone)]
pub struct CertificateIssuer {
    secret: SecretKey,
    lifetime: Duration,
}

impl CertificateIssuer {
    /// Creates the issuer of a control node. Certificates are valid for `lifetime`.
    pub fn new(secret: SecretKey, lifetime: Duration) -> Self {
        Self { secret, lifetime }
    }

    /// The secret key, which a joining control node needs.
    pub fn secret(&self) -> &SecretKey {
        &self.secret
    }

    /// Returns the certificate authority that signs now.
    ///
    /// # Errors
    /// [`IssueError`] when the authority is not known yet or its key cannot be decrypted.
    pub fn authority(&self, state: &State) -> Result<Authority, IssueError> {
        let meta = state.meta().ok_or(IssueError::NotInitialized)?;
        let (certificate, key) = state.signing_authority().unwrap_or((&meta.ca_certificate, &meta.ca_key_sealed));
        Ok(Authority::open(meta.cluster, certificate, key, &self.secret)?)
    }

    /// Signs a certificate for an admitted host. Returns it with the certificates of all trusted authorities, as PEM.
    ///
    /// # Errors
    /// [`IssueError::Pki`] when the certificate request is invalid.
    pub fn sign(
        &self,
        state: &State,
        csr_pem: &str,
        identity: Identity,
        addresses: Vec<IpAddr>,
    ) -> Result<(String, String), IssueError> {
        let authority = self.authority(state)?;
        let certificate = authority.sign(&CertificateRequest { csr_pem, identity, addresses, lifetime: self.lifetime })?;
        Ok((certificate, state.authorities().concat()))
    }

    /// Signs a certificate for the REST API of this control node. Returns it with the certificate of the authority, as PEM.
    ///
    /// # Errors
    /// [`IssueError`] when the authority is not known yet or its key cannot be decrypted.
    pub fn sign_server(
        &self,
        state: &State,
        csr_pem: &str,
        name: &str,
        (names, addresses): (Vec<String>, Vec<IpAddr>),
    ) -> Result<(String, String), IssueError> {
        let authority = self.authority(state)?;
        let request = ServerRequest { csr_pem, name, names, addresses, lifetime: self.lifetime };
        Ok((authority.sign_server(&request)?, authority.certificate_pem().to_owned()))
    }

    /// Creates a join token. A repeated request returns the same token.
    ///
    /// # Errors
    /// [`IssueError`] when the key of the authority cannot be decrypted.
    pub fn create_join_token(&self, state: &State, role: JoinRole, request: RequestId) -> Result<JoinTokenText, IssueError> {
        let id = JoinTokenId(ids::derive(request, "join-token"));
        let random = self.secret.derive(&[b"join-token", request.0.as_bytes()]);
        Ok(JoinTokenText::new(role, id, random, self.authority(state)?.fingerprint()))
    }
}
