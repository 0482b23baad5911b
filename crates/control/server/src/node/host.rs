//! Names, addresses and settings of a host.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ring_ca::pki::{DEFAULT_LIFETIME, HostFiles, SecretKey, host_name};
use ring_controller::ControllerOptions;
use ring_dispatcher::SecurityPolicy;
use ring_image_store::BlobOptions;
use ring_store::{Compaction, Timing};
use ring_types::{Name, Span};
use ring_webhooks::WebhookOptions;

use super::{ApiSettings, NodeError};

/// Settings for all parts of a control node.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Intervals of Raft heartbeats and elections.
    pub timing: Timing,
    /// Limits for the compaction of the Raft log.
    pub compaction: Compaction,
    /// Settings of the controllers.
    pub controllers: ControllerOptions,
    /// The lifetime of host certificates.
    pub certificate_lifetime: Duration,
    /// The secret key from the environment. It has priority over the file.
    pub secret_key: Option<SecretKey>,
    /// Longest time between two ready instances in a rolling update, plus the start period of their health checks.
    pub rollout_deadline: Span,
    /// Interval in which the last use of API tokens is committed. The reported time can be older by twice this interval.
    pub token_use_interval: Duration,
    /// Settings of webhooks.
    pub webhooks: WebhookOptions,
    /// Settings of the REST API.
    pub api: ApiSettings,
    /// Limits for the access of instances to hosts.
    pub security: SecurityPolicy,
    /// Directory and limits of stored images.
    pub blobs: BlobOptions,
    /// The control node refuses to migrate data of an older format.
    pub holds_format: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            timing: Timing::default(),
            compaction: Compaction::default(),
            controllers: ControllerOptions::default(),
            certificate_lifetime: DEFAULT_LIFETIME,
            secret_key: None,
            rollout_deadline: ring_state::limits::ROLLOUT_DEADLINE,
            token_use_interval: Duration::from_mins(1),
            webhooks: WebhookOptions::default(),
            api: ApiSettings::default(),
            security: SecurityPolicy::default(),
            blobs: BlobOptions::default(),
            holds_format: false,
        }
    }
}

/// Returns the listener address of the REST API. The default is loopback if the cluster address is loopback, else all
/// addresses.
pub(super) fn api_listen(requested: Option<SocketAddr>, advertise: SocketAddr) -> SocketAddr {
    let ip = if advertise.ip().is_loopback() { IpAddr::V4(Ipv4Addr::LOCALHOST) } else { unspecified(advertise.ip()) };
    requested.unwrap_or(SocketAddr::new(ip, ring_api::API_PORT))
}

pub(super) fn resolve_name(text: Option<&str>) -> Result<Name, NodeError> {
    let text = text.map_or_else(host_name, str::to_owned);
    Name::new(&text).map_err(|reason| NodeError::Name { name: text, why: reason })
}

/// Returns the listener address of the cluster port: loopback if other hosts cannot reach this host, else all addresses.
pub(super) fn cluster_listen(advertise: SocketAddr) -> SocketAddr {
    if advertise.ip().is_loopback() { advertise } else { SocketAddr::new(unspecified(advertise.ip()), advertise.port()) }
}

/// Returns the address at which other hosts reach the REST API.
pub(super) fn api_address(listen: SocketAddr, advertise: SocketAddr) -> String {
    let ip = if listen.ip().is_unspecified() { advertise.ip() } else { listen.ip() };
    SocketAddr::new(ip, listen.port()).to_string()
}

fn unspecified(like: IpAddr) -> IpAddr {
    match like {
        IpAddr::V4(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        IpAddr::V6(_) => IpAddr::V6(std::net::Ipv6Addr::UNSPECIFIED),
    }
}

/// Returns the local address of the route to another host. This sends no packet.
pub(super) fn route_address(other: &str) -> Result<IpAddr, NodeError> {
    let failed = |e: std::io::Error| NodeError::Advertise(e.to_string());
    let other: SocketAddr = std::net::ToSocketAddrs::to_socket_addrs(other)
        .map_err(failed)?
        .next()
        .ok_or_else(|| NodeError::Advertise(format!("'{other}' has no address")))?;
    let socket = UdpSocket::bind(SocketAddr::new(unspecified(other.ip()), 0)).map_err(failed)?;
    socket.connect(other).map_err(failed)?;
    socket.local_addr().map(|own| own.ip()).map_err(failed)
}

pub(super) fn store_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("store")
}

/// Returns the secret key from the environment, else from its file.
pub(super) fn secret_key(files: &HostFiles, settings: &Settings) -> Result<SecretKey, NodeError> {
    if let Some(key) = &settings.secret_key {
        return Ok(key.clone());
    }
    files.secret_key()?.ok_or_else(|| NodeError::NoSecretKey(files.secret_key_path()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_advertised_cluster_port_listens_on_all_addresses() {
        let listen = |text: &str| cluster_listen(text.parse().unwrap()).to_string();
        assert_eq!(listen("10.0.0.1:3031"), "0.0.0.0:3031");
        assert_eq!(listen("127.0.0.1:4000"), "127.0.0.1:4000");
        assert_eq!(listen("[2001:db8::1]:3031"), "[::]:3031");
    }

    #[test]
    fn a_single_host_serves_its_api_on_loopback() {
        let listen = |advertise: &str| api_listen(None, advertise.parse().unwrap()).to_string();
        assert_eq!(listen("127.0.0.1:3031"), "127.0.0.1:3030");
        assert_eq!(listen("10.0.0.1:3031"), "0.0.0.0:3030");
    }

    #[test]
    fn a_wildcard_api_address_uses_the_host_address() {
        let address = |listen: &str| api_address(listen.parse().unwrap(), "10.0.0.1:3031".parse().unwrap());
        assert_eq!(address("0.0.0.0:3030"), "10.0.0.1:3030");
        assert_eq!(address("10.0.0.9:80"), "10.0.0.9:80");
    }

    #[test]
    fn the_source_address_for_loopback_is_loopback() {
        assert!(route_address("127.0.0.1:9").unwrap().is_loopback());
    }

    #[test]
    fn a_name_with_a_space_is_refused() {
        assert!(resolve_name(Some("a b")).is_err());
    }
}
