//! The routing table. A new version shares all unchanged entries with the previous one.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::net::IpAddr;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use imbl::OrdMap;
use ring_types::ingress::{
    CanaryCounts, IngressEntry, IngressKey, IngressOptions, IngressUpdate, Route, RouteKey, RouteTls, ServedCertificate,
    ServedRoute,
};
use ring_types::{DeploymentId, Name};
use rustls::sign::CertifiedKey;

use crate::balance::Upstream;
use crate::canary::{Canary, Choice, Version, VersionCounters};
use crate::instance_tls::Authorities;
use crate::metrics::Counters;
use crate::rules::Rules;
use crate::{access_log, tls};

/// A route with its instances and counters.
pub(crate) struct Target {
    pub(crate) route: Route,
    pub(crate) key: RouteKey,
    pub(crate) name: String,
    pub(crate) log_fields: Vec<u8>,
    pub(crate) rules: Option<Box<Rules>>,
    /// The instances of the stable version, followed by those of the canary.
    upstreams: Vec<Arc<Upstream>>,
    pub(crate) canary: Option<Canary>,
    /// The time at which the route lost its last instance for requests that name no canary.
    pub(crate) emptied: Option<Instant>,
    turn: AtomicUsize,
    pub(crate) counters: Arc<Counters>,
    namespace: Name,
    /// The reasons why instances with TLS get no requests.
    tls_problems: BTreeSet<String>,
    /// The certificate of the host until its first order ends. The first handshake creates it.
    pub(crate) temporary: OnceLock<Option<Arc<CertifiedKey>>>,
}

impl Target {
    fn new(served: ServedRoute, key: RouteKey, old: Option<&Arc<Self>>, versions: Option<Arc<VersionCounters>>) -> Self {
        let ServedRoute { route, namespace, deployment, mut backends, canary, authorities, rules } = served;
        let mut authorities = Authorities::new(authorities);
        backends.retain(|backend| authorities.admit(backend));
        let canary = canary.zip(versions).map(|(served, counters)| {
            let canary = Canary::new(counters, served.weight, backends.len());
            backends.extend(served.backends.into_iter().filter(|backend| authorities.admit(backend)));
            canary
        });
        let known: HashMap<_, _> = old.iter().flat_map(|old| &old.upstreams).map(|known| (&known.backend, known)).collect();
        // An unchanged instance keeps its entry, and with it its load and its recent failures.
        // With another authority it needs a new entry, because its connections and sessions were checked with the old one.
        let reuse = |backend| {
            let verifier = authorities.verifier(&backend).ok()?;
            let same = known.get(&backend).filter(|known| known.tls.as_ref().map(|tls| &*tls.verifier) == verifier.as_ref());
            Some(same.map_or_else(|| Arc::new(Upstream::new(backend, verifier)), |known| Arc::clone(known)))
        };
        let upstreams: Vec<_> = backends.into_iter().filter_map(reuse).collect();
        let (tls_problems, temporary) = (authorities.problems, old.map_or_default(|old| old.temporary.clone()));
        let name = key.to_string();
        let log_fields = access_log::route_fields(&name, &namespace, &deployment);
        let rules = Rules::new(rules, &name);
        let counters = old.map_or_default(|old| old.counters.clone());
        let turn = AtomicUsize::new(rand::random::<u16>().into());
        let mut new = Self {
            route,
            key,
            name,
            log_fields,
            rules,
            upstreams,
            canary,
            emptied: None,
            turn,
            counters,
            namespace,
            tls_problems,
            temporary,
        };
        let is_empty = |target: &Self| target.allowed(Choice::PreferStable).is_empty();
        new.emptied = match old {
            Some(old) if is_empty(&new) && is_empty(old) => old.emptied,
            Some(_) if is_empty(&new) => Some(Instant::now()),
            _ => None,
        };
        new
    }

    /// The instances of a version, and the counter that gives them requests in turn.
    pub(crate) fn instances(&self, version: Version) -> (&[Arc<Upstream>], &AtomicUsize) {
        match (&self.canary, version) {
            (None, Version::Stable) => (&self.upstreams, &self.turn),
            (None, Version::Canary) => (&[], &self.turn),
            (Some(canary), Version::Stable) => (&self.upstreams[..canary.first], &self.turn),
            (Some(canary), Version::Canary) => (&self.upstreams[canary.first..], &canary.turn),
        }
    }

    /// The version that a request tries first, and the one that may replace it.
    pub(crate) fn versions(&self, choice: Choice) -> (Version, Option<Version>) {
        let has_weight = self.canary.as_ref().is_some_and(|canary| canary.weight > 0);
        match choice {
            Choice::OnlyCanary => (Version::Canary, None),
            _ if !has_weight => (Version::Stable, None),
            Choice::PreferCanary => (Version::Canary, Some(Version::Stable)),
            Choice::PreferStable => (Version::Stable, Some(Version::Canary)),
        }
    }

