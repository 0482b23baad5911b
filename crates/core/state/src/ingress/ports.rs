//! Decides which TCP ports routes may use.
//!
//! Routes and published ports share the ports of a host. Any node can get the ingress role, so the rules ignore placement.

use std::net::SocketAddr;
use std::sync::Arc;

use ring_types::ingress::RouteKey;
use ring_types::{NodeId, Protocol, Specification};

use super::declared::DeclaredRoute;
use crate::commands::refusal::{name_of, reason};
use crate::{Deployment, DeploymentOutcome, RefusalReason, State};

impl State {
    /// Checks the ports that a command has added since `before`. A namespace keeps the ports that it already has, so neither an
    /// upgrade nor a new setting blocks its updates.
    pub(crate) fn check_ports(&self, before: &Self, outcomes: &[DeploymentOutcome]) -> Result<(), RefusalReason> {
        for version in outcomes.iter().filter_map(|outcome| self.deployment(outcome.id)) {
            if let Some(reason) = self.check_listen(before, &version.spec).or_else(|| self.check_published(before, version)) {
                return Err(reason);
            }
        }
        Ok(())
    }

    fn check_listen(&self, before: &Self, spec: &Specification) -> Option<RefusalReason> {
        spec.routes.iter().enumerate().find_map(|(index, route)| {
            let port = route.listen.filter(|port| before.tcp_routes(*port).all(|old| old.namespace != spec.namespace))?;
            self.listen_problem(spec, index, port)
        })
    }

    fn listen_problem(&self, spec: &Specification, index: usize, port: u16) -> Option<RefusalReason> {
        let deployment = name_of(spec);
        let allowed = self.meta()?.ingress.allowed_ports();
        if !allowed.contains(port) {
            return Some(reason!(PortNotAllowed, deployment, index, port, allowed));
        }
        let mut addresses = self.members().flat_map(|member| [&member.address, &member.api_address]);
        if addresses.any(|address| address.parse::<SocketAddr>().is_ok_and(|address| address.port() == port)) {
            return Some(reason!(PortOfControlNode, deployment, index, port));
        }
        let other = &self.deployments().find(|other| other.spec.namespace != spec.namespace && self.publishes(other, port))?.spec;
        Some(reason!(PortPublished, deployment, index, port, owner = name_of(other)))
    }

    fn check_published(&self, before: &Self, version: &Deployment) -> Option<RefusalReason> {
        let namespace = &version.spec.namespace;
        version.spec.ports.iter().enumerate().filter(|(_, port)| port.protocol == Protocol::Tcp).find_map(|(index, port)| {
            let port = port.published;
            let owner = self.tcp_routes(port).find(|route| route.namespace != *namespace)?.owner_name();
            let is_new =
                self.publishes(version, port) && !before.deployments_in(namespace).any(|old| before.publishes(old, port));
            is_new.then(|| reason!(PortRouted, deployment = name_of(&version.spec), index, port, owner))
        })
    }

    /// The routes on a port, including those that a failed update would bring back.
    fn tcp_routes(&self, port: u16) -> impl Iterator<Item = &Arc<DeclaredRoute>> {
        self.routes.by_key.get(&RouteKey::Tcp(port)).into_iter().flatten().filter(|route| !route.rank.retired)
    }

    /// Whether a version has an instance with the TCP port, or can get one.
    fn publishes(&self, version: &Deployment, port: u16) -> bool {
        let has_ended = version.deleting || version.has_failed_rollout() || version.is_finished_job();
        has_port(&version.spec, port) && (!has_ended || self.instances_of(version.id).any(|instance| instance.state.is_live()))
    }

    /// The value of [`ring_types::ingress::IngressOptions::takeover_ports`]. A namespace can replace its own published port with a
    /// route, so that needs no administrator.
    pub(super) fn takeover_ports(&self, node: NodeId) -> Vec<u16> {
        let released = self.meta().and_then(|meta| meta.ingress.takeover_ports.as_ref());
        let routes = self.routes.served.range(RouteKey::Tcp(0)..).filter_map(|(_, versions)| versions.first());
        let ports = routes.filter_map(|one| {
            let port = one.route.listen?;
            let mut holders = self.instances_publishing(node, port).filter_map(|instance| self.deployment(instance.deployment));
            let is_own = holders.any(|holder| holder.spec.namespace == one.namespace && has_port(&holder.spec, port));
            (is_own || released.is_some_and(|ports| ports.contains(port))).then_some(port)
        });
        ports.collect()
    }
}

fn has_port(spec: &Specification, port: u16) -> bool {
    spec.ports.iter().any(|one| one.published == port && one.protocol == Protocol::Tcp)
}
