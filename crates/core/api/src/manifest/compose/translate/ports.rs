//! Published ports.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::RangeInclusive;

use super::context::{Context, Service};
use super::separation;
use crate::manifest::compose::model::{Item, Rank};

/// Each port of a range becomes one entry of the specification.
const MAX_RANGE: usize = 2048;

struct Written<'a> {
    address: &'a str,
    published: &'a str,
    target: &'a str,
    protocol: &'a str,
}

pub(super) fn translate(cx: &Context<'_>, service: &Service<'_>, out: &mut Item) {
    // The engine ignores them too.
    if service.uses_host_network() {
        return;
    }
    if separation::is_offline(cx, service) && !service["ports"].is_empty() {
        let reason =
            "as in Compose, a service publishes no port without a network that is not internal: add one, or remove the ports";
        return cx.report.warn(Rank::Behaviour, &service["ports"], reason);
    }
    let (mut seen, mut found) = (BTreeSet::new(), Vec::new());
    for item in service["ports"].children() {
        if cx.keep_variables && item.has_unset_variable() && item.as_str().contains(':') {
            found.push(item.clone());
            continue;
        }
        let written = Written::read(item);
        let pairs = written.pairs(cx, item);
        for (published, target) in &pairs {
            let text = written.spell(*published, *target);
            if seen.insert(text.clone()) {
                // The original keeps its variables.
                found.push(if item.as_str().trim_end_matches("/tcp") == text { item.clone() } else { item.with(text) });
            }
        }
    }
    out.set("ports", service["ports"].with(Item::from_iter(found)));
}

/// Only programs on the node can reach such a port.
pub(super) fn has_loopback_port(service: &Service<'_>) -> bool {
    let address = |item| Written::read(item).address.trim_matches(['[', ']']).parse::<IpAddr>();
    service["ports"].children().any(|item| address(item).is_ok_and(|address| address.is_loopback()))
}

impl<'a> Written<'a> {
    fn read(item: &'a Item) -> Self {
        if item.is_map() {
            let [address, published, target, protocol] =
                ["host_ip", "published", "target", "protocol"].map(|key| item[key].as_str());
            return Self { address, published, target, protocol };
        }
        let (rest, protocol) = item.as_str().split_once('/').unwrap_or((item.as_str(), ""));
        let (rest, target) = rest.rsplit_once(':').unwrap_or(("", rest));
        let (address, published) = rest.rsplit_once(':').unwrap_or(("", rest));
        Self { address, published, target, protocol }
    }

    /// The published ports with their targets.
    fn pairs(&self, cx: &Context<'_>, item: &Item) -> Vec<(u16, u16)> {
        match (range(self.published), range(self.target)) {
            (_, Some(_)) if matches!(self.published, "" | "0") => {
                let reason = "ring selects no random port of the node: write PUBLISHED:TARGET, or use ring port-forward";
                cx.report.warn(Rank::Behaviour, item, reason);
            }
            (Some(_), Some(target)) if target.len() > MAX_RANGE => {
                cx.report
                    .reject(item, format!("the range has more than {MAX_RANGE} ports: shorten it, or use network_mode: host"));
            }
            (Some(published), Some(target)) if published.len() == target.len() => return published.zip(target).collect(),
            (Some(published), Some(target)) if target.len() == 1 => {
                let reason = "ring publishes the first port of the range, so each replica needs its own node: write one port";
                cx.report.warn(Rank::Behaviour, item, reason);
                return published.zip(target).collect();
            }
            _ => cx.report.reject(item, "the port is invalid: write PUBLISHED:TARGET with numbers, or ranges of the same size"),
        }
        Vec::new()
    }

    fn spell(&self, published: u16, target: u16) -> String {
        let address = match self.address.trim_matches(['[', ']']) {
            "" | "0.0.0.0" | "::" => String::new(),
            address if address.contains(':') => format!("[{address}]:"),
            address => format!("{address}:"),
        };
        match self.protocol.to_lowercase().as_str() {
            "" | "tcp" => format!("{address}{published}:{target}"),
            protocol => format!("{address}{published}:{target}/{protocol}"),
        }
    }
}

/// A range such as `3000-3005`, or a single port.
fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok()?..=last.parse().ok()?).filter(|range| !range.is_empty())
}
