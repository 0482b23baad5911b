//! Combines the rules of the versions behind a route, and rejects rules that the cluster cannot enforce.

use std::sync::Arc;

use ring_types::ingress::{AllowList, Logins, RouteDefinition, RouteKey, RouteRules, RouteTls, ServedRules};

use super::declared::DeclaredRoute;
use super::index::RouteIndex;
use crate::commands::refusal::{name_of, reason};
use crate::{DeploymentOutcome, RefusalReason, State};

impl RouteIndex {
    /// The versions whose access rules apply to a key: all that declare it and can get requests, now or after an update.
    pub(super) fn guards(&self, key: &RouteKey) -> impl Iterator<Item = &Arc<DeclaredRoute>> {
        let all = self.served.get(key).into_iter().flatten().chain(self.previous.get(key));
        all.filter(|one| !one.rank.retired || self.targets_of(one.rank.deployment).next().is_some())
    }

    /// A request must pass `allow` and `basic_auth` of each version, because any of them can answer it. The other rules are those
    /// of `options`. The logins are still empty, because the state cannot read secrets.
    pub(super) fn served_rules(&self, key: &RouteKey, options: &RouteRules) -> ServedRules {
        let (rate_limit, compress, response_headers) = (options.rate_limit, options.compress, options.response_headers.clone());
        let unavailable_page = options.unavailable_page.clone();
        let mut rules = ServedRules { rate_limit, compress, response_headers, unavailable_page, ..ServedRules::default() };
        for one in self.guards(key) {
            let RouteRules { allow, basic_auth, .. } = &one.route.rules;
            if !allow.is_empty() && rules.allow.iter().all(|list| list.networks != *allow) {
                rules.allow.push(AllowList { networks: allow.clone() });
            }
            let logins = basic_auth.clone().map(|secret| Logins::none(one.namespace.clone(), secret));
            rules.logins.extend(logins.filter(|logins| !rules.logins.contains(logins)));
        }
        rules
    }
}

impl State {
    /// Checks the versions that a command has created since `before`.
    pub(crate) fn check_rules(&self, before: &Self, outcomes: &[DeploymentOutcome]) -> Result<(), RefusalReason> {
        let new = outcomes.iter().filter(|outcome| before.deployment(outcome.id).is_none());
        for version in new.filter_map(|outcome| self.deployment(outcome.id)) {
            for (index, route) in version.spec.routes.iter().enumerate() {
                if self.exposes_password(route) {
                    return Err(reason!(PasswordWithoutTls, deployment = name_of(&version.spec), index));
                }
            }
        }
        Ok(())
    }

    /// A trusted proxy can have the certificate, and a request for `localhost` does not leave its host.
    fn exposes_password(&self, route: &RouteDefinition) -> bool {
        let is_local = route.host == "localhost" || route.host.ends_with(".localhost");
        let has_proxy = || self.meta().is_some_and(|meta| !meta.ingress.trusted_proxies.is_empty());
        route.rules.basic_auth.is_some() && route.tls == RouteTls::Off && !is_local && !has_proxy()
    }
}
