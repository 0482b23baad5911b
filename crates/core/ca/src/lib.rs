//! Certificates and keys of a cluster, mutual TLS between its hosts, and the encryption of stored values.

pub mod certificates;
pub mod client_secrets;
pub mod ids;
pub mod keyring;
pub mod pki;
pub mod registry_credentials;
pub mod rekey;
pub mod route_secrets;
pub mod secrets;
pub mod tls;
pub mod webhook_secrets;
