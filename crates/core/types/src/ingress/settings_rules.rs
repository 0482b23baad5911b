//! Validation of the ingress settings.

use super::IngressSettings;
use super::syntax::Url;
use crate::Name;

const MAX_EMAIL: usize = 254;
const MAX_CA: usize = 64 * 1024;
const MAX_KEY_ID: usize = 1024;
const MAX_PROXIES: usize = 256;
const MAX_HEADERS: usize = 32;
const MAX_HEADER: usize = 64;

impl IngressSettings {
    /// Checks the settings of a request.
    ///
    /// # Errors
    /// The first invalid field, and a message with the next step.
    pub fn check(&self) -> Result<(), (&'static str, String)> {
        let ca = self.acme_ca.as_deref();
        let (key_id, secret) = (self.acme_eab_key_id.as_deref(), self.acme_eab_secret.as_deref());
        let (field, message) = if Url::parse(self.directory()).is_none_or(|url| !url.https) {
            ("acme_directory", "write an https URL without user and query, with at most 2048 characters")
        } else if !self.acme_email.as_deref().is_none_or(is_email) {
            ("acme_email", "write one address, such as admin@example.com, with at most 254 characters")
        } else if ca.is_some_and(|pem| pem.len() > MAX_CA) {
            ("acme_ca", "the text is larger than 64 KiB: give only the root certificates of the ACME service")
        } else if ca.is_some_and(|pem| pem.contains("PRIVATE KEY-----")) {
            ("acme_ca", "the text contains a private key, and settings are not secret: give only certificates")
        } else if ca.is_some_and(|pem| !pem.contains("-----BEGIN CERTIFICATE-----")) {
            ("acme_ca", "the text contains no certificate: give the root certificate of the ACME service as PEM")
        } else if key_id.is_some_and(|id| !is_word(id, MAX_KEY_ID)) {
            ("acme_eab_key_id", "write the key id of the ACME service: 1 to 1024 ASCII characters without spaces")
        } else if !secret.is_none_or(is_full_name) {
            ("acme_eab_secret", "write the name of the secret that contains the key, as NAMESPACE/NAME")
        } else if key_id.is_some() != secret.is_some() {
            let missing = if key_id.is_some() { "acme_eab_secret" } else { "acme_eab_key_id" };
            (missing, "external account binding needs a key id and a secret: set both, or clear both")
        } else if self.trusted_proxies.len() > MAX_PROXIES {
            ("trusted_proxies", "the list has more than 256 entries: combine them into larger networks")
        } else if self.proxy_protocol && self.trusted_proxies.is_empty() {
            ("proxy_protocol", "only trusted proxies may use the PROXY protocol: set trusted_proxies to your load balancers")
        } else if self.trusted_headers.len() > MAX_HEADERS {
            ("trusted_headers", "the list has more than 32 entries: name only the headers that your load balancer sets")
        } else if !self.trusted_headers.iter().all(|name| describes_client(name)) {
            ("trusted_headers", "write Forwarded, X-Real-IP or names such as X-Forwarded-Host; all other headers pass anyway")
        } else {
            return Ok(());
        };
        Err((field, message.to_owned()))
    }
}

fn is_word(text: &str, max: usize) -> bool {
    (1..=max).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
}

fn describes_client(name: &str) -> bool {
    let is_plain = name.len() <= MAX_HEADER && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    is_plain && (matches!(name, "forwarded" | "x-real-ip") || name.starts_with("x-forwarded"))
}

fn is_email(text: &str) -> bool {
    let is_part = |part: &str| !part.is_empty() && !part.contains(['@', ',', ':', '?', '<', '>']);
    is_word(text, MAX_EMAIL) && text.split_once('@').is_some_and(|(user, domain)| is_part(user) && is_part(domain))
}

fn is_full_name(text: &str) -> bool {
    text.split_once('/').is_some_and(|(namespace, name)| Name::new(namespace).is_ok() && Name::new(name).is_ok())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn invalid_field(changes: &Value) -> Option<&'static str> {
        let mut all = serde_json::to_value(IngressSettings::default()).unwrap();
        all.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        serde_json::from_value::<IngressSettings>(all).unwrap().check().err().map(|(field, _)| field)
    }

    #[test]
    fn valid_settings_pass() {
        for changes in [
            json!({}),
            json!({ "trusted_headers": ["forwarded", "x-real-ip", "x-forwarded-host"] }),
            json!({ "acme_directory": "https://[::1]:14000/dir", "acme_email": "a+b@example.com" }),
            json!({ "acme_eab_key_id": "k", "acme_eab_secret": "ops/eab" }),
            json!({ "proxy_protocol": true, "trusted_proxies": ["192.0.2.0/24"] }),
        ] {
            assert_eq!(invalid_field(&changes), None, "{changes}");
        }
    }

    #[test]
    fn the_invalid_field_is_named() {
        for (field, value) in [
            ("acme_directory", json!("http://ca.test/dir")),
            ("acme_directory", json!("https://user:word@ca.test/dir")),
            ("acme_directory", json!("https:///dir")),
            ("acme_email", json!("a@b.test,c@d.test")),
            ("acme_ca", json!("ca.pem")),
            ("acme_ca", json!("-----BEGIN CERTIFICATE-----".repeat(3000))),
            ("acme_ca", json!("-----BEGIN CERTIFICATE-----\n-----END PRIVATE KEY-----")),
            ("acme_eab_key_id", json!("a b")),
            ("acme_eab_secret", json!("eab")),
            ("trusted_proxies", json!(vec!["192.0.2.0/24"; 257])),
            ("proxy_protocol", json!(true)),
            ("trusted_headers", json!(["cookie"])),
            ("trusted_headers", json!(["x-forwarded_host"])),
            ("trusted_headers", json!(vec!["forwarded"; 33])),
        ] {
            assert_eq!(invalid_field(&json!({ field: value })), Some(field));
        }
        assert_eq!(invalid_field(&json!({ "acme_eab_key_id": "k" })), Some("acme_eab_secret"));
    }
}
