//! Routes from the labels of the proxy Sozune: `sozune.http.NAME.FIELD`.

use std::collections::{BTreeMap, BTreeSet};

use super::syntax::{check_host, check_path, host_matches};
use super::{MAX_ROUTES, Route, RouteTls, normal_host, normal_path};
use crate::{Kind, Specification};

const PREFIX: &str = "sozune.http.";
const FIELDS: [&str; 5] = ["host", "port", "path", "tls", "httpsRedirect"];

/// The reason why the labels of one name give no route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LabelProblem {
    /// The common start of the labels: `sozune.http.NAME`.
    pub name: String,
    /// The problem and its next step.
    pub message: String,
}

/// The labels of one name, by field.
type Group<'a> = BTreeMap<&'a str, &'a str>;

/// The routes from the labels of a worker, in the order of their names. Their keys are unique.
pub fn label_routes(spec: &Specification) -> Vec<Result<Route, LabelProblem>> {
    let enable = spec.labels.get("sozune.enable");
    if spec.kind == Kind::Job || enable.is_some_and(|value| value != "true") {
        return Vec::new();
    }
    let mut groups: BTreeMap<&str, Group<'_>> = BTreeMap::new();
    for (key, value) in &spec.labels {
        if let Some((name, field)) = key.strip_prefix(PREFIX).and_then(|rest| rest.split_once('.')) {
            groups.entry(name).or_default().insert(field, value.as_str());
        }
    }
    if groups.values().map(|group| hosts(group).len().max(1)).sum::<usize>() > MAX_ROUTES {
        return vec![Err(problem("*", format!("the labels describe more than {MAX_ROUTES} routes: remove some")))];
    }
    let protected: Vec<String> = groups.values().filter(|group| unsupported(group).is_some()).flat_map(hosts).collect();
    let (mut found, mut keys) = (Vec::new(), BTreeSet::new());
    for (name, group) in &groups {
        match group_routes(spec, group, &protected) {
            Err(message) => found.push(Err(problem(name, message))),
            Ok(_) if enable.is_none() => {
                found.push(Err(problem(name, "the labels are not enabled: add the label sozune.enable=true".to_owned())));
            }
            Ok(routes) => found.extend(routes.into_iter().map(|route| {
                if keys.insert(route.key()) {
                    return Ok(route);
                }
                Err(problem(name, format!("other labels already describe the route {}: change host or path", route.key())))
            })),
        }
    }
    found
}

fn problem(name: &str, message: String) -> LabelProblem {
    LabelProblem { name: format!("{PREFIX}{name}"), message }
}

fn hosts(group: &Group<'_>) -> BTreeSet<String> {
    let list = group.get("host").copied().unwrap_or_default();
    list.split(',').map(str::trim).filter(|host| !host.is_empty()).map(normal_host).collect()
}

fn unsupported<'a>(group: &Group<'a>) -> Option<&'a str> {
    group.keys().copied().find(|field| !FIELDS.contains(field))
}

