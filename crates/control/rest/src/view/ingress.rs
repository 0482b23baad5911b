//! Ingress settings, ingress nodes and routes in the form of the API.

use ring_api::model;
use ring_state::{ListedRoute, State};
use ring_types::ingress::{IngressStatus, RouteTls};

use crate::ingress_reports::IngressReport;

pub(crate) fn ingress_settings(state: &State) -> model::IngressSettings {
    let settings = state.ingress_settings();
    model::IngressSettings {
        tcp_ports: Some(settings.allowed_ports().to_string()),
        acme_directory: settings.directory().to_owned(),
        acme_email: settings.acme_email,
        acme_ca: settings.acme_ca,
        acme_eab_key_id: settings.acme_eab_key_id,
        acme_eab_secret: settings.acme_eab_secret,
        dns_check: !settings.skip_dns_check,
        trusted_proxies: settings.trusted_proxies.iter().map(ToString::to_string).collect(),
        proxy_protocol: settings.proxy_protocol,
        trusted_headers: settings.trusted_headers,
        takeover_ports: settings.takeover_ports.as_ref().map(ToString::to_string),
    }
}

pub(crate) fn ingress_node(IngressReport { node, status, .. }: IngressReport) -> model::IngressNode {
    let answered = status.is_ok();
    let IngressStatus { listening, connections, problems, .. } = status.unwrap_or_else(|error| IngressStatus {
        problems: vec![format!("{error}; check that its agent runs, and read the log of the agent")],
        ..IngressStatus::default()
    });
    let (name, address) = (node.name.to_string(), node.info.address.clone());
    model::IngressNode { id: node.id, name, address, answered, listening, connections, problems }
}

pub(crate) fn listed_route(listed: ListedRoute) -> model::ListedRoute {
    let route = listed.route.as_ref();
    let http = route.filter(|route| route.listen.is_none());
    let tls = route.map(|route| match route.tls {
        RouteTls::Auto => "auto",
        RouteTls::Off => "off",
        RouteTls::Secret(_) => "secret",
    });
    model::ListedRoute {
        route: listed.name,
        host: http.map(|route| route.host.clone()),
        path: http.map(|route| route.path.clone()),
        listen: route.and_then(|route| route.listen),
        port: route.map(|route| route.port).filter(|port| *port != 0),
        protocol: route.map(|route| route.protocol.as_str().to_owned()),
        tls: tls.map(str::to_owned),
        redirect: route.and_then(|route| route.redirect.clone()),
        namespace: listed.namespace.to_string(),
        deployment: listed.deployment.to_string(),
        deployment_id: listed.deployment_id,
        source: if listed.from_labels { "labels" } else { "manifest" }.to_owned(),
        ready: listed.ready,
        problem: listed.problem,
        rules: route.iter().flat_map(|route| route.rules.names()).map(str::to_owned).collect(),
        instance_tls: route.is_some_and(|route| route.instance_tls.is_some()),
    }
}
