//! The settings of a guest in the cluster network.

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use ring_runtime::ClusterAttachment;
use ring_types::network::gateway_of;
use ring_types::{Name, RuntimeKind};
use serde::{Deserialize, Serialize};

use super::range::{Addresses, PREFIX};

/// The settings of a guest in the cluster network, as its records store them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterGuest {
    /// Address of the guest.
    pub address: Ipv4Addr,
    /// All addresses of the cluster network.
    pub range: Ipv4Net,
    /// Name server.
    pub dns: Ipv4Addr,
    /// Search domains.
    pub search: Vec<String>,
    /// Maximum packet size in bytes.
    pub mtu: u16,
}

impl ClusterGuest {
    pub(crate) fn new(attachment: &ClusterAttachment, namespace: &Name) -> Self {
        let ClusterAttachment { address, range, dns, mtu, .. } = *attachment;
        Self { address, range, dns, search: attachment.search(namespace), mtu }
    }

    pub(super) fn gateway(&self) -> Ipv4Addr {
        gateway_of(self.address, RuntimeKind::CloudHypervisor)
    }

    pub(super) fn addresses(&self) -> Addresses {
        Addresses { host: Ipv4Net::new_assert(self.gateway(), PREFIX), guest: Ipv4Net::new_assert(self.address, PREFIX) }
    }
}
