//! Rejects commands whose new routes conflict with others or exceed a limit.

use std::collections::BTreeSet;
use std::fmt;

use ring_types::Name;
use ring_types::ingress::{RouteKey, RouteTls};

use super::RouteIndex;
use super::declared::{DeclaredRoute, Ranked};
use crate::commands::refusal::{phrases, reason};
use crate::{DeploymentOutcome, RefusalReason, State, limits};

impl State {
    /// Checks the manifest routes that a command has added since `before`. The check follows all changes of the command, so a
    /// route can move between its deployments. `pruning` is the release of the command, if its success deletes former members.
    pub(crate) fn check_routes(
        &self,
        before: &RouteIndex,
        outcomes: &[DeploymentOutcome],
        pruning: Option<&Name>,
    ) -> Result<(), RefusalReason> {
        let declared = outcomes.iter().filter_map(|outcome| self.routes.by_version.get(&outcome.id)).flatten();
        let added: Vec<_> = declared.filter(|one| !one.rank.from_labels && !before.has_accepted(one)).collect();
        let Some(last) = added.last() else { return Ok(()) };
        self.routes.check_limits(last)?;
        let deployments = outcomes.iter().filter_map(|outcome| self.deployment(outcome.id));
        let applied: BTreeSet<_> = deployments.map(|d| (&d.spec.namespace, &d.spec.name)).collect();
        // A former member keeps its routes until the prune, because they are older.
        let awaits_prune = |other: &DeclaredRoute| {
            let release = self.deployment(other.rank.deployment).and_then(|version| version.membership.release.as_ref());
            pruning.is_some() && release == pruning && other.namespace == last.namespace
        };
        let gives_up =
            |other: &DeclaredRoute| if applied.contains(&other.owner()) { other.rank.outgoing } else { awaits_prune(other) };
        for new in added {
            if let Some(conflict) = self.routes.find_conflict(new, before, &gives_up) {
                return Err(conflict.into_reason(new));
            }
            let (host, namespace) = (&new.route.host, &new.namespace);
            if super::needs_zone(&new.route) && self.allowed_zone(host, namespace).is_err() {
                return Err(reason!(
                    WildcardWithoutZone,
                    deployment = new.owner_name(),
                    index = new.rank.position,
                    host,
                    namespace
                ));
            }
        }
        Ok(())
    }
}

impl RouteIndex {
    /// The deployment already has this route. A failed update can bring a moved route back, which must not block later updates.
    fn has_accepted(&self, new: &DeclaredRoute) -> bool {
        let mut all = self.by_key.get(&new.route.key()).into_iter().flatten();
        all.any(|old| old.is_in_current_manifest() && old.owner() == new.owner() && old.route.tls == new.route.tls)
    }

    fn find_conflict(
        &self,
        new: &DeclaredRoute,
        before: &Self,
        gives_up: &impl Fn(&DeclaredRoute) -> bool,
    ) -> Option<RouteConflict> {
        let host = &new.route.host;
        let others = if new.route.listen.is_some() { self.by_key.get(&new.route.key())? } else { self.by_host.get(host)? };
        let foreign = before.host_owner(host).map(|owner| &owner.namespace).filter(|namespace| **namespace != new.namespace);
        others.iter().find_map(|other| {
            let is_released = other.rank.retired || gives_up(other);
            // A route from labels only protects a host that its namespace already had.
            let loses = other.rank.from_labels && foreign != Some(&other.namespace);
            if is_released || loses || other.rank == new.rank { None } else { RouteConflict::between(new, other) }
        })
    }

    fn check_limits(&self, new: &DeclaredRoute) -> Result<(), RefusalReason> {
        let counts = |versions: &Ranked| versions.iter().any(|one| one.is_in_current_manifest());
        let tcp = self.served.range(RouteKey::Tcp(0)..).filter(|(_, versions)| counts(versions)).count();
        let deployment = new.owner_name();
        if tcp > limits::TCP_ROUTES {
            return Err(reason!(TooManyTcpRoutes, deployment, limit = limits::TCP_ROUTES));
        }
        // The length is an upper bound, and it avoids the count in all but the largest clusters.
        if self.served.len() > limits::ROUTES && self.served.values().filter(|one| counts(one)).count() > limits::ROUTES {
            return Err(reason!(TooManyRoutes, deployment, limit = limits::ROUTES));
        }
        Ok(())
    }
}

/// Why a route of the deployment `owner` excludes another one. `Display` adds the next step.
pub(super) enum RouteConflict {
    Host { host: String, owner: String },
    Route { route: String, owner: String },
    Certificate { host: String, owner: String },
}

impl RouteConflict {
    /// Both routes must have the same host or the same TCP port.
    pub(super) fn between(new: &DeclaredRoute, other: &DeclaredRoute) -> Option<Self> {
        let tls = [&new.route.tls, &other.route.tls];
        if new.route.listen.is_none() && new.namespace != other.namespace {
            Some(Self::Host { host: new.route.host.clone(), owner: other.owner_name() })
        } else if new.route.listen.is_some() || new.route.path == other.route.path {
            Some(Self::Route { route: new.route.key().to_string(), owner: other.owner_name() })
        } else if tls[0] != tls[1] && !tls.contains(&&RouteTls::Off) {
            // The handshake selects the certificate before the path is known, so a host has only one.
            Some(Self::Certificate { host: new.route.host.clone(), owner: other.owner_name() })
        } else {
            None
        }
    }

    fn into_reason(self, new: &DeclaredRoute) -> RefusalReason {
        let (deployment, index) = (new.owner_name(), new.rank.position);
        match self {
            Self::Host { host, owner } => reason!(HostTaken, deployment, index, host, owner),
            Self::Route { route, owner } => reason!(RouteTaken, deployment, index, route, owner),
            Self::Certificate { host, owner } => reason!(OtherCertificate, deployment, index, host, owner),
        }
    }
}

impl fmt::Display for RouteConflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match self {
            Self::Host { host, owner } => phrases::taken_host(host, owner),
            Self::Route { route, owner } => phrases::taken_route(route, owner),
            Self::Certificate { host, owner } => phrases::other_certificate(host, owner),
        })
    }
}