    /// All instances that may get a request.
    pub(crate) fn allowed(&self, choice: Choice) -> &[Arc<Upstream>] {
        match self.versions(choice) {
            (only, None) => self.instances(only).0,
            (_, Some(_)) => &self.upstreams,
        }
    }

    /// The id of the canary.
    pub(crate) fn canary_id(&self) -> Option<DeploymentId> {
        self.canary.as_ref().map(|canary| canary.counters.deployment)
    }
}

struct Certificate {
    pem: String,
    /// The last usable version.
    key: Option<Arc<CertifiedKey>>,
    problem: Option<String>,
}

impl Certificate {
    fn load(ServedCertificate { host, pem }: ServedCertificate, old: Option<&Arc<Self>>) -> Arc<Self> {
        if let Some(old) = old.filter(|old| old.pem == pem) {
            return old.clone();
        }
        Arc::new(match tls::parse(&pem) {
            Ok(key) => Self { pem, key: Some(key), problem: None },
            Err(error) => {
                let problem = format!("cannot use the certificate of {host}: {error}; run `ring certificate list`");
                // The previous certificate is better than none, because it may still be valid.
                Self { pem, key: old.and_then(|old| old.key.clone()), problem: Some(problem) }
            }
        })
    }
}

/// The routes of one host by path.
pub(crate) type Paths = OrdMap<String, Arc<Target>>;

#[derive(Clone, Default)]
pub(crate) struct Table {
    pub(crate) options: IngressOptions,
    /// Whether the node has received its routes.
    pub(crate) has_view: bool,
    hosts: OrdMap<String, Paths>,
    /// The routes of `hosts` that restrict their clients, without those for the root path.
    protected: OrdMap<String, Paths>,
    ports: OrdMap<u16, Arc<Target>>,
    certificates: OrdMap<String, Arc<Certificate>>,
    /// The routes of a canary share its counters, which end with the last of them.
    canaries: OrdMap<DeploymentId, Weak<VersionCounters>>,
}

/// The key of `*.example.com` is `.example.com`, so a search needs no allocation.
fn host_key(host: &str) -> &str {
    host.trim_start_matches('*')
}

fn by_host<'a, T>(map: &'a OrdMap<String, T>, host: &str) -> Option<&'a T> {
    map.get(host).or_else(|| map.get(&host[host.find('.')?..]))
}

fn remove_path(hosts: &mut OrdMap<String, Paths>, host: &str, path: &str) {
    let Some(paths) = hosts.get_mut(host_key(host)) else { return };
    paths.remove(path);
    if paths.is_empty() {
        hosts.remove(host_key(host));
    }
}

impl Table {
    /// An exact host hides all routes of a wildcard, which can belong to another namespace.
    pub(crate) fn host(&self, host: &str) -> Option<&Paths> {
        by_host(&self.hosts, host)
    }

    pub(crate) fn protected_paths(&self, beside: &Target) -> Option<&Paths> {
        self.protected.get(host_key(&beside.route.host))
    }

    pub(crate) fn certificate(&self, host: &str) -> Option<Arc<CertifiedKey>> {
        if let Some(own) = self.certificates.get(host) {
            return own.key.clone();
        }
        let wildcard = &host[host.find('.')?..];
        let namespace = |key: &str| Some(&self.hosts.get(key)?.values().next()?.namespace);
        // A host of another namespace must not appear under the certificate of the wildcard.
        let is_foreign = namespace(host).zip(namespace(wildcard)).is_some_and(|(own, other)| own != other);
        self.certificates.get(wildcard).filter(|_| !is_foreign)?.key.clone()
    }

    /// A route for which the leader orders the certificate of a host.
    pub(crate) fn automatic(&self, host: &str) -> Option<&Arc<Target>> {
        self.host(host)?.values().find(|target| target.route.tls == RouteTls::Auto)
    }

    pub(crate) fn get(&self, key: &RouteKey) -> Option<&Arc<Target>> {
        match key {
            RouteKey::Http { host, path } => self.hosts.get(host_key(host))?.get(path),
            RouteKey::Tcp(port) => self.ports.get(port),
        }
    }

    /// The version of a route in this table. A waiting request never moves to another namespace, and never skips a new rule.
    pub(crate) fn current(&self, old: &Target) -> Option<&Arc<Target>> {
        let has_passed = |new: &Target| new.rules.as_ref().is_none_or(|rules| rules.are_implied_by(old.rules.as_deref()));
        self.get(&old.key).filter(|new| new.namespace == old.namespace && has_passed(new))
    }

