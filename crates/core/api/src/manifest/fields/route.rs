//! Routes of a deployment.

use std::collections::BTreeMap;

use ring_types::ingress::{
    BackendTls, IpNet, RateLimit, RouteDefinition, RouteProtocol, RouteRules, RouteTls, normal_host, normal_path,
};
use ring_types::{Rule, Span};
use serde_json::Value as Json;

use super::route_rules::{INSTANCE_TLS, RATE_LIMIT, read_headers};
use crate::manifest::syntax::{Node, truncate};
use crate::manifest::table::Shape::{Boolean, Words};
use crate::manifest::table::shape::{ABSOLUTE_PATH, DURATION, NAME, NETWORK, PORT_NUMBER, TEXT, URL, list, map};
use crate::manifest::table::{FieldPath, Fields, FromNode, Reader, ToJson, table, unless_default};

/// Longer hosts and URLs are invalid, so they need no conversion to ASCII.
const MAX_INTERNATIONAL: usize = 2048;
const PROTOCOLS: &[&str] = &["http", "https", "h2c", "grpc", "h2", "grpcs", "tcp"];

/// A route as a manifest writes it. Absent fields have their default, or do not apply.
#[derive(Default)]
pub(crate) struct RouteFields {
    host: Option<String>,
    path: Option<String>,
    port: Option<u16>,
    protocol: Option<WrittenProtocol>,
    listen: Option<u16>,
    tls: Option<bool>,
    certificate: Option<String>,
    https_redirect: Option<bool>,
    redirect: Option<String>,
    strip_path: Option<bool>,
    proxy_protocol: Option<bool>,
    timeout: Option<Span>,
    instance_tls: Option<BackendTls>,
    allow: Vec<IpNet>,
    basic_auth: Option<String>,
    rate_limit: Option<RateLimit>,
    compress: bool,
    response_headers: BTreeMap<String, String>,
    unavailable_page: Option<String>,
}

#[derive(Clone, Copy, Default)]
struct WrittenProtocol {
    base: RouteProtocol,
    with_tls: bool,
}

table! {
    ROUTE: RouteFields = RouteFields {
        host, path, port, protocol, listen, tls, certificate, https_redirect, redirect, strip_path, proxy_protocol, timeout,
        instance_tls, allow, basic_auth, rate_limit, compress, response_headers, unavailable_page,
    },
    "Route",
    "[Publishes a port](ingress.md) on all ingress nodes. With protocol `tcp`, only `port`, `listen`, \
     `proxy_protocol` and `allow` apply. A redirect has no `port`, `protocol`, `instance_tls`, `strip_path`, `timeout`, \
     `compress` and `unavailable_page`.";
    "host": TEXT.such_as(&["shop.example.com", "*.example.com"]), "required, except for `tcp`",
        "DNS name. Upper case, a final dot and international names are valid. A wildcard matches one part, and needs \
         a [DNS zone](certificates.md#wildcards-and-private-hosts), `certificate` or `tls: false`.", host;
    "path": ABSOLUTE_PATH, "`/`",
        "Prefix of whole segments. The longest one wins. No percent-encoding, patterns or dot segments.", path;
    "port": PORT_NUMBER, "required, except with `redirect`", "Port of the instances. It needs no entry in `ports`.", port;
    "protocol": Words(PROTOCOLS), "`http`",
        "Protocol of the instances. `h2c` and `grpc` both mean HTTP/2 without TLS, and `h2` and `grpcs` with TLS. Clients get \
         HTTPS with each of them except `tcp`.", protocol;
    "listen": PORT_NUMBER, "required for `tcp`",
        "Port of the ingress nodes; by default from 1024. Not 80, 443 or 3029 to 3031.", listen;
    "tls": Boolean, "`true`", "The host gets a certificate. Without `certificate`, ring orders it from the ACME service.", tls;
    "certificate": NAME, "none", "Secret with the chain and the private key as PEM.", certificate;
    "https_redirect": Boolean, "`true`", "Requests without TLS get a redirect to HTTPS. Not with `tls: false`.", https_redirect;
    "redirect": URL, "none", "Target of a permanent redirect. ring appends the rest of the path and the query.", redirect;
    "strip_path": Boolean, "`false`", "Instances receive the path without the prefix.", strip_path;
    "proxy_protocol": Boolean, "`false`",
        "Connections start with a header of the PROXY protocol, version 2. Only for `tcp`.", proxy_protocol;
    "timeout": DURATION, "`5m`",
        "Maximum time between the end of a request and the start of its response. At most `24h`.", timeout;
    "instance_tls": INSTANCE_TLS.shape(), "none", "Only for `https`, `h2` and `grpcs`.", instance_tls;
    "allow": list(&[NETWORK]).at_most(RouteRules::MAX_NETWORKS), "all clients",
        "Clients with other addresses get status 403. See [rules](ingress.md#rules).", allow;
    "basic_auth": NAME, "none", "Secret with lines `USER:PASSWORD`. Other requests get status 401.", basic_auth;
    "rate_limit": RATE_LIMIT.shape(), "none", "Further requests of a client get status 429.", rate_limit;
    "compress": Boolean, "`false`", "Compresses text with gzip.", compress, write unless_default;
    "response_headers": map("header", &[TEXT]).at_most(RouteRules::MAX_HEADERS), "none",
        "Replaces these headers in each response. An empty text removes the header.",
        response_headers, read read_headers;
    "unavailable_page": TEXT.such_as(&["<h1>Back soon</h1>"]), "a line of text",
        "HTML for status 503 while the route has no ready instance. At most 32 KiB.", unavailable_page;
}

