//! Saves the network state of a failed test next to the logs of its hosts.

use std::fs;

use super::NetworkLab;
use crate::report;

const HOST_STATE: &str =
    "exec 2>&1; set -x; ip -s address; ip rule; ip route show table all; ss -tuanp; nft list ruleset; iptables-save -c";

impl Drop for NetworkLab {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        let show = |path: &str| self.cluster.get_any(path).unwrap_or_else(|error| format!("{error:#}").into());
        let network = show("/network");
        report::line(&format!("cluster network: {network}"));
        for node in network["nodes"].as_array().into_iter().flatten() {
            let tunnels = show(&format!("/nodes/{}/tunnels", node["id"].as_str().unwrap_or_default()));
            report::line(&format!("tunnels of {}: {tunnels}", node["name"]));
        }
        // The test has already failed, so further errors only leave a file out.
        let _ = fs::write(self.lab.host(super::CONTROL).dir().join("deployments.log"), format!("{:#}", show("/deployments")));
        for agent in self.cluster.agents() {
            let host = self.lab.host(agent.name());
            let log = fs::read_to_string(self.network_dir(host.name()).join("network.log")).unwrap_or_default();
            for line in log.lines().skip(log.lines().count().saturating_sub(8)) {
                report::line(&format!("network process of {}: {line}", host.name()));
            }
            let _ = fs::write(host.dir().join("network.log"), log);
            let _ = fs::copy(self.ingress_dir(host.name()).join("ingress.log"), host.dir().join("ingress.log"));
            if let Ok(state) = host.exec("sh", ["-c", HOST_STATE]) {
                let _ = fs::write(host.dir().join("network-state.log"), state.stdout);
            }
        }
    }
}
