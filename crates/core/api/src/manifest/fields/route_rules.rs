//! The values of the rules of a route, and its TLS to instances.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ring_types::Span;
use ring_types::ingress::{BackendTls, IpNet, RateLimit, normal_host};
use serde_json::Value as Json;

use crate::manifest::syntax::{Node, truncate};
use crate::manifest::table::shape::{DURATION, NAME, TEXT, integer};
use crate::manifest::table::{FieldPath, FromNode, REQUIRED, Reader, ToJson, table};

table! {
    RATE_LIMIT: RateLimit = RateLimit { requests, per, burst },
    "Rate limit",
    "Limits the requests of each client address, or IPv6 /64 network. Each ingress node counts for itself.";
    "requests": integer(1, RateLimit::MAX_REQUESTS), REQUIRED, "Average number of requests in `per`.", requests;
    "per": DURATION, REQUIRED, "From `1s` to `24h`.", per;
    "burst": integer(1, RateLimit::MAX_REQUESTS), "`requests`", "Number of requests that may arrive together.", burst;
}

impl FromNode for RateLimit {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        RATE_LIMIT.parse(Self { requests: 0, per: Span::ZERO, burst: None }, reader, node, at)
    }
}

table! {
    INSTANCE_TLS: BackendTls = BackendTls { server_name, ca },
    "Instance TLS",
    "The TLS between ingress nodes and the instances of a route with protocol `https`, `h2` or `grpcs`.";
    "server_name": TEXT.such_as(&["shop.internal"]), "the host", "Name in the handshake.", server_name;
    "ca": NAME, "none",
        "Secret with trusted certificates as PEM. With it, an instance needs a valid certificate for `server_name`. Without it, \
         the ingress accepts any certificate.", ca;
}

impl FromNode for BackendTls {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let mut tls = Self::default();
        let fields = INSTANCE_TLS.read(reader, node, at, &mut tls)?;
        reader.reject_blank(&fields, "ca", "the ingress would accept any certificate");
        Some(Self { server_name: tls.server_name.as_deref().map(normal_host), ..tls })
    }
}

impl FromNode for IpNet {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let text = reader.text(node, at)?;
        reader.ok_or_fail(parse_network(text.trim()), node, at)
    }
}

impl ToJson for IpNet {
    fn to_json(&self) -> Json {
        self.to_string().into()
    }
}

fn parse_network(text: &str) -> Result<IpNet, String> {
    let parsed = text.parse::<IpAddr>().map(IpNet::from).or_else(|_| text.parse::<IpNet>());
    // The parser of networks accepts leading zeros, which other programs read as octal numbers.
    let is_plain = text.split('/').next().is_some_and(|address| address.parse::<IpAddr>().is_ok());
    let network = parsed.ok().filter(|_| is_plain).ok_or_else(|| {
        format!("'{}' is not an address or a network: write one such as 203.0.113.7 or 203.0.113.0/24", truncate(text))
    })?;
    if network.trunc() != network {
        let (whole, single) = (network.trunc(), network.addr());
        return Err(format!("'{text}' is ambiguous: write {whole} for the network, or {single} for one address"));
    }
    // The ingress compares an IPv4 client by its IPv4 address, also on an IPv6 socket.
    let address = network.addr().to_canonical();
    let length = if address == network.addr() { network.prefix_len() } else { network.prefix_len().saturating_sub(96) };
    IpNet::new(address, length).map_err(|error| error.to_string())
}

pub(super) fn read_headers(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<BTreeMap<String, String>> {
    let entries = reader.map(node, at)?;
    let read = entries.iter().filter_map(|entry| Some((entry.key.clone(), reader.text(&entry.value, &at.key(&entry.key))?)));
    Some(read.collect())
}

#[cfg(test)]
mod tests {
    use super::parse_network;

    #[test]
    fn a_network_has_one_spelling() {
        for (written, normal) in [
            ("203.0.113.7", "203.0.113.7/32"),
            ("0.0.0.0/0", "0.0.0.0/0"),
            ("2001:DB8::/32", "2001:db8::/32"),
            ("::ffff:203.0.113.0/120", "203.0.113.0/24"),
            ("::ffff:203.0.113.7", "203.0.113.7/32"),
        ] {
            assert_eq!(parse_network(written).unwrap().to_string(), normal);
        }
        assert!(parse_network("10.1.2.3/8").unwrap_err().contains("write 10.0.0.0/8 for the network, or 10.1.2.3"));
        for invalid in ["", "office", "10.0.0.0/33", "010.0.0.0/8", "10.0.0.1, 10.0.0.2", "10.0.0.1:80"] {
            assert!(parse_network(invalid).unwrap_err().contains("is not an address"), "{invalid}");
        }
    }
}
