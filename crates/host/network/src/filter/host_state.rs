//! Decides which changes of the local endpoints need a check of iptables. The check runs several programs.

use ring_types::RuntimeKind;
use ring_types::network::{Endpoint, LocalNetwork, NetworkView, subnet_of};

use super::iptables::Exceptions;
use super::rules::process_subnets;

/// The parts of a view for which the host is configured, apart from the nftables table.
#[derive(PartialEq, Eq)]
pub(super) struct HostState {
    pub(super) exceptions: Exceptions,
    podman: Vec<Endpoint>,
    others: Vec<Endpoint>,
}

impl HostState {
    pub(super) fn new(view: &NetworkView, local: LocalNetwork) -> Self {
        let is_podman = |endpoint: &Endpoint| {
            view.subnets.get(&subnet_of(endpoint.address)).is_some_and(|subnet| subnet.runtime == RuntimeKind::Podman)
        };
        let (podman, others) =
            view.endpoints.values().filter(|endpoint| view.is_local(endpoint.address)).cloned().partition(is_podman);
        Self { exceptions: Exceptions::new(local, process_subnets(view)), podman, others }
    }

    /// Only Podman puts its rules before the exceptions during a start. The periodic repair finds the changes of other programs.
    pub(super) fn needs_check_since(&self, old: &Self) -> bool {
        self.exceptions != old.exceptions || self.podman != old.podman
    }
}

#[cfg(test)]
mod tests {
    use ring_types::network::{AddressPlan, Subnet};
    use ring_types::{InstanceId, Name, Networks};

    use super::*;

    /// A host with at most one instance: its number, and whether it is ready.
    fn host(runtime: RuntimeKind, instance: Option<(u128, bool)>) -> HostState {
        let plan = AddressPlan { range: AddressPlan::DEFAULT_RANGES[0], node_prefix: 21 };
        let local = LocalNetwork { plan, block: plan.blocks().next().unwrap() };
        let (address, name) = (local.block.hosts().nth(40).unwrap(), Name::new("shop").unwrap());
        let mut view = NetworkView { local: Some(local), ..NetworkView::default() };
        view.subnets.insert(
            subnet_of(address),
            Subnet { prefix: subnet_of(address), namespace: name.clone(), runtime, networks: Networks::default() },
        );
        if let Some((number, ready)) = instance {
            let endpoint = Endpoint {
                address,
                namespace: name.clone(),
                service: name,
                instance: InstanceId(uuid::Uuid::from_u128(number)),
                slot: 0,
                ready,
                wanted: true,
                member: false,
                routed_ports: Vec::new(),
                host_suffix: None,
            };
            view.endpoints.insert(address, endpoint);
        }
        HostState::new(&view, local)
    }

    #[test]
    fn only_instances_of_podman_need_a_check() {
        let (placed, ready, successor) = (Some((1, false)), Some((1, true)), Some((2, false)));
        let changes = [(None, placed), (placed, ready), (ready, None), (ready, successor)];
        let checks = |runtime| changes.map(|(old, new)| host(runtime, new).needs_check_since(&host(runtime, old)));
        assert_eq!(checks(RuntimeKind::Docker), [false; 4]);
        assert_eq!(checks(RuntimeKind::Podman), [true; 4]);
    }
}