/// `protected` contains the hosts of all names with unsupported labels.
fn group_routes(spec: &Specification, group: &Group<'_>, protected: &[String]) -> Result<Vec<Route>, String> {
    if let Some(field) = unsupported(group) {
        return Err(format!(
            "ring does not support the label '{field}', which may protect the service: remove it, or use routes"
        ));
    }
    let port = match group.get("port") {
        Some(text) => text.parse::<u16>().ok().filter(|port| *port > 0).ok_or("label port: write a number from 1 to 65535")?,
        None => spec.ports.first().map_or(80, |port| port.target),
    };
    let path = normal_path(group.get("path").copied().unwrap_or("/"));
    check_path(&path).map_err(|message| format!("label path: {message}"))?;
    let is_set = |field: &str| group.get(field).is_some_and(|value| *value == "true");
    let (tls, https_redirect) = (if is_set("tls") { RouteTls::Auto } else { RouteTls::Off }, is_set("httpsRedirect"));
    if https_redirect && tls == RouteTls::Off {
        return Err("the label httpsRedirect needs a certificate: set the label tls to true, or remove httpsRedirect".to_owned());
    }
    let mut routes = Vec::new();
    for host in hosts(group) {
        check_host(&host, &tls).map_err(|message| format!("label host: {message}"))?;
        // The state machine reads labels, so all releases must derive the same routes from them.
        if tls == RouteTls::Auto && host.starts_with("*.") {
            return Err("label host: labels cannot order a wildcard certificate: list each name, or use routes".to_owned());
        }
        // Without its own route, a protected `/admin` would be reachable through `/`. A slash marks a regular expression.
        if protected.iter().any(|other| other.contains('/') || host_matches(&host, other) || host_matches(other, &host)) {
            return Err(format!("unsupported labels of another name may protect a part of {host}: remove them, or use routes"));
        }
        routes.push(Route { host, path: path.clone(), port, tls: tls.clone(), https_redirect, ..Route::default() });
    }
    if routes.is_empty() {
        return Err("the label host is missing or empty: set it to a name such as shop.example.com".to_owned());
    }
    Ok(routes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Name, Port, Protocol, RuntimeKind};

    fn worker(labels: &str) -> Specification {
        let name = Name::new("web").unwrap();
        let mut spec = Specification::new(name.clone(), name, Kind::Worker, RuntimeKind::Docker, "web:1");
        let pairs = labels.split(';').filter_map(|label| label.split_once('='));
        spec.labels = pairs.map(|(key, value)| (format!("{PREFIX}{key}"), value.to_owned())).collect();
        spec.labels.insert("sozune.enable".to_owned(), "true".to_owned());
        spec
    }

    fn published(labels: &str) -> Vec<bool> {
        label_routes(&worker(labels)).iter().map(Result::is_ok).collect()
    }

    #[test]
    fn the_defaults_are_those_of_sozune() {
        let mut spec = worker("a.host=a.test");
        let route = Route { host: "a.test".to_owned(), port: 80, tls: RouteTls::Off, https_redirect: false, ..Route::default() };
        assert_eq!(label_routes(&spec), [Ok(route.clone())]);
        spec.ports.push(Port { published: 1, target: 3000, host_ip: String::new(), protocol: Protocol::Tcp });
        assert_eq!(label_routes(&spec), [Ok(Route { port: 3000, ..route })]);
    }

    #[test]
    fn each_host_gets_a_route() {
        let spec = worker("a.host=A.test., b.test,,a.test;a.port=81;a.path=/x/;a.tls=true;a.httpsRedirect=true");
        let route = |host: &str| Route { host: host.to_owned(), path: "/x".to_owned(), port: 81, ..Route::default() };
        assert_eq!(label_routes(&spec), [Ok(route("a.test")), Ok(route("b.test"))]);
    }

    #[test]
    fn only_enabled_workers_are_published() {
        let mut spec = worker("a.host=a.test");
        assert!(label_routes(&Specification { kind: Kind::Job, ..spec.clone() }).is_empty());
        spec.labels.insert("sozune.enable".to_owned(), "false".to_owned());
        assert!(label_routes(&spec).is_empty());
        spec.labels.remove("sozune.enable");
        assert!(label_routes(&spec).remove(0).unwrap_err().message.contains("sozune.enable=true"));
    }

    #[test]
    fn an_unsupported_label_blocks_its_host() {
        assert_eq!(published("a.host=a.test;a.path=/admin;a.auth.basic=x;b.host=a.test;c.host=c.test"), [false, false, true]);
        assert_eq!(published("a.host=a.test;a.ipAllowList=x;b.host=*.test"), [false, false]);
    }

    #[test]
    fn invalid_labels_give_a_problem() {
        for label in ["a.host=", "a.host=a.test:80", "a.port=0", "a.port=x", "a.path=x", "a.httpsRedirect=true"] {
            assert_eq!(published(&format!("a.host=a.test;{label}")), [false], "{label}");
        }
        assert_eq!(published("a.host=a.test;b.host=a.test"), [true, false]);
        let many: Vec<_> = (0..=MAX_ROUTES).map(|i| format!("h{i}.test")).collect();
        assert_eq!(published(&format!("a.host={}", many.join(","))), [false]);
    }
}
