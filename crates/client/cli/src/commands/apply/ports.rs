//! The addresses of published ports. With Compose they are on `localhost`, but here the planner selects the node.

use std::net::{IpAddr, SocketAddr};

use ring_api::client::Client;
use ring_api::model::Deployment;
use ring_types::{Kind, Port, Protocol};

use super::result::PrintLine;
use crate::error::CliError;
use crate::resolve::Named;

pub(super) async fn print_ports(client: &Client, started: &[Deployment], print_line: PrintLine) -> Result<(), CliError> {
    let published: Vec<_> = started.iter().filter(|one| one.kind == Kind::Worker && !one.ports.is_empty()).collect();
    if published.is_empty() {
        return Ok(());
    }
    // The token of a pipeline may not read nodes. It gets their names.
    let nodes = client.nodes().await.unwrap_or_default();
    for worker in published {
        for name in worker.nodes() {
            let node = nodes.iter().find(|node| node.name == name && !node.address.is_empty());
            let address = node.map_or(name, |node| &node.address);
            worker.ports.iter().try_for_each(|port| print_line(&line(&worker.full_name(), port, name, address)))?;
        }
    }
    Ok(())
}

fn line(worker: &str, port: &Port, node: &str, address: &str) -> String {
    let Port { published, target, .. } = port;
    let bound = port.host_ip.parse::<IpAddr>().ok().filter(|ip| !ip.is_unspecified());
    let ip = bound.or_else(|| address.parse().ok());
    let socket = ip.map_or_else(|| format!("{address}:{published}"), |ip| SocketAddr::new(ip, *published).to_string());
    match port.protocol {
        Protocol::Udp => format!("port {socket}/udp -> {worker}:{target} on {node}"),
        Protocol::Tcp if bound.is_some_and(|ip| ip.is_loopback()) => {
            format!(
                "port {socket} -> {worker}:{target} only on {node}; from here: ring port-forward {worker} {published}:{target}"
            )
        }
        Protocol::Tcp => format!("port {socket} -> {worker}:{target} on {node}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_has_the_address_that_reaches_it() {
        for (host_ip, address, expected) in [
            ("0.0.0.0", "192.0.2.1", "port 192.0.2.1:8080 -> shop/web:80 on a"),
            ("::", "2001:db8::1", "port [2001:db8::1]:8080 -> shop/web:80 on a"),
            ("0.0.0.0", "a", "port a:8080 -> shop/web:80 on a"),
            ("127.0.0.1", "a", "port 127.0.0.1:8080 -> shop/web:80 only on a; from here: ring port-forward shop/web 8080:80"),
        ] {
            let port = Port { published: 8080, target: 80, host_ip: host_ip.to_owned(), protocol: Protocol::Tcp };
            assert_eq!(line("shop/web", &port, "a", address), expected);
        }
    }
}
