//! Encrypts tokens for cookies and failover tickets. Each control node can decrypt them, but only for the same client address.

use std::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring_ca::pki::{SealError, SecretKey};
use ring_types::{Span, Timestamp};

use crate::client_subnet::ClientSubnet;

/// Lifetime of a failover ticket.
const TICKET_LIFE: Span = Span::seconds(300);

/// Encrypts and decrypts the tokens of one client address.
pub(crate) struct TokenSealer(SecretKey);

impl TokenSealer {
    pub(crate) fn new(secret: &SecretKey, client: IpAddr) -> Result<Self, SealError> {
        let subnet = ClientSubnet::from_ip(client).address().to_string();
        SecretKey::from_bytes(&secret.derive(&[b"dashboard", subnet.as_bytes()])).map(Self)
    }

    pub(crate) fn seal_cookie(&self, token: &str) -> Result<String, SealError> {
        self.seal("cookie", token)
    }

    pub(crate) fn open_cookie(&self, cookie: &str) -> Option<String> {
        self.open("cookie", cookie)
    }

    pub(crate) fn seal_ticket(&self, token: &str, now: Timestamp) -> Result<String, SealError> {
        self.seal("ticket", &format!("{} {token}", (now + TICKET_LIFE).0))
    }

    pub(crate) fn open_ticket(&self, ticket: &str, now: Timestamp) -> Option<String> {
        let clear = self.open("ticket", ticket)?;
        let (expiry, token) = clear.split_once(' ')?;
        (now.0 < expiry.parse::<i64>().ok()?).then(|| token.to_owned())
    }

    fn seal(&self, purpose: &str, clear: &str) -> Result<String, SealError> {
        Ok(URL_SAFE_NO_PAD.encode(self.0.seal(purpose, clear.as_bytes())?))
    }

    fn open(&self, purpose: &str, sealed: &str) -> Option<String> {
        let clear = self.0.open(purpose, &URL_SAFE_NO_PAD.decode(sealed).ok()?).ok()?;
        std::str::from_utf8(&clear).ok().map(str::to_owned)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_bound_to_key_address_purpose_and_time() {
        let (key, now) = (SecretKey::generate(), Timestamp(1000));
        let sealer = |key: &SecretKey, host: u8| TokenSealer::new(key, IpAddr::from([10, 0, 0, host])).unwrap();
        let own = sealer(&key, 1);
        let (cookie, ticket) = (own.seal_cookie("t").unwrap(), own.seal_ticket("t", now).unwrap());
        assert_eq!(own.open_cookie(&cookie).as_deref(), Some("t"));
        assert_eq!(own.open_ticket(&ticket, now + Span::seconds(299)).as_deref(), Some("t"));
        assert_eq!(own.open_ticket(&ticket, now + TICKET_LIFE), None);
        assert_eq!((own.open_cookie(&ticket), own.open_ticket(&cookie, now)), (None, None));
        for other in [sealer(&key, 2), sealer(&SecretKey::generate(), 1)] {
            assert_eq!((other.open_cookie(&cookie), other.open_ticket(&ticket, now)), (None, None));
        }
    }
}
