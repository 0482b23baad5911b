//! Connects the agent to the ingress process of its host. No failure of the ingress stops the agent.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use ring_config::{ConfigFile, DEV_NODE_VARIABLE, IngressSection};
use ring_ingress::{IngressClient, IngressConfig, Settings};
use ring_server::node::AgentHost;

use super::given::Given;
use super::options::variable;

/// Directory of the ingress process, below the data directory of the agent.
const DIR: &str = "ingress";
const MAX_THREADS: usize = 256;
/// The time for open requests on a host that has no agent any more.
const GRACE: Duration = Duration::from_secs(3);

pub(super) fn is_dev_node() -> bool {
    variable(DEV_NODE_VARIABLE).is_some()
}

pub(super) fn client(file: &ConfigFile, host: &AgentHost) -> Arc<IngressClient> {
    Arc::new(IngressClient::start(IngressConfig {
        dir: host.data_dir.join(DIR),
        network_dir: host.data_dir.join(super::network::DIR),
        program: super::runtimes::SELF.into(),
        subcommand: super::INGRESS.to_owned(),
        settings: read(&file.server.ingress, &variable).inspect_err(|problem| tracing::warn!("{}", file.locate(problem))),
    }))
}

/// Ends the ingress processes of a host whose agent has stopped.
pub(super) async fn stop(host: &AgentHost) {
    ring_ingress::stop(&host.data_dir.join(DIR), GRACE).await;
}

pub(super) fn invalid_setting(section: &IngressSection) -> Option<String> {
    read(section, &|_| None).err()
}

fn read(section: &IngressSection, variable: &dyn Fn(&str) -> Option<String>) -> Result<Settings, String> {
    let given = |key: &str, configured: Option<String>| {
        Given::new(variable, &format!("RING_INGRESS_{}", key.to_uppercase()), format!("server.ingress.{key}"), configured)
    };
    let port = |key: &str, configured: Option<u16>| {
        given(key, configured.map(|port| port.to_string()))
            .parse("1 to 65535", |text| text.parse::<u16>().ok().filter(|port| *port != 0))
    };
    let http_port = port("http_port", section.http_port)?.unwrap_or(80);
    let https_port = port("https_port", section.https_port)?.unwrap_or(443);
    if http_port == https_port {
        return Err(format!("server.ingress: http_port and https_port are both {http_port}; use different ports"));
    }
    let address = given("address", section.address.clone())
        .parse("an IP address of this host", |text| text.parse::<IpAddr>().ok().filter(|address| !address.is_multicast()))?
        .or_else(|| variable(DEV_NODE_VARIABLE).map(|_| IpAddr::V4(Ipv4Addr::LOCALHOST)));
    let access_log = given("access_log", section.access_log.map(|enabled| enabled.to_string()))
        .parse("true or false", |text| text.parse::<bool>().ok())?;
    let threads = given("threads", section.threads.map(|threads| threads.to_string()))
        .parse(&format!("1 to {MAX_THREADS}"), |text| text.parse::<usize>().ok().filter(|n| (1..=MAX_THREADS).contains(n)))?;
    Ok(Settings { address, http_port, https_port, access_log: access_log.unwrap_or(true), threads })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_checked_and_the_environment_has_priority() {
        let section = IngressSection { http_port: Some(8080), ..IngressSection::default() };
        let with = |name: &str, value: &str| read(&section, &|asked| (asked == name).then(|| value.to_owned()));
        assert_eq!(with("RING_INGRESS_HTTP_PORT", "81").map(|found| (found.address, found.http_port)), Ok((None, 81)));
        assert!(with(DEV_NODE_VARIABLE, "1").unwrap().address.unwrap().is_loopback());
        assert!(with("RING_INGRESS_HTTPS_PORT", "8080").unwrap_err().contains("use different ports"));
        assert_eq!(with("RING_INGRESS_THREADS", "0").unwrap_err(), "RING_INGRESS_THREADS: '0' is invalid; use 1 to 256");
    }
}
