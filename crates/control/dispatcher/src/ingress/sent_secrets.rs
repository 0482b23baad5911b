//! Adds the logins and the trusted certificates to the routes of one session.

use std::collections::{BTreeMap, BTreeSet};

use ring_ca::pki::SecretKey;
use ring_ca::route_secrets;
use ring_state::{IngressSnapshot, State};
use ring_types::ingress::{IngressEntry, IngressKey, IngressUpdate, Logins, RouteKey, ServedRoute};
use ring_types::{Name, Revision, SecretId};

/// The row of a secret and its version. None if the secret is missing.
type Version = Option<(SecretId, Revision)>;

/// A secret in the version that a route was sent with.
struct Used {
    namespace: Name,
    name: String,
    version: Version,
}

fn version(state: &State, namespace: &Name, name: &str) -> Version {
    let secret = state.secret_named(namespace, &Name::new(name).ok()?)?;
    Some((secret.id, secret.version))
}

/// The secrets of the routes that an agent has received.
#[derive(Default)]
pub(super) struct SentSecrets(BTreeMap<RouteKey, Vec<Used>>);

impl SentSecrets {
    /// Adds the routes whose secrets have changed, unless the update already changes them.
    pub(super) fn add_outdated(&self, state: &State, view: &IngressSnapshot, update: &mut IngressUpdate) {
        let is_outdated = |used: &Used| used.version != version(state, &used.namespace, &used.name);
        let mut keys: BTreeSet<_> = self.0.iter().filter(|(_, all)| all.iter().any(is_outdated)).map(|(key, _)| key).collect();
        for served in routes(update) {
            keys.remove(&served.route.key());
        }
        update.entries.extend(keys.into_iter().filter_map(|key| view.route(key)).map(IngressEntry::Route));
    }

    /// Fills the routes of an update. An unusable secret stays empty, so its route forwards no request.
    pub(super) fn fill(&mut self, key: &SecretKey, state: &State, update: &mut IngressUpdate) {
        if update.complete {
            self.0.clear();
        }
        for removed in &update.removed {
            if let IngressKey::Route(route) = removed {
                self.0.remove(route);
            }
        }
        for served in routes(update) {
            let mut used = Vec::new();
            let mut record = |namespace: &Name, name: &str| {
                used.push(Used { namespace: namespace.clone(), name: name.to_owned(), version: version(state, namespace, name) });
            };
            for logins in &mut served.rules.logins {
                record(&logins.namespace, &logins.secret);
                let read = route_secrets::logins(key, state, &logins.namespace, &logins.secret);
                *logins = read.unwrap_or_else(|_| Logins::none(logins.namespace.clone(), logins.secret.clone()));
            }
            for authority in &mut served.authorities {
                record(&served.namespace, &authority.name);
                authority.pem = route_secrets::authority(key, state, &served.namespace, &authority.name).unwrap_or_default();
            }
            if used.is_empty() {
                self.0.remove(&served.route.key());
            } else {
                self.0.insert(served.route.key(), used);
            }
        }
    }
}

fn routes(update: &mut IngressUpdate) -> impl Iterator<Item = &mut ServedRoute> {
    update.entries.iter_mut().filter_map(|entry| if let IngressEntry::Route(served) = entry { Some(served) } else { None })
}
