//! The ingress in the state: roles, settings, certificates, and the routes that follow from the deployments.

mod ages;
mod certificate;
mod command;
mod conflicts;
mod declared;
mod dns_zones;
mod handover;
mod index;
mod list;
mod ports;
mod rules;
mod split;
mod view;

use std::sync::Arc;

use ring_types::Name;
use ring_types::ingress::{IngressSettings, RouteKey};

pub use certificate::{AcmeAccount, Certificate, CertificateFailure, CertificateOrder, IssuedCertificate};
pub use command::IngressCommand;
pub use declared::routed_ports;
pub use declared::routes_of;
pub(crate) use dns_zones::needs_zone;
pub use dns_zones::{DnsChallenge, ZoneProblem};
pub(crate) use index::RouteIndex;
pub use list::ListedRoute;
pub use view::IngressSnapshot;

use crate::{Node, State};

/// A host that needs a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsHost {
    /// The host of one or more routes.
    pub host: String,
    /// The namespace of these routes.
    pub namespace: Name,
    /// The secret with the certificate. None if the leader orders the certificate.
    pub secret: Option<String>,
}

impl State {
    pub fn ingress_settings(&self) -> IngressSettings {
        self.meta().map_or_default(|meta| meta.ingress.clone())
    }

    pub fn acme_account(&self) -> Option<&AcmeAccount> {
        self.meta()?.acme_account.as_ref()
    }

    /// The ACME certificate of a host.
    pub fn certificate(&self, host: &str) -> Option<&Arc<Certificate>> {
        self.certificates.get(host)
    }

    /// All ACME certificates by host.
    pub fn certificates(&self) -> impl Iterator<Item = &Arc<Certificate>> {
        self.certificates.values()
    }

    /// The nodes with the ingress role by id.
    pub fn ingress_nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.routes.nodes.keys().filter_map(|id| self.node(*id))
    }

    /// Whether a TCP port is the port of a TCP route, or the default port for HTTP or HTTPS.
    pub fn is_ingress_port(&self, port: u16) -> bool {
        matches!(port, 80 | 443) || self.routes.served.contains_key(&RouteKey::Tcp(port))
    }

    /// All hosts that need a certificate, sorted.
    pub fn tls_hosts(&self) -> Vec<TlsHost> {
        self.routes.tls_hosts.values().cloned().collect()
    }

    /// A host, if it needs a certificate.
    pub fn tls_host(&self, host: &str) -> Option<TlsHost> {
        self.routes.tls_hosts.get(host).cloned()
    }

    /// Whether TLS hosts, certificates, settings, zones, account or roles may differ from those in an earlier state.
    pub fn certificates_changed_since(&self, earlier: &Self) -> bool {
        !self.routes.tls_hosts.ptr_eq(&earlier.routes.tls_hosts)
            || !self.routes.nodes.ptr_eq(&earlier.routes.nodes)
            || !self.certificates.ptr_eq(&earlier.certificates)
            || self.meta().map(Arc::as_ptr) != earlier.meta().map(Arc::as_ptr)
    }

    /// Whether an ingress view, including its certificates, may differ from that in an earlier state.
    pub fn ingress_changed_since(&self, earlier: &Self) -> bool {
        self.certificates_changed_since(earlier)
            || !self.routes.served.ptr_eq(&earlier.routes.served)
            || !self.routes.previous.ptr_eq(&earlier.routes.previous)
            || !self.routes.targets.ptr_eq(&earlier.routes.targets)
            || !self.published.ptr_eq(&earlier.published)
            || !self.secrets.ptr_eq(&earlier.secrets)
    }
}
