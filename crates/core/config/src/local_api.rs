//! The meaning of the current context for a control node on this host.

use std::net::{IpAddr, SocketAddr};

use crate::file::ConfigFile;

impl ConfigFile {
    /// The address `0.0.0.0` or `::`, if the current context has it as its host. The API then listens on all addresses, as that of
    /// the single-host program kemeter/ring does.
    pub fn listen_on_all(&self) -> Option<IpAddr> {
        let (_, context) = self.context(None)?;
        context.host.trim().parse().ok().filter(IpAddr::is_unspecified)
    }

    /// Returns whether commands use the API at this loopback address.
    pub fn selects(&self, api: SocketAddr) -> bool {
        let Some((_, context)) = self.context(None) else { return api.port() == ring_api::API_PORT };
        let host = context.host.trim();
        let is_local = matches!(host, "" | "localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        is_local && context.api.port == api.port()
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};

    use super::*;

    fn with_host(host: &str) -> ConfigFile {
        ConfigFile::parse(&format!("[contexts.a]\nhost = '{host}'\n")).unwrap()
    }

    #[test]
    fn only_an_unspecified_address_listens_on_all() {
        assert_eq!(with_host("0.0.0.0").listen_on_all(), Some(Ipv4Addr::UNSPECIFIED.into()));
        assert_eq!(with_host("::").listen_on_all(), Some(Ipv6Addr::UNSPECIFIED.into()));
        for host in ["", "127.0.0.1", "192.0.2.1", "ring.example.com", "0.0.0.0,192.0.2.1"] {
            assert_eq!(with_host(host).listen_on_all(), None, "{host}");
        }
    }

    #[test]
    fn a_context_of_another_host_does_not_select_this_one() {
        let api = |port| SocketAddr::new(Ipv4Addr::LOCALHOST.into(), port);
        for host in ["", "127.0.0.1", "localhost"] {
            assert!(with_host(host).selects(api(3030)) && !with_host(host).selects(api(4040)), "{host}");
        }
        assert!(!with_host("192.0.2.1").selects(api(3030)));
        assert!(ConfigFile::default().selects(api(3030)));
    }
}
