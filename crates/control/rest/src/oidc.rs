//! OpenID Connect for trust rules: the checks of rules and ID tokens, the keys of issuers, and the authorization code flow.

mod checks;
mod claims;
mod code_flow;
mod http;
mod id_token;
mod issuers;
mod keys;
mod providers;
mod rule;

pub(crate) use code_flow::CodeFlow;
pub(crate) use id_token::{IdToken, Verified};
pub(crate) use issuers::Issuers;
pub(crate) use rule::parse_rule;

/// Why a login has failed. The texts contain expected values, so they are not for the caller.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    #[error("{0}")]
    Rejected(String),
    /// The issuer gave no usable answer. Another control node or a later attempt can succeed.
    #[error("{0}")]
    Unavailable(String),
}

/// Limits a text of a caller or an issuer, and removes the characters that would control a terminal.
fn printable(text: &str, limit: usize) -> String {
    let mut characters = text.chars().map(|one| if one.is_control() { ' ' } else { one });
    let mut short: String = characters.by_ref().take(limit).collect();
    short.extend(characters.next().map(|_| '…'));
    short
}
