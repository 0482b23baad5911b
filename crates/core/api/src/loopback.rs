//! Recognises URLs whose traffic stays on this host.

use url::{Host, Url};

/// Names below `localhost` do not count, because a resolver can send them to another host.
pub fn is_loopback(url: &Url) -> bool {
    match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(ip)) => ip.is_loopback(),
        Some(Host::Ipv6(ip)) => ip.is_loopback(),
        None => false,
    }
}
