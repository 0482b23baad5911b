//! Tables of ingress nodes, routes and certificates.

use ring_api::model::{Certificate, DnsZone, Ingress, IngressNode, IngressSettings, ListedRoute};
use ring_types::Timestamp;
use ring_types::ingress::RouteProtocol;

use crate::error::CliError;
use crate::format::Format;
use crate::output::{Cell, ListView, ObjectView, Row, TerminalInfo, View};
use crate::time::{format_age, format_time, now};

impl View for IngressSettings {
    fn render(&self, format: Format, screen: TerminalInfo) -> Result<String, CliError> {
        let mut shown = self.clone();
        if !format.is_for_programs() {
            shown.acme_ca = shown.acme_ca.map(|_| "set; -o yaml shows the certificates".to_owned());
        }
        ObjectView(shown).render(format, screen)
    }
}

impl View for Ingress {
    fn render(&self, format: Format, screen: TerminalInfo) -> Result<String, CliError> {
        if format.is_for_programs() {
            return ObjectView(self).render(format, screen);
        }
        Ok(format!("{}\n\n{}", self.settings.render(format, screen)?, ListView(self.nodes.clone()).render(format, screen)?))
    }
}

impl Row for IngressNode {
    const COLUMNS: &'static [(&'static str, bool)] =
        &[("Node", false), ("Status", false), ("Address", false), ("Connections", false), ("Listening", false)];

    fn cells(&self) -> Vec<Cell> {
        let status = match (self.answered, self.problems.is_empty(), self.listening.is_empty()) {
            (false, ..) => "unknown",
            (true, false, _) => "problem",
            (true, true, true) => "starting",
            (true, true, false) => "ready",
        };
        vec![
            self.name.as_str().into(),
            Cell::status(status),
            self.address.as_str().into(),
            if self.answered { self.connections.to_string().into() } else { "".into() },
            Cell::keep_start(self.listening.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")),
        ]
    }
}

impl Row for ListedRoute {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Route", false),
        ("Namespace", false),
        ("Deployment", false),
        ("Target", false),
        ("Tls", false),
        ("Ready", false),
        ("Rules", false),
        ("Source", true),
        ("Problem", true),
    ];
    const OMIT_EMPTY: &'static [&'static str] = &["Rules"];

    fn cells(&self) -> Vec<Cell> {
        let route = self;
        let protocol =
            route.protocol.as_deref().map(|word| word.parse::<RouteProtocol>().map_or(word, |one| one.name(self.instance_tls)));
        let port = route.port.zip(protocol).map(|(port, protocol)| format!("{port}/{protocol}"));
        vec![
            route.route.as_str().into(),
            route.namespace.as_str().into(),
            route.deployment.as_str().into(),
            Cell::keep_start(route.redirect.clone().or(port).unwrap_or_default()),
            route.tls.as_deref().unwrap_or_default().into(),
            route.port.map_or_default(|_| route.ready.to_string()).into(),
            self.rules.join(",").into(),
            route.source.as_str().into(),
            Cell::keep_start(route.problem.as_deref().unwrap_or_default()),
        ]
    }

    fn name(&self) -> String {
        self.route.clone()
    }
}

impl Row for DnsZone {
    const COLUMNS: &'static [(&'static str, bool)] =
        &[("Zone", false), ("Hook", false), ("Namespaces", false), ("Resolver", false), ("Hosts", false), ("Problem", true)];
    const OMIT_EMPTY: &'static [&'static str] = &["Resolver"];

    fn cells(&self) -> Vec<Cell> {
        vec![
            self.name.as_str().into(),
            self.hook.as_str().into(),
            Cell::keep_start(self.namespaces.join(",")),
            self.resolver.as_deref().unwrap_or_default().into(),
            self.hosts.len().to_string().into(),
            Cell::keep_start(self.problem.as_deref().unwrap_or_default()),
        ]
    }

    fn name(&self) -> String {
        self.name.clone()
    }
}

impl Row for Certificate {
    const COLUMNS: &'static [(&'static str, bool)] = &[
        ("Host", false),
        ("Namespace", false),
        ("Source", false),
        ("Status", false),
        ("Expires", false),
        ("Other names", false),
        ("Secret", true),
        ("Issuer", true),
        ("Renewal", true),
        ("Last error", true),
    ];
    const OPTIONAL: &'static [&'static str] = &["Source", "Namespace"];
    const OMIT_EMPTY: &'static [&'static str] = &["Other names"];

    fn cells(&self) -> Vec<Cell> {
        let others: Vec<_> = self.names.iter().map(String::as_str).filter(|name| *name != self.host).collect();
        vec![
            self.host.as_str().into(),
            self.namespace.as_str().into(),
            self.source.as_str().into(),
            Cell::status(self.status.as_str()),
            self.not_after.map_or_default(date_and_distance).into(),
            Cell::keep_start(others.join(",")),
            self.secret.as_deref().unwrap_or_default().into(),
            Cell::keep_start(self.issuer.as_deref().unwrap_or_default()),
            self.renew_at.or(self.retry_at).map_or_default(date_and_distance).into(),
            Cell::keep_start(self.error.as_deref().unwrap_or_default()),
        ]
    }

    fn name(&self) -> String {
        self.host.clone()
    }
}

/// [`Cell::time`] shortens a time to its age, which does not suit a future time.
fn date_and_distance(time: Timestamp) -> String {
    let (now, text) = (now(), format_time(time));
    let date = text.split(' ').next().unwrap_or_default();
    let distance = format_age(now.max(time), now.min(time));
    if time > now { format!("{date} (in {distance})") } else { format!("{date} ({distance} ago)") }
}
