//! The ingress view: all data that an ingress node needs to serve requests.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::served_json::WrittenRoute;
use super::{IpNet, Route, RouteKey, RouteProtocol, ServedRules};
use crate::{DeploymentId, InstanceId, Name};

/// A ready instance behind a route. Port and protocol come from its own version of the deployment.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Backend {
    pub instance: InstanceId,
    /// Address and port. Another instance can get the address later.
    pub address: SocketAddr,
    /// The protocol of the port.
    pub protocol: RouteProtocol,
    /// See [`Route::proxy_protocol`].
    pub proxy_protocol: bool,
    /// None for a connection without TLS.
    #[serde(default)]
    pub tls: Option<BackendTls>,
    /// Its connections end when another instance takes its place.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_primary: bool,
}

/// TLS between an ingress node and an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct BackendTls {
    /// The name in the handshake. With `ca`, the certificate must have it.
    pub server_name: Option<String>,
    /// The name of an entry in [`ServedRoute::authorities`]. Without it, the ingress accepts any certificate.
    pub ca: Option<String>,
}

/// The certificates that a route trusts for its instances.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServedAuthority {
    /// The name of the secret.
    pub name: String,
    /// Empty if the secret is missing, or contains no certificate.
    pub pem: String,
}

/// A route with its instances.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "WrittenRoute", into = "WrittenRoute")]
pub struct ServedRoute {
    pub route: Route,
    pub namespace: Name,
    pub deployment: Name,
    /// The instances that may receive new requests, without those of `canary`.
    pub backends: Vec<Backend>,
    /// The new version that waits for its promotion.
    pub canary: Option<ServedCanary>,
    /// The authorities that the backends name.
    pub authorities: Vec<ServedAuthority>,
    pub rules: ServedRules,
}

impl ServedRoute {
    /// A route without instances and rules.
    pub fn new(route: Route, namespace: Name, deployment: Name) -> Self {
        let rules = ServedRules::default();
        Self { route, namespace, deployment, backends: Vec::new(), canary: None, authorities: Vec::new(), rules }
    }

    /// The instances of both versions.
    pub fn all_backends(&self) -> impl Iterator<Item = &Backend> {
        self.backends.iter().chain(self.canary.iter().flat_map(|canary| &canary.backends))
    }

    /// The route has rules, or TLS to its instances.
    pub fn is_guarded(&self) -> bool {
        self.rules != ServedRules::default() || self.all_backends().any(|backend| backend.tls.is_some())
    }
}

/// The canary behind a route. After a promotion, a failure or an abort, the route has none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServedCanary {
    /// The new version. Its id also decides which clients it gets.
    pub deployment: DeploymentId,
    /// Its share of the clients in percent. With 0, it gets only requests with the header `Ring-Canary`.
    pub weight: u32,
    /// Its ready instances. The list can be empty.
    pub backends: Vec<Backend>,
}

/// The certificate for the host of a route.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServedCertificate {
    /// See [`Route::host`].
    pub host: String,
    /// The chain, starting with the certificate of the host, and the private key. If it is empty, the host keeps its previous one.
    pub pem: String,
}

impl fmt::Debug for ServedCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServedCertificate").field("host", &self.host).finish_non_exhaustive()
    }
}

/// The settings for all routes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IngressOptions {
    /// The thumbprint of the ACME account key. The answer to an HTTP-01 challenge is `TOKEN.THUMBPRINT`.
    pub acme_thumbprint: Option<String>,
    /// See [`super::IngressSettings::trusted_proxies`].
    pub trusted_proxies: Vec<IpNet>,
    /// See [`super::IngressSettings::proxy_protocol`].
    pub proxy_protocol: bool,
    /// See [`super::IngressSettings::trusted_headers`].
    #[serde(default)]
    pub trusted_headers: Vec<String>,
    /// The ports of TCP routes that the node takes as soon as their current user closes them.
    #[serde(default)]
    pub takeover_ports: Vec<u16>,
}

/// One entry of a view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum IngressEntry {
    Route(ServedRoute),
    Certificate(ServedCertificate),
}

/// The key of an entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum IngressKey {
    Route(RouteKey),
    /// The host of a certificate.
    Certificate(String),
}

/// A complete view, or its changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IngressUpdate {
    /// The update replaces all entries.
    pub complete: bool,
    /// The current [`IngressView::options`].
    pub options: Option<IngressOptions>,
    /// New and changed entries.
    pub entries: Vec<IngressEntry>,
    /// Removed entries.
    pub removed: Vec<IngressKey>,
}

/// The ingress view of one node. It contains private keys, so it exists only in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IngressView {
    /// None if the node does not have the ingress role. The view is then empty.
    pub options: Option<IngressOptions>,
    /// All routes of the cluster.
    pub routes: BTreeMap<RouteKey, ServedRoute>,
    /// Their certificates by host.
    pub certificates: BTreeMap<String, ServedCertificate>,
}

impl IngressView {
    /// Replaces the empty certificates of an update by those of this view. Unknown ones stay empty.
    pub fn fill_certificates(&self, update: &mut IngressUpdate) {
        for entry in &mut update.entries {
            if let IngressEntry::Certificate(new) = entry
                && new.pem.is_empty()
                && let Some(previous) = self.certificates.get(&new.host)
                && !update.removed.contains(&IngressKey::Certificate(new.host.clone()))
            {
                new.pem.clone_from(&previous.pem);
            }
        }
    }

    /// Applies an update.
    pub fn apply(&mut self, mut update: IngressUpdate) {
        self.fill_certificates(&mut update);
        if update.complete {
            *self = Self::default();
        }
        self.options = update.options;
        for key in update.removed {
            match key {
                IngressKey::Route(key) => drop(self.routes.remove(&key)),
                IngressKey::Certificate(host) => drop(self.certificates.remove(&host)),
            }
        }
        for entry in update.entries {
            match entry {
                IngressEntry::Route(new) => drop(self.routes.insert(new.route.key(), new)),
                IngressEntry::Certificate(new) => drop(self.certificates.insert(new.host.clone(), new)),
            }
        }
    }

    /// The update that creates this view.
    pub fn to_update(&self) -> IngressUpdate {
        let routes = self.routes.values().cloned().map(IngressEntry::Route);
        let entries = routes.chain(self.certificates.values().cloned().map(IngressEntry::Certificate)).collect();
        IngressUpdate { complete: true, options: self.options.clone(), entries, removed: Vec::new() }
    }
}
