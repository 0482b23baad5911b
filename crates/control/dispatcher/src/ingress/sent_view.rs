//! Computes the updates of the ingress view for one session, and adds the certificates.

use std::collections::BTreeMap;

use ring_ca::pki::SecretKey;
use ring_state::{IngressSnapshot, State, TlsHost};
use ring_types::ingress::{IngressEntry, IngressKey, IngressOptions, IngressUpdate, ServedCertificate};
use ring_types::{Name, NodeId, Revision, SecretId};

use super::sent_secrets::SentSecrets;

/// The row that contains the certificate of a host, and its version.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Missing,
    Acme(Revision),
    Secret(SecretId, Revision),
}

impl Source {
    fn of(state: &State, host: &TlsHost) -> Self {
        let Some(name) = &host.secret else {
            return state.certificate(&host.host).map_or(Self::Missing, |certificate| Self::Acme(certificate.version));
        };
        let secret = Name::new(name).ok().and_then(|name| state.secret_named(&host.namespace, &name));
        secret.map_or(Self::Missing, |secret| Self::Secret(secret.id, secret.version))
    }
}

/// The view that an agent has received in this session. It contains no private keys.
pub(super) struct SentView {
    node: NodeId,
    /// None before the first update.
    routes: Option<IngressSnapshot>,
    options: Option<IngressOptions>,
    certificates: BTreeMap<String, (Name, Source)>,
    secrets: SentSecrets,
}

impl SentView {
    pub(super) fn new(node: NodeId) -> Self {
        Self { node, routes: None, options: None, certificates: BTreeMap::new(), secrets: SentSecrets::default() }
    }

    /// Returns the update to the view of `state`. The first update and each change of the role are complete. Other updates
    /// contain changed certificates and secrets only with `check_certificates`.
    pub(super) fn advance(
        &mut self,
        key: &SecretKey,
        state: &State,
        check_certificates: bool,
        decrypt: impl FnMut(&TlsHost) -> Result<Option<String>, String>,
    ) -> Option<IngressUpdate> {
        let has_role = state.node(self.node).is_some_and(|node| node.ingress);
        let current = state.ingress_snapshot(self.node);
        let routes = match &self.routes {
            Some(sent) if has_role == self.options.is_some() => current.changes_since(sent),
            _ => Some(current.complete()),
        };
        let routes_changed = routes.is_some();
        let mut update = routes.unwrap_or_else(|| IngressUpdate { options: self.options.clone(), ..IngressUpdate::default() });
        self.options.clone_from(&update.options);
        if check_certificates {
            self.secrets.add_outdated(state, &current, &mut update);
        }
        self.secrets.fill(key, state, &mut update);
        self.routes = Some(current);
        if update.complete {
            self.certificates.clear();
        }
        if has_role && (check_certificates || update.complete) {
            self.add_certificates(state, &mut update, decrypt);
        }
        (routes_changed || !update.entries.is_empty() || !update.removed.is_empty()).then_some(update)
    }

    fn add_certificates(
        &mut self,
        state: &State,
        update: &mut IngressUpdate,
        mut decrypt: impl FnMut(&TlsHost) -> Result<Option<String>, String>,
    ) {
        let mut previous = std::mem::take(&mut self.certificates);
        for host in state.tls_hosts() {
            let source = Source::of(state, &host);
            let sent = previous.remove(&host.host);
            let has_moved = sent.as_ref().is_some_and(|(namespace, _)| *namespace != host.namespace);
            if has_moved || sent.map(|(_, source)| source) != Some(source) {
                let pem = decrypt(&host).unwrap_or_else(|_| {
                    // The error of a parser can quote a private key.
                    tracing::warn!(node = %self.node, host = %host.host, "unusable certificate: see `ring certificate list`");
                    None
                });
                // An empty text makes the ingress keep the previous certificate, which must not pass to another namespace. A new
                // session does not know the namespace of the previous wildcard.
                if has_moved || (pem.is_none() && host.secret.is_none() && host.host.starts_with("*.")) {
                    update.removed.push(IngressKey::Certificate(host.host.clone()));
                }
                let certificate = ServedCertificate { host: host.host.clone(), pem: pem.unwrap_or_default() };
                update.entries.push(IngressEntry::Certificate(certificate));
            }
            self.certificates.insert(host.host, (host.namespace, source));
        }
        update.removed.extend(previous.into_keys().map(IngressKey::Certificate));
    }
}
