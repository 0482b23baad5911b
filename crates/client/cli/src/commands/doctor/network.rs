//! Checks of the cluster network.

use std::path::Path;

use ring_api::client::{Client, ClientError};
use ring_api::model::Tunnels;
use ring_types::network::PathResult;

use super::check::Check;
use crate::commands::network::node_test::{NodeTest, firewall_steps, test_nodes, to_model, untested};
use crate::commands::node_info::has_tunnel;
use crate::host_checks::HostChecks;

const CLUSTER: &str = "cluster network";
const LOCAL: &str = "tunnel";
const OUTGOING: &str = "outgoing traffic";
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
            let paths = to_model(host.map_or_default(|host| host.paths(data_dir)));
            tests.push(NodeTest { name: THIS_HOST.to_owned(), tunnels: Tunnels::new(THIS_HOST, status), paths });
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
    checks.extend(outgoing(&tests));
    (checks, firewall_steps(&tests))
}

async fn check_nodes(client: Client) -> Result<(Check, Vec<NodeTest>), ClientError> {
    let (nodes, outside): (Vec<_>, Vec<_>) = client.nodes().await?.into_iter().partition(has_tunnel);
    let tests = test_nodes(client, &nodes, None).await?;
    let check = summary(CLUSTER, &tests);
    let warning = untested(&outside).filter(|_| check.result == super::check::CheckResult::Ok);
    Ok((warning.map_or(check, |detail| Check::warning(CLUSTER, detail)), tests))
}

fn summary(name: &str, tests: &[NodeTest]) -> Check {
    let problems: Vec<_> = tests.iter().flat_map(NodeTest::problems).collect();
    // A single node has no TCP connections to other nodes that could fail.
    let omitted = |test: &NodeTest| {
        let tcp = || test.untested(PathResult::TCP).filter(|_| !test.tunnels.peers.is_empty());
        test.untested(PathResult::DNS).or_else(tcp).map(|reason| format!("not tested on {}: {reason}", test.name))
    };
    match (problems.as_slice(), tests.iter().find_map(omitted)) {
        ([], _) if tests.iter().all(|test| test.tunnels.device.is_none()) => {
            Check::missing(name, false, "no tunnel; for the reason: ring network status")
        }
        ([], Some(omitted)) => Check::missing(name, false, omitted),
        ([], None) if tests.iter().all(|test| test.tunnels.peers.is_empty()) => {
            Check::ok(name, "DNS answers instances; no other node has a tunnel")
        }
        ([], None) => Check::ok(name, "DNS answers instances, and their TCP connections reach other nodes"),
        ([only], _) => Check::failed(name, only),
        ([first, rest @ ..], _) => Check::failed(name, format!("{first}; for {} more: ring network check", rest.len())),
    }
}

/// None without a tunnel, or after a failure, which [`summary`] contains.
fn outgoing(tests: &[NodeTest]) -> Option<Check> {
    let results = || tests.iter().map(|test| test.passed(PathResult::OUTGOING));
    let first = tests.iter().find(|test| test.tunnels.device.is_some()).filter(|_| !results().any(|one| one == Some(false)))?;
    let tested: Vec<_> =
        tests.iter().filter(|test| test.untested(PathResult::OUTGOING).is_none()).map(|test| &*test.name).collect();
    Some(match first.untested(PathResult::OUTGOING) {
        Some(reason) if tested.is_empty() => Check::missing(OUTGOING, false, format!("not tested: {reason}")),
        _ => Check::ok(OUTGOING, format!("containers reach a server outside the cluster network from {}", tested.join(", "))),
    })
}

#[cfg(test)]
mod tests {
    use ring_types::network::NetworkFault;

    use super::super::check::CheckResult;
    use super::*;

    fn node(device: Option<&str>, problem: Option<&str>, paths: Vec<PathResult>) -> [NodeTest; 1] {
        let tunnels = Tunnels { device: device.map(str::to_owned), problem: problem.map(str::to_owned), ..Tunnels::default() };
        [NodeTest { name: "a".to_owned(), tunnels, paths: to_model(paths) }]
    }

    #[test]
    fn only_tested_traffic_is_ok() {
        let fault = NetworkFault { cause: "blocked".to_owned(), remedy: "open it".to_owned() };
        let dns = PathResult::passed(PathResult::DNS, "");
        assert_eq!(summary(CLUSTER, &[]).result, CheckResult::Absent);
        for (device, problem, paths, expected) in [
            (None, None, Vec::new(), CheckResult::Absent),
            (Some("kernel"), None, PathResult::all_untested("too old"), CheckResult::Absent),
            (Some("kernel"), None, vec![dns.clone()], CheckResult::Ok),
            (Some("kernel"), Some("no route"), vec![dns.clone()], CheckResult::Failed),
            (Some("kernel"), None, vec![dns, PathResult::failed(PathResult::OUTGOING, fault)], CheckResult::Failed),
        ] {
            assert_eq!(summary(LOCAL, &node(device, problem, paths)).result, expected);
        }
    }

    #[test]
    fn a_host_without_a_reachable_server_has_no_failure() {
        let check = outgoing(&node(Some("kernel"), None, PathResult::all_untested("no server"))).unwrap();
        assert_eq!((check.result, check.detail.as_str()), (CheckResult::Absent, "not tested: no server"));
    }
}
