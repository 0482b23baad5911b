//! Finds the address of each new control node by real connections.
//!
//! The uploaded program listens on the ports of a control node, and answers with a random word. So a test also fails if an address
//! leads to another machine, or if a firewall closes the port.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ipnet::IpNet;
use ring_api::{API_PORT, CLUSTER_PORT};
use ring_types::shell_quote;
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpStream, lookup_host};

use super::super::facts::Lines;
use super::super::fleet::Fleet;
use super::super::remote::{Host, STAGED, UNCHANGED, all_or_none, for_each};
use super::request::Newcomer;
use crate::error::CliError;

const API_TIMEOUT: Duration = Duration::from_secs(5);

struct Listener {
    word: String,
    candidates: Vec<IpAddr>,
    process: tokio::process::Child,
    input: std::io::PipeWriter,
}

impl Listener {
    fn target(&self, address: IpAddr) -> String {
        format!("{}@{}", self.word, SocketAddr::new(address, CLUSTER_PORT))
    }
}

/// Sets the address of each control node among `all`.
pub(super) async fn choose(all: &mut [Newcomer<'_>], fleet: Option<&Fleet>, subnet: Option<IpNet>) -> Result<(), CliError> {
    let is_alone = all.len() == 1;
    let listeners = for_each(all.iter().filter(|new| new.is_control), async |new| listen(new, subnet, is_alone).await).await;
    let listeners = all_or_none(listeners, UNCHANGED)?;
    let members: Vec<_> = fleet
        .iter()
        .flat_map(|fleet| fleet.members())
        .filter(|one| one.reachable != Some(false))
        .map(|one| one.address.clone())
        .collect();
    let own = listeners.iter().flat_map(|one| one.candidates.iter().map(|address| one.target(*address)));
    let targets: Vec<_> = own.chain(members.iter().cloned()).map(|target| shell_quote(&target)).collect();
    let script = format!("{STAGED} __reach {}", targets.join(" "));
    let reached =
        for_each(all.iter(), async |new| new.host.ssh.run("cannot test the connections", &script).await.map(Lines)).await;
    let reached = all_or_none(reached, UNCHANGED)?;
    let mut checks: Vec<_> = all.iter().zip(&reached).map(|(new, reached)| check_members(new.host, &members, reached)).collect();
    // The control nodes are the first ones.
    for (index, listener) in listeners.iter().enumerate() {
        let source = members.iter().find_map(|member| reached[index].get(member)?.parse().ok());
        match select(all, index, listener, &reached, source) {
            Ok(address) => all[index].address = Some(address),
            Err(error) => checks.push(Err(error)),
        }
    }
    if let (None, Some((first, listener))) = (fleet, all.first().zip(listeners.first())) {
        checks.push(check_api(first, &listener.word).await);
    }
    // The installation needs the ports.
    for Listener { mut process, input, .. } in listeners {
        drop(input);
        let _ = process.wait().await;
    }
    all_or_none(checks, UNCHANGED).map(drop)
}

async fn listen(new: &Newcomer<'_>, subnet: Option<IpNet>, is_alone: bool) -> Result<Listener, CliError> {
    let (host, word) = (new.host, hex::encode(rand::random::<[u8; 8]>()));
    let mut resolved = Vec::new();
    if let Some(name) = &new.api_name {
        resolved.extend(lookup_host((name.as_str(), 0)).await.into_iter().flatten().map(|found| found.ip()));
    }
    let found = candidates(host.facts.addresses(), host.ssh.server_address.parse().ok(), resolved, is_alone);
    let candidates: Vec<_> =
        found.iter().copied().filter(|address| subnet.is_none_or(|subnet| subnet.contains(address))).collect();
    if candidates.is_empty() {
        let problem = subnet.map_or_else(
            || "it has only loopback addresses".to_owned(),
            |subnet| format!("it has no address in {subnet}, but {}", list(&found)),
        );
        return Err(host.error(problem, "give it an address that the other hosts reach, or choose another --subnet"));
    }
    let (process, input, _) = host.ssh.start("it cannot be a control node", &format!("{STAGED} __listen {word}")).await?;
    Ok(Listener { word, candidates, process, input })
}

/// The best first. Without another host for the test, only the address of the SSH connection is known to work. Behind NAT, no
/// interface has the address at which this machine knows the host.
fn candidates(mut own: Vec<IpAddr>, connected: Option<IpAddr>, resolved: Vec<IpAddr>, is_alone: bool) -> Vec<IpAddr> {
    let is_private = |address: &IpAddr| match address {
        // Mesh networks use the range 100.64.0.0/10.
        IpAddr::V4(address) => address.is_private() || (address.octets()[0] == 100 && address.octets()[1] & 0xc0 == 64),
        IpAddr::V6(address) => address.is_unique_local(),
    };
    own.extend(connected);
    own.sort_by_key(|address| {
        (!(is_alone && Some(*address) == connected), address.is_ipv6(), !is_private(address), Some(*address) != connected)
    });
    let mut all = Vec::new();
    for address in own.into_iter().chain(resolved) {
        if !address.is_loopback() && !all.contains(&address) {
            all.push(address);
        }
    }
    all
}

/// `source` is the address from which the host reaches an existing control node, which can therefore answer to it.
fn select(
    all: &[Newcomer<'_>],
    index: usize,
    listener: &Listener,
    reached: &[Lines],
    source: Option<IpAddr>,
) -> Result<IpAddr, CliError> {
    let failing = |address: IpAddr| {
        let target = listener.target(address);
        let others =
            all.iter().zip(reached).enumerate().filter(|(other, (_, lines))| *other != index && lines.get(&target).is_none());
        others.map(|(_, (new, _))| new.host.destination()).collect::<Vec<_>>()
    };
    let preferred = source.filter(|source| listener.candidates.contains(source));
    preferred.iter().chain(&listener.candidates).copied().find(|address| failing(*address).is_empty()).ok_or_else(|| {
        CliError::Failed {
            message: format!("{}: not all hosts reach its port {CLUSTER_PORT}", all[index].host.destination()),
            details: listener
                .candidates
                .iter()
                .map(|address| format!("{address}: not from {}", failing(*address).join(", ")))
                .collect(),
            hint: Some(firewall_hint(CLUSTER_PORT, "the other hosts")),
        }
    })
}

fn check_members(host: &Host, members: &[String], reached: &Lines) -> Result<(), CliError> {
    match members.iter().find(|member| reached.get(member).is_none()) {
        Some(member) => {
            Err(host.error(format!("it cannot reach the control node at {member}"), firewall_hint(CLUSTER_PORT, "this host")))
        }
        None => Ok(()),
    }
}

/// This machine has to log in at the first host.
async fn check_api(first: &Newcomer<'_>, word: &str) -> Result<(), CliError> {
    let Some(address) = first.address else { return Ok(()) };
    let names: Vec<_> = first.api_name.iter().cloned().chain([address.to_string()]).collect();
    for name in &names {
        let mut answer = String::new();
        let ask = async { TcpStream::connect((name.as_str(), API_PORT)).await?.take(64).read_to_string(&mut answer).await };
        if tokio::time::timeout(API_TIMEOUT, ask).await.is_ok() && answer == word {
            return Ok(());
        }
    }
    let hint = format!("{}; or run this command on a machine in its network", firewall_hint(API_PORT, "this machine"));
    Err(first
        .host
        .error(format!("this machine cannot reach port {API_PORT} of {}, which each ring command needs", names[0]), hint))
}

fn firewall_hint(port: u16, source: &str) -> String {
    format!(
        "open TCP port {port} for {source} at the provider and on the control node, such as with `ufw allow {port}/tcp` or `firewall-cmd --permanent --add-port={port}/tcp`"
    )
}

fn list(addresses: &[IpAddr]) -> String {
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_addresses_come_first_if_other_hosts_can_test_them() {
        let parse = |text: &str| text.split(' ').map(|one| one.parse().unwrap()).collect::<Vec<IpAddr>>();
        let order = |connected: &str, resolved: &str, is_alone| {
            list(&candidates(parse("2001:db8::1 192.0.2.1 10.0.0.1"), connected.parse().ok(), parse(resolved), is_alone))
        };
        assert_eq!(order("192.0.2.1", "192.0.2.1", false), "10.0.0.1, 192.0.2.1, 2001:db8::1");
        assert_eq!(order("192.0.2.1", "192.0.2.1", true), "192.0.2.1, 10.0.0.1, 2001:db8::1");
        assert_eq!(order("10.0.0.1", "198.51.100.1", true), "10.0.0.1, 192.0.2.1, 2001:db8::1, 198.51.100.1");
        assert_eq!(order("127.0.0.1", "127.0.0.1", true), "10.0.0.1, 192.0.2.1, 2001:db8::1");
    }
}
