//! Published ports of a service.

use super::build::{Object, field, split_at_colons, text};
use super::converter::Converter;
use crate::manifest::syntax::{Node, Value};

/// The reason for a port that Compose publishes on a free port of the host.
const NO_PORT: &str =
    "ring needs the port of the node: write PUBLISHED:TARGET, or nothing if only instances of the namespace use it";

pub(super) fn convert(work: &mut Converter<'_>, path: &str, ports: &Node) -> Vec<Value> {
    let Value::List(items) = &ports.value else { return Vec::new() };
    let mut found = Vec::new();
    for item in items {
        let converted = match &item.value {
            Value::Map(_) => long_form(work, path, item),
            _ => text(item).and_then(short_form),
        };
        match converted {
            Some(all) => found.extend(all),
            None => work.note(path, item.line, NO_PORT),
        }
    }
    found
}

/// The same text, or one text for each port of a range. `None` without a published port.
fn short_form(written: &str) -> Option<Vec<Value>> {
    if written.contains('$') {
        return (split_at_colons(written).len() > 1).then(|| vec![written.into()]);
    }
    let (addresses, protocol) = written.split_once('/').unwrap_or((written, ""));
    let (before, target) = addresses.rsplit_once(':')?;
    let (host, published) = before.rsplit_once(':').unwrap_or(("", before));
    let (published, target) = (range(published)?, range(target)?);
    if published.len() != target.len() {
        return None;
    }
    let protocol = if protocol.is_empty() { String::new() } else { format!("/{protocol}") };
    let host = if host.is_empty() { String::new() } else { format!("{host}:") };
    Some(published.zip(target).map(|(published, target)| format!("{host}{published}:{target}{protocol}").into()).collect())
}

/// The ports of a range such as `3000-3005`, or a single port.
fn range(text: &str) -> Option<std::ops::Range<u32>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let (first, last): (u16, u16) = (first.parse().ok()?, last.parse().ok()?);
    (first <= last).then(|| u32::from(first)..u32::from(last) + 1)
}

fn long_form(work: &mut Converter<'_>, path: &str, port: &Node) -> Option<Vec<Value>> {
    for entry in port.entries().unwrap_or_default() {
        if !matches!(entry.key.as_str(), "target" | "published" | "host_ip" | "protocol" | "mode" | "name") {
            work.note(format!("{path}.{}", entry.key), entry.line, "it has no effect in ring");
        }
    }
    let (published, target) = (field(port, "published")?, field(port, "target")?);
    if published.contains('-') && !published.contains('$') {
        let host = match field(port, "host_ip") {
            Some(address) if address.parse::<std::net::Ipv6Addr>().is_ok() => format!("[{address}]:"),
            Some(address) => format!("{address}:"),
            None => String::new(),
        };
        let protocol = field(port, "protocol").map(|protocol| format!("/{protocol}")).unwrap_or_default();
        return short_form(&format!("{host}{published}:{target}{protocol}"));
    }
    let mut long = Object::default();
    for (key, value) in [("published", published), ("target", target)] {
        let number = value.bytes().all(|byte| byte.is_ascii_digit());
        long.set(key, if number { Value::Number(value.to_owned()) } else { value.into() });
    }
    for key in ["host_ip", "protocol"] {
        if let Some(value) = field(port, key) {
            long.set(key, value);
        }
    }
    Some(vec![long.into()])
}
