//! Sends events to webhooks: checks their addresses, and builds and signs the requests.
//!
//! The `controller` crate decides when to send and retry. Pending deliveries are part of the state.

mod answer;
mod blocked_addresses;
mod chat;
mod deliverer;
mod payload;
mod resolver;
mod signature;
mod url_check;

#[cfg(test)]
mod tests;

use std::time::Duration;

pub use deliverer::HttpDeliverer;
pub use payload::object;
use ring_api::tls::{self, NoAuthority};
use rustls_pki_types::CertificateDer;
pub use url_check::check_url;

/// Settings of webhooks.
#[derive(Clone, Debug)]
pub struct WebhookOptions {
    /// Allows receivers on loopback addresses of the control node.
    pub allow_local: bool,
    /// Longest time of one attempt, from the name lookup to the headers of the response.
    pub timeout: Duration,
    /// Trusted certificate authorities for receivers, in addition to those of this host.
    pub authorities: Vec<CertificateDer<'static>>,
}

impl WebhookOptions {
    /// Adds the certificate authorities in a PEM file.
    ///
    /// # Errors
    /// When the file contains no certificate or a damaged one.
    pub fn trust(&mut self, pem: &[u8]) -> Result<(), NoAuthority> {
        self.authorities.extend(tls::authorities(pem)?);
        Ok(())
    }
}

impl Default for WebhookOptions {
    fn default() -> Self {
        Self { allow_local: false, timeout: Duration::from_secs(10), authorities: Vec::new() }
    }
}
