//! Routes of a deployment.

use ring_types::Rule;
use ring_types::ingress::{Route, RouteProtocol, RouteTls, normal_host, normal_path};

use super::fields;
use super::reader::{FieldPath, Fields, Reader};
use super::table::FromNode;
use super::tree::Node;
use crate::model::RouteSpec;

/// Longer hosts and URLs are invalid, so they need no conversion to ASCII.
const MAX_INTERNATIONAL: usize = 2048;

impl FromNode for RouteProtocol {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let protocol = match reader.text(node, at)?.as_str() {
            "grpc" => Ok(Self::H2c),
            "https" | "ws" | "wss" => {
                Err("protocol describes the instances: write http, which gives clients HTTPS and WebSockets".to_owned())
            }
            text => text.parse::<Self>().map_err(|error| format!("{error}, grpc")),
        };
        reader.ok_or_fail(protocol, node, at)
    }
}

impl FromNode for Route {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let mut written = RouteSpec::default();
        let fields = fields::ROUTE.read(reader, node, at, &mut written)?;
        reject_unused(reader, &fields, &written);
        let default = Self::default();
        let protocol = written.protocol.unwrap_or_default();
        let plain = protocol == RouteProtocol::Tcp || written.tls == Some(false);
        Some(Self {
            host: normal_host(&ascii_host(written.host.unwrap_or_default())),
            path: normal_path(written.path.as_deref().unwrap_or("/")),
            port: written.port.unwrap_or_default(),
            protocol,
            listen: written.listen,
            tls: if plain { RouteTls::Off } else { written.certificate.map_or(RouteTls::Auto, RouteTls::Secret) },
            https_redirect: written.https_redirect.unwrap_or(default.https_redirect),
            redirect: written.redirect.map(ascii_url),
            strip_path: written.strip_path.unwrap_or_default(),
            proxy_protocol: written.proxy_protocol.unwrap_or_default(),
            timeout: written.timeout.unwrap_or(default.timeout),
        })
    }
}

/// Reports the fields that would have no effect. Any route may switch an option off.
fn reject_unused(reader: &mut Reader, fields: &Fields<'_>, written: &RouteSpec) {
    let mut reject = |names: &[&str], reason: &str, alternative: &str| {
        for name in names {
            let is_option = matches!(*name, "tls" | "https_redirect" | "strip_path" | "proxy_protocol");
            if let Some((node, at)) = fields.get(name).filter(|(node, _)| !is_option || node.as_bool() == Some(true)) {
                let message = format!("{name} does not apply to {reason}: remove {name}, or {alternative}");
                reader.fail(&at, node.line, Rule::Ambiguous, message);
            }
        }
    };
    if written.protocol == Some(RouteProtocol::Tcp) {
        let names = ["host", "path", "tls", "certificate", "https_redirect", "redirect", "strip_path", "timeout"];
        reject(&names, "a TCP route, which forwards unchanged bytes", "use protocol http");
        return;
    }
    reject(&["listen", "proxy_protocol"], "an HTTP route", "use protocol tcp");
    if written.redirect.is_some() {
        reject(&["port", "protocol", "strip_path", "timeout"], "a redirect", "remove redirect");
    }
    if written.tls == Some(false) {
        reject(&["certificate", "https_redirect"], "a route without TLS", "remove tls");
    }
}

/// Converts an international name. An invalid one stays unchanged, and the validation reports it.
fn ascii_host(host: String) -> String {
    if host.is_ascii() || host.len() > MAX_INTERNATIONAL {
        return host;
    }
    url::Host::parse(&host).map_or(host, |parsed| parsed.to_string())
}

/// As [`ascii_host`], for a URL.
fn ascii_url(text: String) -> String {
    if text.is_ascii() || text.len() > MAX_INTERNATIONAL {
        return text;
    }
    url::Url::parse(&text).map_or(text, String::from)
}
