//! The purpose of a connection to the cluster port. The client names it in its first message, before any cryptography.

use rustls::server::ClientHello;

/// The purpose is only a claim, so it selects a queue and gives no permission.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Purpose {
    /// Agents and joining hosts.
    #[default]
    Other,
    /// Heartbeats and requests between control nodes.
    Member,
    Raft,
}

impl Purpose {
    /// An additional protocol name for ALPN. The server selects `h2` and ignores this one.
    pub(super) const fn protocol(self) -> Option<&'static [u8]> {
        match self {
            Self::Other => None,
            Self::Member => Some(b"ring-member"),
            Self::Raft => Some(b"ring-raft"),
        }
    }

    pub(super) fn of(hello: &ClientHello<'_>) -> Self {
        let is_offered = |purpose: &Self| hello.alpn().into_iter().flatten().any(|name| Some(name) == purpose.protocol());
        [Self::Raft, Self::Member].into_iter().find(is_offered).unwrap_or_default()
    }
}
