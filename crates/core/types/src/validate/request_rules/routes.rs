//! Rules for `routes`.

use crate::ingress::syntax::{Url, check_host, check_path, host_matches};
use crate::ingress::{CHALLENGE_PATH, MAX_ROUTES, RouteDefinition, RouteProtocol, RouteTls};
use crate::{Kind, Name, Protocol, Rule, Span, Specification, Violation};

const MAX_TIMEOUT: Span = Span::seconds(24 * 3600);
/// Browsers give up after this number of redirects.
const MAX_REDIRECTS: usize = 20;

pub(super) fn rules(spec: &Specification, found: &mut Vec<Violation>) {
    let count = spec.routes.len();
    if count > 0 && spec.kind == Kind::Job {
        let message = "a job cannot have routes: remove routes, or use kind worker";
        found.push(Violation::new("routes", "deployment.routes", Rule::Job, message));
    }
    if count > MAX_ROUTES {
        let message = format!("routes has {count} entries: list at most {MAX_ROUTES}, or use a wildcard host");
        found.push(Violation::new("routes", "deployment.routes", Rule::TooMany, message));
        return;
    }
    for (index, route) in spec.routes.iter().enumerate() {
        let mut check = RouteCheck { all: &spec.routes, index, found: &mut *found };
        if route.protocol == RouteProtocol::Tcp {
            check.tcp(route);
        } else {
            check.http(route);
            check.certificate(route);
        }
        check.target(route);
        for (field, rule, message) in super::route_rules::mistakes(route) {
            check.add(field, rule, message);
        }
    }
    bypassed_rules(spec, found);
}

/// A port on all addresses of the node leads past the ingress, and so past the rules of a route to the same port.
fn bypassed_rules(spec: &Specification, found: &mut Vec<Violation>) {
    for (index, port) in spec.ports.iter().enumerate().filter(|(_, port)| port.protocol == Protocol::Tcp && port.is_public()) {
        let mut same_port = spec.routes.iter().filter(|route| route.port == port.target);
        if let Some((route, rule)) = same_port.find_map(|route| Some((route.key(), route.rules.access_rules().next()?))) {
            let message = format!(
                "port {} reaches the program without the {rule} of the route {route}: remove the port, or bind it to 127.0.0.1",
                port.published
            );
            found.push(Violation::new(format!("ports[{index}]"), "deployment.ports", Rule::Ambiguous, message));
        }
    }
}

struct RouteCheck<'a> {
    all: &'a [RouteDefinition],
    index: usize,
    found: &'a mut Vec<Violation>,
}

impl RouteCheck<'_> {
    fn add(&mut self, field: &str, rule: Rule, message: impl Into<String>) {
        let path = format!("routes[{}].{field}", self.index);
        self.found.push(Violation::new(path, &format!("deployment.routes.{field}"), rule, message));
    }

    fn earlier(&self, test: impl Fn(&RouteDefinition) -> bool) -> Option<usize> {
        self.all[..self.index].iter().position(test)
    }

    fn tcp(&mut self, route: &RouteDefinition) {
        match route.listen {
            None => self.add("listen", Rule::Required, "protocol tcp requires listen: set it to a port of the ingress nodes"),
            Some(0) => self.add("listen", Rule::Range, "listen is 0: write a port from 1 to 65535"),
            Some(port @ (80 | 443 | 3029..=3031)) => {
                let message = format!("ring itself uses port {port}: choose a port other than 80, 443 and 3029 to 3031");
                self.add("listen", Rule::Invalid, message);
            }
            Some(port) => {
                if let Some(i) = self.earlier(|other| other.listen == route.listen) {
                    self.add(
                        "listen",
                        Rule::Duplicate,
                        format!("routes[{i}] already listens on port {port}: choose another one"),
                    );
                }
            }
        }
    }

    fn http(&mut self, route: &RouteDefinition) {
        if route.host.is_empty() {
            self.add("host", Rule::Required, "host is required: write a name such as shop.example.com, or use protocol tcp");
        } else if let Err(message) = check_host(&route.host, &route.tls) {
            self.add("host", Rule::Invalid, message);
        } else if let Some(i) = self.earlier(|other| other.host == route.host && other.path == route.path) {
            self.add("host", Rule::Duplicate, format!("routes[{i}] has the same host and path: change or remove one of them"));
        }
        if let Err(message) = check_path(&route.path) {
            self.add("path", Rule::Invalid, message);
        } else if route.tls == RouteTls::Auto && below(CHALLENGE_PATH, &route.path).is_some() {
            self.add("path", Rule::Invalid, "ring answers ACME challenges at this path: change it, or set certificate");
        }
        if route.timeout == Span::ZERO || route.timeout > MAX_TIMEOUT {
            self.add("timeout", Rule::Range, "timeout is out of range: write a duration from 1ms to 24h");
        }
    }

    fn certificate(&mut self, route: &RouteDefinition) {
        if let RouteTls::Secret(name) = &route.tls
            && let Err(error) = Name::new(name)
        {
            self.add("certificate", Rule::Invalid, format!("the name {error}: write the name of a secret in this namespace"));
        } else if route.tls != RouteTls::Off
            && let Some(i) =
                self.earlier(|other| other.host == route.host && other.tls != RouteTls::Off && other.tls != route.tls)
        {
            let message = format!("routes[{i}] uses another certificate for this host: set the same certificate in both");
            self.add("certificate", Rule::Mismatch, message);
        }
    }

    fn target(&mut self, route: &RouteDefinition) {
        match route.redirect.as_deref() {
            None if route.port == 0 => {
                self.add("port", Rule::Required, "port is required: set it to the port of the instances, from 1 to 65535");
            }
            Some(url) if Url::parse(url).is_none() => {
                let message = "write a URL such as https://example.com/shop: at most 2048 ASCII characters, without user, query \
                               and fragment";
                self.add("redirect", Rule::Invalid, message);
            }
            Some(url) if (0..MAX_REDIRECTS).try_fold(url.to_owned(), |url, _| next_location(self.all, &url)).is_some() => {
                let message = "the redirects of this deployment form a loop: change the target, or move the redirect to the \
                               deployment that serves the target";
                self.add("redirect", Rule::Invalid, message);
            }
            _ => {}
        }
    }
}

/// The rest of `path` after a prefix of whole segments.
fn below<'a>(prefix: &str, path: &'a str) -> Option<&'a str> {
    path.strip_prefix(prefix.trim_end_matches('/')).filter(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The URL to which these routes redirect a request for `url`.
fn next_location(routes: &[RouteDefinition], url: &str) -> Option<String> {
    let url = Url::parse(url).filter(|url| matches!(url.port, None | Some(80 | 443)))?;
    let (route, rest) = routes
        .iter()
        .filter(|route| host_matches(&route.host, &url.host))
        .filter_map(|route| Some((route, below(&route.path, url.path)?)))
        .max_by_key(|(route, _)| (route.host == url.host, route.path.len()))?;
    Some(format!("{}{rest}", route.redirect.as_deref()?.trim_end_matches('/')))
}
