//! Checks of the tunnels of the cluster network.

use std::path::Path;

use ring_api::client::{Client, ClientError};
use ring_api::model::Tunnels;

use super::check::Check;
use crate::commands::network::check::{NodeTest, firewall_steps, test_nodes, untested};
use crate::commands::node_info::has_tunnel;
use crate::host_checks::HostChecks;

const CLUSTER: &str = "cluster network";
const LOCAL: &str = "tunnel";
const THIS_HOST: &str = "this host";

/// Tests this host, and all nodes if the user is logged in. Returns the checks and the firewall commands.
pub(super) async fn check_network(
    client: Option<Client>,
    host: Option<&dyn HostChecks>,
    data_dir: &Path,
) -> (Vec<Check>, Vec<String>) {
    let (mut checks, mut tests) = (Vec::new(), Vec::new());
    match host.and_then(|host| host.tunnels(data_dir)) {
        Some(Ok(status)) => {
            tests.push(NodeTest { name: THIS_HOST.to_owned(), tunnels: Tunnels::new(THIS_HOST, status) });
            checks.push(summary(LOCAL, &tests));
        }
        Some(Err(problem)) => checks.push(Check::failed(LOCAL, problem)),
        None => {}
    }
    if let Some(client) = client {
        match check_nodes(client).await {
            Ok((check, remote)) => {
                checks.push(check);
                tests.extend(remote);
            }
            Err(error) => checks.push(Check::missing(CLUSTER, false, format!("not checked: {error}"))),
        }
    }
    (checks, firewall_steps(&tests))
}

async fn check_nodes(client: Client) -> Result<(Check, Vec<NodeTest>), ClientError> {
    let (nodes, outside): (Vec<_>, Vec<_>) = client.nodes().await?.into_iter().partition(has_tunnel);
    let tests = test_nodes(client, &nodes).await?;
    let check = summary(CLUSTER, &tests);
    let warning = untested(&outside).filter(|_| check.result == super::check::CheckResult::Ok);
    Ok((warning.map_or(check, |detail| Check::warning(CLUSTER, detail)), tests))
}

fn summary(name: &str, tests: &[NodeTest]) -> Check {
    let problems: Vec<_> = tests.iter().flat_map(NodeTest::problems).collect();
    match problems.as_slice() {
        [] if tests.iter().all(|test| test.tunnels.device.is_none()) => {
            Check::missing(name, false, "no tunnel; for the reason: ring network status")
        }
        [] if tests.iter().all(|test| test.tunnels.peers.is_empty()) => Check::ok(name, "ready; no other node has a tunnel"),
        [] => Check::ok(name, "packets pass in both directions"),
        [only] => Check::failed(name, only),
        [first, rest @ ..] => Check::failed(name, format!("{first}; for {} more: ring network check", rest.len())),
    }
}

#[cfg(test)]
mod tests {
    use super::super::check::CheckResult;
    use super::*;

    #[test]
    fn only_a_broken_tunnel_is_a_failure() {
        assert_eq!(summary(CLUSTER, &[]).result, CheckResult::Absent);
        for (device, problem, expected) in [
            (None, None, CheckResult::Absent),
            (Some("kernel"), None, CheckResult::Ok),
            (Some("kernel"), Some("no route"), CheckResult::Failed),
        ] {
            let tunnels =
                Tunnels { device: device.map(str::to_owned), problem: problem.map(str::to_owned), ..Tunnels::default() };
            assert_eq!(summary(LOCAL, &[NodeTest { name: "a".to_owned(), tunnels }]).result, expected);
        }
    }
}
