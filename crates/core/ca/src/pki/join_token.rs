//! The text of a join token: `ring_join_<role>_<id>_<secret>_<fingerprint of the authority>`.
//!
//! The text contains the role, so that a host can reject a wrong token without a request. The cluster checks the role again.
//! It stores only a hash of the secret.

use std::fmt;
use std::str::FromStr;

use ring_state::{JoinRole, JoinToken};
use ring_types::{JoinTokenId, Revision, Span, Timestamp};
use sha2::{Digest, Sha256};

use super::Fingerprint;

const PREFIX: &str = "ring_join";
const SECRET: usize = 24;
/// The default lifetime of a join token.
const LIFETIME: Span = Span::seconds(24 * 3600);

/// A join token in clear text.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinTokenText {
    /// The role of hosts that use the token.
    pub role: JoinRole,
    pub id: JoinTokenId,
    /// The secret that authenticates the holder.
    secret: [u8; SECRET],
    /// The fingerprint of the certificate authority of the cluster.
    pub authority: Fingerprint,
}

/// The reason why a text is not a valid join token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinTokenError {
    /// The text is not a join token.
    #[error("not a join token: tokens start with ring_join_; create one with `ring cluster token create`")]
    NotAToken,
    /// The token is incomplete or damaged.
    #[error("the join token is damaged or cut off: copy the whole token")]
    Damaged,
    /// The token is for another role.
    #[error("this join token admits {} and cannot be used to join as {}", role_word(*has), role_word(*wanted))]
    WrongRole {
        /// The role of the token.
        has: JoinRole,
        /// The requested role.
        wanted: JoinRole,
    },
}

impl JoinTokenText {
    /// Creates a token. Its secret consists of the first 24 random bytes.
    pub fn new(role: JoinRole, id: JoinTokenId, random: [u8; 32], authority: Fingerprint) -> Self {
        let mut secret = [0; SECRET];
        secret.copy_from_slice(&random[..SECRET]);
        Self { role, id, secret, authority }
    }

    /// Returns the secret for the join request.
    pub fn secret(&self) -> String {
        hex::encode(self.secret)
    }

    /// Returns the hash that the cluster stores.
    pub fn hash(&self) -> [u8; 32] {
        Self::hash_of(&self.secret())
    }

    /// Returns the hash of a secret, as the cluster stores it.
    pub fn hash_of(secret: &str) -> [u8; 32] {
        Sha256::digest(secret.as_bytes()).into()
    }

    /// Checks that the token is for the requested role.
    ///
    /// # Errors
    /// [`JoinTokenError::WrongRole`].
    pub fn check_role(&self, required: JoinRole) -> Result<(), JoinTokenError> {
        if self.role == required { Ok(()) } else { Err(JoinTokenError::WrongRole { has: self.role, wanted: required }) }
    }

    /// Returns the record for the state, which contains no secret. Without `uses`, the number of hosts is not limited.
    pub fn record(&self, uses: Option<u32>, lifetime: Option<Span>) -> JoinToken {
        JoinToken {
            id: self.id,
            hash: self.hash(),
            role: self.role,
            uses_left: uses.unwrap_or(u32::MAX),
            expires_at: ring_support::now() + lifetime.unwrap_or(LIFETIME),
            replaces: None,
            revoked: false,
            created_at: Timestamp(0),
            version: Revision(0),
        }
    }

    /// Returns the command that joins a host to the cluster. `addresses` are the cluster addresses of control nodes.
    pub fn join_command(&self, addresses: &[String]) -> String {
        format!("ring cluster join {} --role {} --token {self}", addresses.join(","), role_name(self.role))
    }
}

fn role_name(role: JoinRole) -> &'static str {
    match role {
        JoinRole::Agent => "agent",
        JoinRole::Control => "control",
    }
}

fn role_word(role: JoinRole) -> &'static str {
    match role {
        JoinRole::Agent => "an agent",
        JoinRole::Control => "a control node",
    }
}

impl fmt::Display for JoinTokenText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}_{}_{}_{}_{}", role_name(self.role), self.id.0.simple(), self.secret(), self.authority)
    }
}

impl fmt::Debug for JoinTokenText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinTokenText").field("role", &self.role).field("id", &self.id).finish_non_exhaustive()
    }
}

impl FromStr for JoinTokenText {
    type Err = JoinTokenError;

    fn from_str(text: &str) -> Result<Self, JoinTokenError> {
        let rest = text.trim().strip_prefix(PREFIX).ok_or(JoinTokenError::NotAToken)?;
        let parts: Vec<_> = rest.split('_').collect();
        let ["", role, id, secret_text, authority] = parts.as_slice() else { return Err(JoinTokenError::Damaged) };
        let role = match *role {
            "agent" => JoinRole::Agent,
            "control" => JoinRole::Control,
            _ => return Err(JoinTokenError::Damaged),
        };
        let mut secret = [0; SECRET];
        hex::decode_to_slice(secret_text, &mut secret).map_err(|_| JoinTokenError::Damaged)?;
        let id = id.parse().map_err(|_| JoinTokenError::Damaged)?;
        let authority = authority.parse().map_err(|_| JoinTokenError::Damaged)?;
        Ok(Self { role, id, secret, authority })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(role: JoinRole) -> JoinTokenText {
        let authority = Fingerprint::of(&rustls_pki_types::CertificateDer::from(vec![1, 2, 3]));
        JoinTokenText::new(role, JoinTokenId(uuid::Uuid::from_u128(5)), [7; 32], authority)
    }

    #[test]
    fn a_token_reads_back_from_its_text() {
        for role in [JoinRole::Agent, JoinRole::Control] {
            let text = token(role).to_string();
            assert_eq!(text.parse::<JoinTokenText>().unwrap(), token(role), "{text}");
        }
    }

    #[test]
    fn the_join_command_contains_role_addresses_and_token() {
        let token = token(JoinRole::Control);
        let command = token.join_command(&["10.0.0.1:3031".to_owned(), "10.0.0.2:3031".to_owned()]);
        assert_eq!(command, format!("ring cluster join 10.0.0.1:3031,10.0.0.2:3031 --role control --token {token}"));
    }

    #[test]
    fn each_kind_of_invalid_token_has_its_own_error() {
        let whole = token(JoinRole::Agent).to_string();
        assert_eq!("ring_pat_x".parse::<JoinTokenText>().unwrap_err(), JoinTokenError::NotAToken);
        assert_eq!("".parse::<JoinTokenText>().unwrap_err(), JoinTokenError::NotAToken);
        assert_eq!(whole[..whole.len() - 3].parse::<JoinTokenText>().unwrap_err(), JoinTokenError::Damaged);
        assert_eq!(whole.replace("agent", "king").parse::<JoinTokenText>().unwrap_err(), JoinTokenError::Damaged);
    }

    #[test]
    fn a_token_for_agents_admits_no_control_node() {
        let error = token(JoinRole::Agent).check_role(JoinRole::Control).unwrap_err();
        assert_eq!(error.to_string(), "this join token admits an agent and cannot be used to join as a control node");
        assert!(token(JoinRole::Control).check_role(JoinRole::Control).is_ok());
    }

    #[test]
    fn the_secret_does_not_show_in_debug_output() {
        let token = token(JoinRole::Agent);
        assert!(!format!("{token:?}").contains(&token.secret()));
    }
}
