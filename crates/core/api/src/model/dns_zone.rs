//! The DNS zones for wildcard certificates and private hosts.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A name and all names below it. The leader orders their certificates with the challenge DNS-01.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DnsZone {
    /// A DNS name, such as `example.com`.
    pub name: String,
    /// The job that creates and deletes TXT records, as `NAMESPACE/NAME`.
    pub hook: String,
    /// The namespaces whose routes may use the zone.
    pub namespaces: Vec<String>,
    /// Address and port of the resolver that finds the name servers. Without it, the leader uses those of its host.
    pub resolver: Option<String>,
    /// The hosts whose certificates use the zone.
    pub hosts: Vec<String>,
    /// Why the hook cannot run, with the next step.
    pub problem: Option<String>,
}

/// The request of `POST /ingress/dns-zones`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct CreateDnsZone {
    /// A DNS name, such as `example.com`.
    pub name: String,
    /// An existing job with a schedule, as `NAMESPACE/NAME`. The request suspends the schedule.
    pub hook: String,
    /// The namespaces whose routes may use the zone. At least one is required.
    pub namespaces: Vec<String>,
    /// The address of a resolver, with an optional port.
    pub resolver: Option<String>,
    /// Replaces all values of an existing zone.
    pub replace: bool,
}
