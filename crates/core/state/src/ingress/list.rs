//! Lists the routes of the cluster with their problems.

use std::sync::Arc;

use ring_types::ingress::{RouteDefinition, RouteKey, RouteTls, label_routes};
use ring_types::{DeploymentId, Name, NetworkMode};

use super::conflicts::RouteConflict;
use super::declared::DeclaredRoute;
use super::index::Target;
use crate::State;

/// A route of a deployment, whether ingress nodes serve it or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedRoute {
    /// The text of the route key, or the name in unusable labels.
    pub name: String,
    /// None for unusable labels.
    pub route: Option<RouteDefinition>,
    pub namespace: Name,
    pub deployment: Name,
    /// The version that declares the route.
    pub deployment_id: DeploymentId,
    /// The route comes from labels.
    pub from_labels: bool,
    /// The ready instances behind the route, of all versions.
    pub ready: u32,
    /// Why requests can fail, with the next step.
    pub problem: Option<String>,
}

impl State {
    /// All routes by key, followed by unusable labels. The versions of a deployment share one entry.
    pub fn route_list(&self) -> Vec<ListedRoute> {
        let mut list = Vec::new();
        for all in self.routes.by_key.values() {
            let is_first_version = |one: &DeclaredRoute| {
                let first = all.iter().find(|other| other.owner() == one.owner());
                first.is_some_and(|first| first.rank.deployment == one.rank.deployment)
            };
            list.extend(
                all.iter().filter(|one| !one.rank.retired && is_first_version(one)).filter_map(|one| self.list_route(one)),
            );
        }
        for version in self.deployments().filter(|d| !d.deleting && !d.has_failed_rollout()) {
            let problems = label_routes(&version.spec).into_iter().filter_map(Result::err);
            list.extend(problems.filter(|_| self.child_of(version).is_none()).map(|problem| ListedRoute {
                name: problem.name,
                route: None,
                namespace: version.spec.namespace.clone(),
                deployment: version.spec.name.clone(),
                deployment_id: version.id,
                from_labels: true,
                ready: 0,
                problem: Some(problem.message),
            }));
        }
        list
    }

    /// None for a route that has moved to another deployment. During the move, only the owner that gets the requests has instances.
    fn list_route(&self, one: &Arc<DeclaredRoute>) -> Option<ListedRoute> {
        let key = one.route.key();
        let winner = self.routes.winner(&key).or_else(|| self.routes.host_owner(&one.route.host))?;
        let serving = self.routes.serving_previous(&key).unwrap_or(winner);
        let (ready, problem) = if serving == one || (serving != winner && serving.owner() == one.owner()) {
            let backends = self.routes.backends(&key);
            (
                backends.len() as u32,
                self.rule_problem(&key).or_else(|| self.reach_problem(&backends)).or_else(|| self.certificate_problem(one)),
            )
        } else if winner == one {
            let ((namespace, name), (own_namespace, own)) = (serving.owner(), one.owner());
            let next_step = format!("see `ring deployment inspect {own_namespace}/{own}`");
            (0, Some(format!("{namespace}/{name} serves this route until its move is complete; {next_step}")))
        } else if one.rank.outgoing {
            return None;
        } else {
            (0, RouteConflict::between(one, winner).map(|conflict| conflict.to_string()))
        };
        Some(ListedRoute {
            name: key.to_string(),
            route: Some(one.route.clone()),
            namespace: one.namespace.clone(),
            deployment: one.name.clone(),
            deployment_id: one.rank.deployment,
            from_labels: one.rank.from_labels,
            ready,
            problem,
        })
    }

    /// Why a route with rules answers with 503.
    fn rule_problem(&self, key: &RouteKey) -> Option<String> {
        self.routes.guards(key).find_map(|one| {
            one.route.required_secrets().find_map(|(name, field)| self.missing_secret(&one.namespace, name, field))
        })
    }

    fn reach_problem(&self, backends: &[(&DeclaredRoute, Target)]) -> Option<String> {
        if self.routes.nodes.is_empty() {
            return Some("the cluster has no ingress node: run `ring ingress enable NODE`".to_owned());
        }
        self.routes.nodes.values().find_map(|node| {
            let mut unreachable = backends.iter().filter(|(_, target)| target.address_from(*node).is_none());
            let (own, target) = unreachable.next()?;
            let (count, total, name) = (unreachable.count() + 1, backends.len(), &self.node(node.id)?.name);
            let cause = if target.in_network {
                "the node has no cluster address; see `ring network status`".to_owned()
            } else {
                self.missing_address(own)
            };
            Some(format!("ingress node '{name}' cannot reach {count} of {total} instances: {cause}"))
        })
    }

    fn missing_address(&self, own: &DeclaredRoute) -> String {
        let (namespace, name) = own.owner();
        if self.deployment(own.rank.deployment).is_some_and(|d| d.spec.network == NetworkMode::Host) {
            return "they use the host network and have no cluster address; use the network mode `bridge`".to_owned();
        }
        let first = if self.network_enabled() && self.namespace(namespace).is_some_and(|one| one.network) {
            "see `ring network status`".to_owned()
        } else {
            format!("run `ring network enable -n {namespace}`")
        };
        format!("they have no cluster address; {first}, then run `ring deployment restart {namespace}/{name}`")
    }

    fn certificate_problem(&self, one: &DeclaredRoute) -> Option<String> {
        if one.route.tls == RouteTls::Auto {
            return self.certificate_zone(&one.route.host, &one.namespace).err().map(|problem| format!("certificate: {problem}"));
        }
        let (RouteTls::Secret(name), namespace) = (&one.route.tls, &one.namespace) else { return None };
        self.missing_secret(namespace, name, "certificate")
    }

    fn missing_secret(&self, namespace: &Name, name: &str, field: &str) -> Option<String> {
        let exists = Name::new(name).is_ok_and(|name| self.secret_named(namespace, &name).is_some());
        (!exists).then(|| format!("{field}: secret '{name}' does not exist; run `ring secret create {name} -n {namespace}`"))
    }
}
