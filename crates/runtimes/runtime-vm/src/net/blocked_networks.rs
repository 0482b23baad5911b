//! Networks that guests cannot reach.
//!
//! Services in these networks trust all programs of the host. They return credentials and settings of the host.

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;

/// Documented addresses of metadata services.
const BLOCKED: [Ipv4Net; 4] = [
    // Link-local addresses: metadata services of most clouds, and container credentials on AWS.
    Ipv4Net::new_assert(Ipv4Addr::new(169, 254, 0, 0), 16),
    // Platform service of Azure.
    Ipv4Net::new_assert(Ipv4Addr::new(168, 63, 129, 16), 32),
    // Alibaba Cloud.
    Ipv4Net::new_assert(Ipv4Addr::new(100, 100, 100, 200), 32),
    // Oracle Cloud Infrastructure Classic.
    Ipv4Net::new_assert(Ipv4Addr::new(192, 0, 0, 192), 32),
];

/// Returns the networks that are blocked by default.
pub(super) fn default_networks() -> Vec<Ipv4Net> {
    BLOCKED.to_vec()
}
