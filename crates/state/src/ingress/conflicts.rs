//! Rejects commands whose new routes conflict with others or exceed a limit.

use std::collections::BTreeSet;

use ring_types::Name;
use ring_types::ingress::{RouteKey, RouteTls};

use super::RouteIndex;
use super::declared::{DeclaredRoute, Ranked};
use crate::{DeploymentOutcome, Refusal, RefusalCode, State, limits};

impl State {
    /// Checks the manifest routes that a command has added since `before`. The check follows all changes of the command, so a
    /// route can move between its deployments.
    pub(crate) fn check_routes(&self, before: &RouteIndex, outcomes: &[DeploymentOutcome]) -> Result<(), Refusal> {
        let declared = outcomes.iter().filter_map(|outcome| self.routes.by_version.get(&outcome.id)).flatten();
        let added: Vec<_> = declared.filter(|one| !one.rank.from_labels && !before.has_accepted(one)).collect();
        let Some(last) = added.last() else { return Ok(()) };
        self.routes.check_limits(last)?;
        let deployments = outcomes.iter().filter_map(|outcome| self.deployment(outcome.id));
        let applied: BTreeSet<_> = deployments.map(|d| (&d.spec.namespace, &d.spec.name)).collect();
        for new in added {
            if let Some(problem) = self.routes.find_conflict(new, before, &applied) {
                return Err(Refusal::conflict(format!("{}: routes[{}]: {problem}", new.owner_text(), new.rank.position)));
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

    fn find_conflict(&self, new: &DeclaredRoute, before: &Self, applied: &BTreeSet<(&Name, &Name)>) -> Option<String> {
        let host = &new.route.host;
        let others = if new.route.listen.is_some() { self.by_key.get(&new.route.key())? } else { self.by_host.get(host)? };
        let foreign = before.host_owner(host).map(|owner| &owner.namespace).filter(|namespace| **namespace != new.namespace);
        others.iter().find_map(|other| {
            let is_released = other.rank.retired || (other.rank.outgoing && applied.contains(&other.owner()));
            // A route from labels only protects a host that its namespace already had.
            let loses = other.rank.from_labels && foreign != Some(&other.namespace);
            if is_released || loses || other.rank == new.rank { None } else { conflict(new, other) }
        })
    }

    fn check_limits(&self, new: &DeclaredRoute) -> Result<(), Refusal> {
        let counts = |versions: &Ranked| versions.iter().any(|one| one.is_in_current_manifest());
        let tcp = self.served.range(RouteKey::Tcp(0)..).filter(|(_, versions)| counts(versions)).count();
        let (limit, objects) = if tcp > limits::TCP_ROUTES {
            (limits::TCP_ROUTES, "TCP routes")
        } else if self.served.len() > limits::ROUTES && self.served.values().filter(|one| counts(one)).count() > limits::ROUTES {
            (limits::ROUTES, "routes")
        } else {
            return Ok(());
        };
        let message = format!("{}: routes: a cluster can have at most {limit} {objects}; remove unused routes", new.owner_text());
        Err(Refusal::new(RefusalCode::LimitReached, message))
    }
}

/// Why `other` excludes `new`, with the next step. Both routes have the same host or the same TCP port.
pub(super) fn conflict(new: &DeclaredRoute, other: &DeclaredRoute) -> Option<String> {
    let (host, tls) = (&new.route.host, [&new.route.tls, &other.route.tls]);
    if new.route.listen.is_none() && new.namespace != other.namespace {
        let owner = other.owner_text();
        Some(format!("host '{host}' belongs to the namespace of {owner}; use another host, or remove its routes there"))
    } else if new.route.listen.is_some() || new.route.path == other.route.path {
        let (key, owner) = (new.route.key(), other.owner_text());
        Some(format!("route '{key}' belongs to {owner}; change or remove one of the two routes"))
    } else if tls[0] != tls[1] && !tls.contains(&&RouteTls::Off) {
        let owner = other.owner_text();
        Some(format!("host '{host}' has another certificate in {owner}; use that one, or change both in one manifest"))
    } else {
        None
    }
}
