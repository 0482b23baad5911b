//! HTTP proxies. They are configured with the same environment variables as for curl. Loopback addresses never use a proxy.

use std::fmt;
use std::net::IpAddr;

use url::{Host, Url};

use super::hosts::is_loopback;

/// A proxy and the environment variable that configures it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Proxy {
    url: Url,
    variable: &'static str,
}

impl Proxy {
    /// The proxy for requests to `target`. `None` for a direct connection.
    pub(super) fn for_url(target: &Url) -> Option<Self> {
        // In CGI programs, HTTP_PROXY is not trustworthy: it contains the request header `Proxy`.
        let cgi = std::env::var_os("REQUEST_METHOD").is_some();
        if cgi { None } else { Self::choose(target, |name| std::env::var(name).ok()) }
    }

    fn choose(target: &Url, variable: impl Fn(&str) -> Option<String>) -> Option<Self> {
        let first = |names: [&'static str; 2]| names.into_iter().find_map(|name| Some((name, variable(name)?)));
        let excluded = first(["NO_PROXY", "no_proxy"]).is_some_and(|(_, list)| is_excluded(&list, target));
        if is_loopback(target) || excluded {
            return None;
        }
        let names = if target.scheme() == "https" { ["HTTPS_PROXY", "https_proxy"] } else { ["HTTP_PROXY", "http_proxy"] };
        [names, ["ALL_PROXY", "all_proxy"]].into_iter().filter_map(first).find_map(|(variable, text)| {
            let text = text.trim();
            let url = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
            Some(Self { url: Url::parse(&url).ok().filter(Url::has_host)?, variable })
        })
    }

    /// The address, including the password.
    pub(super) fn into_url(self) -> Url {
        self.url
    }
}

impl fmt::Display for Proxy {
    /// Omits the user and the password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let host = self.url.host_str().unwrap_or_default();
        let port = self.url.port().map_or_default(|port| format!(":{port}"));
        write!(f, "the proxy {}://{host}{port} from {}", self.url.scheme(), self.variable)
    }
}

/// True if `NO_PROXY` contains the host: as `*`, a domain or its parent, an address, or a network such as `10.0.0.0/8`.
fn is_excluded(list: &str, target: &Url) -> bool {
    let ip = match target.host() {
        Some(Host::Ipv4(ip)) => Some(IpAddr::V4(ip)),
        Some(Host::Ipv6(ip)) => Some(IpAddr::V6(ip)),
        Some(Host::Domain(_)) | None => None,
    };
    let name = target.host_str().unwrap_or_default().to_lowercase();
    list.split(',').map(str::trim).filter(|entry| !entry.is_empty()).any(|entry| match ip {
        _ if entry == "*" => true,
        Some(ip) => network_contains(entry, ip),
        None => {
            let domain = entry.trim_start_matches('.').to_lowercase();
            name == domain || name.strip_suffix(&domain).is_some_and(|rest| rest.ends_with('.'))
        }
    })
}

/// True if `network` is this address, or a network that contains it.
fn network_contains(network: &str, ip: IpAddr) -> bool {
    let (address, length) = network.split_once('/').unwrap_or((network, ""));
    let Ok(address) = address.trim_matches(['[', ']']).parse::<IpAddr>() else { return false };
    let (bits, first, second) = match (address, ip) {
        (IpAddr::V4(a), IpAddr::V4(b)) => (32, u128::from(a.to_bits()), u128::from(b.to_bits())),
        (IpAddr::V6(a), IpAddr::V6(b)) => (128, a.to_bits(), b.to_bits()),
        _ => return false,
    };
    let length = if length.is_empty() { Some(bits) } else { length.parse::<u32>().ok().filter(|length| *length <= bits) };
    length.is_some_and(|length| (first ^ second).checked_shr(bits - length).unwrap_or(0) == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(target: &str, variables: &[(&str, &str)]) -> Option<String> {
        let variable = |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
        Proxy::choose(&Url::parse(target).unwrap(), variable).map(|proxy| proxy.to_string())
    }

    #[test]
    fn this_host_is_reached_directly() {
        let all = [("http_proxy", "http://proxy:3128"), ("HTTPS_PROXY", "http://proxy:3128"), ("ALL_PROXY", "http://proxy:3128")];
        for target in
            ["http://127.0.0.1:3030", "https://127.0.0.2", "http://localhost:1", "https://[::1]:3030", "http://a.localhost"]
        {
            assert_eq!(proxy(target, &all), None, "{target}");
        }
        assert!(proxy("http://10.0.0.1:3030", &all).is_some());
    }

    #[test]
    fn the_variable_of_the_scheme_wins_and_a_password_is_not_shown() {
        let both = [("http_proxy", "user:secret@plain:1"), ("HTTPS_PROXY", "https://tls:2"), ("all_proxy", "all:3")];
        assert_eq!(proxy("http://c1", &both).as_deref(), Some("the proxy http://plain:1 from http_proxy"));
        assert_eq!(proxy("https://c1", &both).as_deref(), Some("the proxy https://tls:2 from HTTPS_PROXY"));
        assert_eq!(proxy("https://c1", &both[2..]).as_deref(), Some("the proxy http://all:3 from all_proxy"));
        assert_eq!(proxy("https://c1", &[("HTTPS_PROXY", "")]), None);
    }

    #[test]
    fn no_proxy_lists_domains_addresses_and_networks() {
        for (list, target, direct) in [
            ("*", "http://c1", true),
            ("example.com", "http://ring.example.com", true),
            (".example.com", "http://example.com", true),
            ("example.com", "http://notexample.com", false),
            ("c2, 10.0.0.0/8", "http://10.1.2.3:3030", true),
            ("10.0.0.0/8", "http://11.1.2.3", false),
            ("10.0.0.1", "http://10.0.0.1", true),
            ("10.0.0.1", "http://10.0.0.2", false),
            ("0.0.0.0/0", "http://10.0.0.2", true),
            ("fd00::/8", "http://[fd12::1]:3030", true),
            ("10.0.0.0/99", "http://10.0.0.1", false),
        ] {
            let found = proxy(target, &[("NO_PROXY", list), ("http_proxy", "proxy:3128")]);
            assert_eq!(found.is_none(), direct, "{list} {target}");
        }
    }
}
