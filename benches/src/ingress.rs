//! Compares the ingress with nginx, HAProxy and Caddy on one host, with the same instances and the same certificate.
//!
//! Each proxy has one thread on its own core. The load and the instances share another core. If a proxy does not fill its core,
//! the load limits the rate, and only the CPU time per request is comparable.

mod proxies;
mod traffic;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;

use crate::out;
use crate::stats::{median, ms};
use crate::table::Table;
use proxies::Setup;
use traffic::Sample;

/// The names of the proxies. Only `ring-log` writes an access log.
pub const PROXIES: [&str; 5] = ["ring", "ring-log", "nginx", "haproxy", "caddy"];
/// The kinds of traffic. `new-tls` has a full handshake for each request, which its latency does not include.
/// `rules` passes an allow list, a rate limit and a password. `gzip` compresses 32 KiB of text at level 1.
pub const TRAFFIC: [&str; 6] = ["http1", "http1-tls", "http2-tls", "new-tls", "rules", "gzip"];

const HOST: &str = "bench.example.test";
/// The hosts of the routes with rules. A password for `localhost` needs no TLS.
const RULES_HOST: &str = "rules.localhost";
const GZIP_HOST: &str = "gzip.localhost";
const LOGIN: &str = "bench:secret";
const NODE: &str = "a1";

/// Only ring and nginx have a configuration with rules.
fn is_compared(proxy: &str, kind: &str) -> bool {
    !matches!(kind, "rules" | "gzip") || !matches!(proxy, "haproxy" | "caddy")
}

/// Returns the medians of `rounds` interleaved rounds, or `None` if the lab cannot run.
pub fn measure(proxies: &[String], kinds: &[String], rounds: usize) -> Result<Option<Table>> {
    let Some(setup) = Setup::start()? else { return Ok(None) };
    let mut samples: BTreeMap<(usize, usize), Vec<Sample>> = BTreeMap::new();
    for round in 0..rounds {
        // Each round starts with another proxy.
        for (index, name) in proxies.iter().enumerate().cycle().skip(round).take(proxies.len()) {
            let proxy = setup.proxy(name)?;
            traffic::warm_up(&setup, &proxy)?;
            for (row, kind) in kinds.iter().enumerate().filter(|(_, kind)| is_compared(name, kind)) {
                let sample = traffic::measure(&setup, &proxy, kind)?;
                out::progress(&format!("round {}, {name}, {kind}: {:.0} requests/s", round + 1, sample.rate));
                samples.entry((row, index)).or_default().push(sample);
            }
        }
    }
    let mut table =
        Table::new(&["traffic", "proxy", "requests/s", "p99", "CPU per request", "use of its core", "bytes per body"]);
    for (row, kind) in kinds.iter().enumerate() {
        // With new connections, the load generator limits the rate.
        let by_cpu = kind == "new-tls";
        let speed = |name: &str| -> Option<f64> {
            let index = proxies.iter().position(|proxy| proxy == name)?;
            Some(median(samples.get(&(row, index))?.iter().map(|one| if by_cpu { one.cpu.recip() } else { one.rate })))
        };
        let others = PROXIES.into_iter().filter(|name| !name.starts_with("ring"));
        let fastest = others.filter_map(|name| Some((name, speed(name)?))).max_by(|a, b| a.1.total_cmp(&b.1));
        if let (Some(ours), Some((name, theirs))) = (speed("ring"), fastest) {
            let unit = if by_cpu { "CPU per request" } else { "requests/s" };
            table.compare(&format!("{kind}, {unit}"), name, ours / theirs);
        }
    }
    for ((row, index), samples) in samples {
        let middle = |value: fn(&Sample) -> f64| median(samples.iter().map(value));
        table.row([
            kinds[row].clone(),
            proxies[index].clone(),
            format!("{:.0}", middle(|one| one.rate)),
            ms(Duration::from_secs_f64(middle(|one| one.p99.as_secs_f64()))),
            format!("{:.1} µs", 1e6 * middle(|one| one.cpu)),
            format!("{:.0} %", 100.0 * middle(|one| one.cpu * one.rate)),
            format!("{:.0}", middle(|one| one.body_bytes)),
        ]);
    }
    Ok(Some(table))
}
