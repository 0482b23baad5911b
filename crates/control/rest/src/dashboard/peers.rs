//! The dashboards of the other control nodes. The state has only their REST addresses, so the same settings are assumed.

use std::net::SocketAddrV4;

use ring_api::model::SessionPeer;
use ring_state::MemberState;

use super::{Dashboard, ListenerRole};
use crate::App;

impl Dashboard {
    /// The dashboards at which a browser can continue.
    pub(crate) fn peers(&self, app: &App) -> Vec<SessionPeer> {
        let state = app.store.local_state();
        let own = state.members().find(|member| member.id == app.member).map_or("", |member| member.api_address.as_str());
        let members = state.members().filter(|member| self.serves_browsers && !matches!(member.state, MemberState::Removed));
        members
            .filter_map(|member| Some(SessionPeer { url: self.origin(own, &member.api_address)?, name: member.name.to_string() }))
            .collect()
    }

    /// The origin for the REST address `peer`. It enters the Content-Security-Policy, so it is built from a parsed address.
    fn origin(&self, own: &str, peer: &str) -> Option<String> {
        let (own, peer) = (self.address(own), self.address(peer)?);
        // A loopback address is only correct if the browser runs on the same host.
        let is_local = self.listen.ip().is_loopback() || own.is_some_and(|own| own.ip().is_loopback());
        let is_usable = own != Some(peer) && peer.ip().is_loopback() == is_local && !peer.ip().is_unspecified();
        is_usable.then(|| format!("{}://{peer}", if self.has_tls { "https" } else { "http" }))
    }

    /// A Content-Security-Policy has no syntax for IPv6 addresses.
    fn address(&self, api_address: &str) -> Option<SocketAddrV4> {
        let mut address: SocketAddrV4 = api_address.parse().ok()?;
        if self.role == ListenerRole::Dashboard {
            address.set_port(self.listen.port());
        }
        Some(address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DashboardSettings;

    fn origin(role: ListenerRole, listen: &str, peer: &str) -> Option<String> {
        Dashboard::new(&DashboardSettings::default(), role, listen.parse().unwrap(), true).origin("10.0.0.1:3030", peer)
    }

    #[test]
    fn a_separate_listener_assumes_its_port_on_peers() {
        assert_eq!(origin(ListenerRole::Api, "0.0.0.0:3030", "10.0.0.2:4040").unwrap(), "https://10.0.0.2:4040");
        assert_eq!(origin(ListenerRole::Dashboard, "0.0.0.0:8443", "10.0.0.2:4040").unwrap(), "https://10.0.0.2:8443");
        assert_eq!(origin(ListenerRole::Dashboard, "127.0.0.1:8443", "10.0.0.2:4040"), None);
    }

    #[test]
    fn unusable_addresses_have_no_origin() {
        for peer in ["10.0.0.1:3030", "10.0.0.2:1; script-src *", "*", "", "127.0.0.1:1", "0.0.0.0:1", "[2001:db8::1]:1"] {
            assert_eq!(origin(ListenerRole::Api, "0.0.0.0:3030", peer), None, "{peer}");
        }
    }
}