    pub(crate) fn targets(&self) -> impl Iterator<Item = &Arc<Target>> {
        self.hosts.values().flat_map(OrdMap::values).chain(self.ports.values())
    }

    pub(crate) fn upstreams(&self) -> impl Iterator<Item = &Arc<Upstream>> {
        self.targets().flat_map(|target| &target.upstreams)
    }

    pub(crate) fn canary_counts(&self) -> Vec<CanaryCounts> {
        self.canaries.values().filter_map(Weak::upgrade).map(|counters| counters.read()).collect()
    }

    pub(crate) fn problems(&self) -> impl Iterator<Item = String> {
        let closed = self.targets().filter_map(|target| target.rules.as_ref()?.problem(&target.name));
        let routes = self.targets().flat_map(|target| {
            let (route, namespace) = (&target.name, &target.namespace);
            let describe = move |problem| format!("instances of the route {route} in {namespace} get no requests: {problem}");
            target.tls_problems.iter().map(describe)
        });
        self.certificates.values().filter_map(|certificate| certificate.problem.clone()).chain(routes).chain(closed)
    }

    pub(crate) fn trusts(&self, address: IpAddr) -> bool {
        self.options.trusted_proxies.iter().any(|block| block.contains(&address.to_canonical()))
    }

    pub(crate) fn expects_proxy_header(&self, address: IpAddr) -> bool {
        self.options.proxy_protocol && self.trusts(address)
    }

    /// The next version, and the instances that it no longer contains.
    pub(crate) fn updated(&self, update: IngressUpdate) -> (Self, Vec<Arc<Upstream>>) {
        let (mut next, mut changed) =
            if update.complete { (Self::default(), self.targets().collect()) } else { (self.clone(), Vec::new()) };
        next.has_view = update.options.is_some();
        next.options = update.options.unwrap_or_default();
        let in_use = self.canaries.iter().filter(|(_, counters)| counters.strong_count() > 0);
        next.canaries = in_use.map(|(id, counters)| (*id, counters.clone())).collect();
        let mut dropped = HashSet::new();
        for key in update.removed {
            match key {
                IngressKey::Certificate(host) => {
                    next.certificates.remove(host_key(&host));
                    dropped.insert(host);
                }
                IngressKey::Route(key) => {
                    changed.extend(self.get(&key));
                    next.remove(&key);
                }
            }
        }
        for entry in update.entries {
            match entry {
                IngressEntry::Certificate(served) => {
                    let key = host_key(&served.host).to_owned();
                    // A host that has changed its namespace does not keep its previous key.
                    let old = self.certificates.get(&key).filter(|_| !dropped.contains(&served.host));
                    let certificate = Certificate::load(served, old);
                    next.certificates.insert(key, certificate);
                }
                IngressEntry::Route(served) => {
                    let key = served.route.key();
                    let old = self.get(&key);
                    changed.extend(old);
                    let versions = served.canary.as_ref().map(|canary| next.version_counters(canary.deployment));
                    next.insert(Arc::new(Target::new(served, key, old, versions)));
                }
            }
        }
        let mut removed: HashMap<_, _> = changed.iter().flat_map(|old| &old.upstreams).map(|old| (old.id, old)).collect();
        for kept in changed.iter().filter_map(|old| next.get(&old.key)).flat_map(|new| &new.upstreams) {
            removed.remove(&kept.id);
        }
        (next, removed.into_values().cloned().collect())
    }

    fn version_counters(&mut self, canary: DeploymentId) -> Arc<VersionCounters> {
        let known = self.canaries.get(&canary).and_then(Weak::upgrade);
        let counters = known.unwrap_or_else(|| Arc::new(VersionCounters::new(canary)));
        self.canaries.insert(canary, Arc::downgrade(&counters));
        counters
    }

    fn insert(&mut self, target: Arc<Target>) {
        if let RouteKey::Http { host, path } = &target.key {
            if path != "/" && target.rules.as_ref().is_some_and(|rules| rules.restrict_clients()) {
                self.protected.entry(host_key(host).to_owned()).or_default().insert(path.clone(), target.clone());
            } else {
                remove_path(&mut self.protected, host, path);
            }
        }
        match target.key.clone() {
            RouteKey::Http { host, path } => self.hosts.entry(host_key(&host).to_owned()).or_default().insert(path, target),
            RouteKey::Tcp(port) => self.ports.insert(port, target),
        };
    }

    fn remove(&mut self, key: &RouteKey) {
        match key {
            RouteKey::Tcp(port) => drop(self.ports.remove(port)),
            RouteKey::Http { host, path } => {
                remove_path(&mut self.hosts, host, path);
                remove_path(&mut self.protected, host, path);
            }
        }
    }
}
