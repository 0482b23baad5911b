//! A DNS zone in which the leader proves the control of names with TXT records.

use std::net::SocketAddr;

use super::RouteTls;
use super::syntax::check_host;
use crate::Name;

const MAX_NAMESPACES: usize = 256;

/// The job that creates and deletes TXT records. It has a schedule, so it is a template for runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsHook {
    pub namespace: Name,
    pub name: Name,
}

impl std::fmt::Display for DnsHook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// A name and all names below it. Their certificates use the challenge DNS-01.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsZone {
    /// In the normal form of a host.
    pub name: String,
    pub hook: DnsHook,
    /// The namespaces whose routes may use the zone, sorted.
    pub namespaces: Vec<Name>,
    /// The resolver that finds the name servers. None selects those of the leader's host.
    pub resolver: Option<SocketAddr>,
}

impl DnsZone {
    /// Whether a host, which can be a wildcard, is in the zone.
    pub fn contains(&self, host: &str) -> bool {
        host.strip_suffix(&self.name).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    }

    /// Checks the zone of a request.
    ///
    /// # Errors
    /// The first invalid field, and a message with the next step.
    pub fn check(&self) -> Result<(), (&'static str, &'static str)> {
        Err(if self.name.contains('*') {
            ("name", "a zone contains its wildcards: write the name without '*.', such as example.com")
        } else if check_host(&self.name, &RouteTls::Secret(String::new())).is_err() {
            ("name", "the zone is not a DNS name: write one with ASCII letters, digits, '-' and '.', such as example.com")
        } else if !(1..=MAX_NAMESPACES).contains(&self.namespaces.len()) {
            ("namespaces", "name 1 to 256 namespaces whose routes may use the zone")
        } else if self.resolver.is_some_and(|resolver| resolver.port() == 0 || resolver.ip().is_unspecified()) {
            ("resolver", "write the address of a resolver, such as 192.0.2.53 or 192.0.2.53:5353")
        } else {
            return Ok(());
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn zone(text: &str) -> DnsZone {
        let name = Name::new("shop").unwrap();
        let hook = DnsHook { namespace: name.clone(), name: name.clone() };
        DnsZone { name: text.to_owned(), hook, namespaces: vec![name], resolver: None }
    }

    #[test]
    fn a_zone_contains_only_whole_labels() {
        for (host, expected) in
            [("a.test", true), ("*.a.test", true), ("x.y.a.test", true), ("ba.test", false), ("*.test", false), ("test", false)]
        {
            assert_eq!(zone("a.test").contains(host), expected, "{host}");
        }
    }

    #[test]
    fn the_invalid_field_is_named() {
        assert_eq!((zone("a.test").check(), zone("internal").check()), (Ok(()), Ok(())));
        for name in ["", "*.a.test", "a..test", "https://a.test", "192.0.2.1", "a b.test"] {
            assert_eq!(zone(name).check().unwrap_err().0, "name", "{name}");
        }
        assert_eq!(DnsZone { namespaces: Vec::new(), ..zone("a.test") }.check().unwrap_err().0, "namespaces");
        assert_eq!(DnsZone { resolver: "192.0.2.1:0".parse().ok(), ..zone("a.test") }.check().unwrap_err().0, "resolver");
    }
}