impl ToJson for RouteDefinition {
    fn to_json(&self) -> Json {
        let default = Self::default();
        // The patterns have no `..`, so that a new field of a route does not compile without its place here.
        let Self {
            host,
            path,
            port,
            protocol,
            listen,
            tls,
            https_redirect,
            redirect,
            strip_path,
            proxy_protocol,
            timeout,
            rules,
            instance_tls,
        } = self.clone();
        let RouteRules { allow, basic_auth, rate_limit, compress, response_headers, unavailable_page } = rules;
        let written = WrittenProtocol { base: protocol, with_tls: instance_tls.is_some() };
        let fields = RouteFields {
            host: (!host.is_empty()).then_some(host),
            path: (path != default.path).then_some(path),
            port: (port != 0).then_some(port),
            protocol: (protocol != default.protocol || written.with_tls).then_some(written),
            listen,
            tls: (tls == RouteTls::Off && protocol != RouteProtocol::Tcp).then_some(false),
            certificate: if let RouteTls::Secret(name) = tls { Some(name) } else { None },
            https_redirect: (!https_redirect).then_some(false),
            redirect,
            strip_path: strip_path.then_some(true),
            proxy_protocol: proxy_protocol.then_some(true),
            timeout: (timeout != default.timeout).then_some(timeout),
            instance_tls,
            allow,
            basic_auth,
            rate_limit,
            compress,
            response_headers,
            unavailable_page,
        };
        fields.to_json()
    }
}

impl ToJson for WrittenProtocol {
    fn to_json(&self) -> Json {
        self.base.name(self.with_tls).into()
    }
}

impl FromNode for WrittenProtocol {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let protocol = match reader.text(node, at)?.as_str() {
            "http" => Ok((RouteProtocol::Http, false)),
            "https" => Ok((RouteProtocol::Http, true)),
            "h2c" | "grpc" => Ok((RouteProtocol::H2c, false)),
            "h2" | "grpcs" => Ok((RouteProtocol::H2c, true)),
            "tcp" => Ok((RouteProtocol::Tcp, false)),
            "ws" | "wss" => {
                Err("protocol describes the instances: write http, which gives clients HTTPS and WebSockets".to_owned())
            }
            text => Err(format!("'{}' is not one of {}", truncate(text), PROTOCOLS.join(", "))),
        };
        reader.ok_or_fail(protocol, node, at).map(|(base, with_tls)| Self { base, with_tls })
    }
}

impl FromNode for RouteDefinition {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let mut written = RouteFields::default();
        let fields = ROUTE.read(reader, node, at, &mut written)?;
        reject_unused(reader, &fields, &written);
        for name in ["allow", "basic_auth"] {
            reader.reject_blank(&fields, name, "the route would be public");
        }
        let default = Self::default();
        let protocol = written.protocol.unwrap_or_default();
        let plain = protocol.base == RouteProtocol::Tcp || written.tls == Some(false);
        let RouteFields { allow, basic_auth, rate_limit, compress, response_headers, unavailable_page, .. } = written;
        Some(Self {
            host: normal_host(&ascii_host(written.host.unwrap_or_default())),
            path: normal_path(written.path.as_deref().unwrap_or("/")),
            port: written.port.unwrap_or_default(),
            protocol: protocol.base,
            listen: written.listen,
            tls: if plain { RouteTls::Off } else { written.certificate.map_or(RouteTls::Auto, RouteTls::Secret) },
            https_redirect: written.https_redirect.unwrap_or(default.https_redirect),
            redirect: written.redirect.map(ascii_url),
            strip_path: written.strip_path.unwrap_or_default(),
            proxy_protocol: written.proxy_protocol.unwrap_or_default(),
            timeout: written.timeout.unwrap_or(default.timeout),
            rules: RouteRules { allow, basic_auth, rate_limit, compress, response_headers, unavailable_page },
            instance_tls: protocol.with_tls.then(|| written.instance_tls.unwrap_or_default()),
        })
    }
}

/// Reports the fields that would have no effect. Any route may switch an option off.
fn reject_unused(reader: &mut Reader, fields: &Fields<'_>, written: &RouteFields) {
    let mut reject = |names: &[&str], reason: &str, alternative: &str| {
        for name in names {
            let is_option = matches!(*name, "tls" | "https_redirect" | "strip_path" | "proxy_protocol" | "compress");
            if let Some((node, at)) = fields.get(name).filter(|(node, _)| !is_option || node.as_bool() == Some(true)) {
                let message = format!("{name} does not apply to {reason}: remove {name}, or {alternative}");
                reader.fail(&at, node.line, Rule::Ambiguous, message);
            }
        }
    };
    let protocol = written.protocol.unwrap_or_default();
    if protocol.base == RouteProtocol::Tcp {
        let names = ["host", "path", "tls", "certificate", "https_redirect", "redirect", "strip_path", "timeout"];
        let later = ["instance_tls", "basic_auth", "rate_limit", "compress", "response_headers", "unavailable_page"];
        reject(&[&names[..], &later].concat(), "a TCP route, which forwards unchanged bytes", "use protocol http");
        return;
    }
    reject(&["listen", "proxy_protocol"], "an HTTP route", "use protocol tcp");
    if written.redirect.is_some() {
        reject(
            &["port", "protocol", "instance_tls", "strip_path", "timeout", "compress", "unavailable_page"],
            "a redirect",
            "remove redirect",
        );
    } else if !protocol.with_tls {
        reject(&["instance_tls"], "instances without TLS", "use protocol https or grpcs");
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
