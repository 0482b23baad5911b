//! Reads the network settings from the environment and the configuration. The environment has priority.

use std::net::SocketAddr;

use ring_config::NetworkSection;
use ring_network::{Device, Settings};
use ring_types::network::NodeTunnel;

use crate::node::given::Given;

/// A jumbo frame without the headers of the tunnel.
const MAX_MTU: u16 = 8920;

/// Fills `settings`, and returns the value of `enabled`.
pub(super) fn read(
    section: &NetworkSection,
    variable: &dyn Fn(&str) -> Option<String>,
    settings: &mut Settings,
) -> Result<Option<bool>, String> {
    let given = |name: &str, key: &str, configured: Option<String>| {
        Given::new(variable, name, format!("server.network.{key}"), configured)
    };
    let enabled = given("RING_NETWORK", "enabled", section.enabled.map(|enabled| enabled.to_string()));
    let enabled = enabled.parse("true or false", |text| text.parse::<bool>().ok())?;
    if enabled == Some(false) {
        return Ok(enabled);
    }
    let port = given("RING_NETWORK_PORT", "port", section.port.map(|port| port.to_string()));
    settings.port = port.parse("1 to 65535", |text| text.parse::<u16>().ok().filter(|port| *port != 0))?;
    let (mtu, min) = (given("RING_NETWORK_MTU", "mtu", section.mtu.map(|mtu| mtu.to_string())), NodeTunnel::MIN_MTU);
    settings.mtu =
        mtu.parse(&format!("{min} to {MAX_MTU}"), |text| text.parse::<u16>().ok().filter(|mtu| (min..=MAX_MTU).contains(mtu)))?;
    settings.endpoint = given("RING_NETWORK_ENDPOINT", "endpoint", section.endpoint.clone()).parse("IP or IP:PORT", endpoint)?;
    let device = given("RING_NETWORK_DEVICE", "device", section.device.clone()).parse("auto, kernel or userspace", device)?;
    settings.device = device.unwrap_or(Device::Auto);
    Ok(enabled)
}

fn endpoint(text: &str) -> Option<SocketAddr> {
    let endpoint = text.parse::<SocketAddr>().ok().or_else(|| Some(SocketAddr::new(text.parse().ok()?, 0)))?;
    (!endpoint.ip().is_unspecified() && !endpoint.ip().is_multicast()).then_some(endpoint)
}

fn device(text: &str) -> Option<Device> {
    match text {
        "auto" => Some(Device::Auto),
        "kernel" => Some(Device::Kernel),
        "userspace" => Some(Device::Userspace),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_has_priority_and_an_error_names_its_source() {
        let mut settings = Settings::new("00000000-0000-0000-0000-000000000001".parse().unwrap());
        let section = NetworkSection { mtu: Some(1), port: Some(7), ..NetworkSection::default() };
        assert_eq!(read(&section, &|_| None, &mut settings).unwrap_err(), "server.network.mtu: '1' is invalid; use 576 to 8920");
        assert_eq!(read(&section, &|name| (name == "RING_NETWORK_MTU").then(|| "1300".to_owned()), &mut settings), Ok(None));
        assert_eq!((settings.mtu, settings.port), (Some(1300), Some(7)));
    }
}
