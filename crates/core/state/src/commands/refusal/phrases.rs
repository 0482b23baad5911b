//! Parts of texts that are computed from the arguments of a reason, or that the list of routes also shows.

use ring_types::network::AddressPlan;

pub(crate) fn noun(kind: &str) -> String {
    kind.replace('_', " ")
}

pub(super) fn list_command(kind: &str) -> String {
    if kind == "join_token" { "ring cluster token list".to_owned() } else { format!("ring {} list", noun(kind)) }
}

/// Turns `deployment=1,secret=2` into "1 deployment, 2 secrets".
pub(crate) fn contents(counts: &str) -> String {
    let counted = |pair: &str| match pair.split_once('=') {
        Some((kind, "1")) => format!("1 {}", noun(kind)),
        Some((kind, count)) => format!("{count} {}s", noun(kind)),
        None => pair.to_owned(),
    };
    counts.split(',').map(counted).collect::<Vec<_>>().join(", ")
}

/// Repeats the check, because the state stores the rejected values and not the text of the problem.
pub(crate) fn plan_problem(range: &str, node_prefix: &str, example: &str) -> String {
    let problem =
        || AddressPlan { range: range.parse().ok()?, node_prefix: node_prefix.parse().ok()? }.check(example.parse().ok()?).err();
    problem().unwrap_or_else(|| format!("range: {range} with node_prefix {node_prefix} is invalid; use one such as {example}"))
}

pub(crate) fn taken_host(host: &str, owner: &str) -> String {
    format!("host '{host}' belongs to the namespace of deployment '{owner}'; use another host, or remove its routes there")
}

pub(crate) fn taken_route(route: &str, owner: &str) -> String {
    format!("route '{route}' belongs to deployment '{owner}'; change or remove one of the two routes")
}

pub(crate) fn other_certificate(host: &str, owner: &str) -> String {
    format!("host '{host}' has another certificate in deployment '{owner}'; use that one, or change both in one manifest")
}
