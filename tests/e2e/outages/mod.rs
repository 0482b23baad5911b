//! Stages outages side by side. `ring status` and its next command must reveal each cause, and afterwards `ring events` must.

mod site;

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ring_testkit::work::IN_TIME;
use ring_testkit::{report, wait};

use self::site::{EDGES, Site};

/// The name, the first line of its problem, the filter of `ring events`, and the texts that show the cause during and after it.
type Outage = (&'static str, &'static str, &'static str, &'static [&'static str], &'static [&'static str]);

const OUTAGES: [Outage; 12] = [
    ("crash loop", "DOWN  crash/web", "crash/web", &["code 3", "bad config"], &["code 3", "bad config"]),
    ("memory leak", "leak/web", "leak/web", &["out of memory", "/32"], &["out of memory", "/32"]),
    ("leak in a child process", "child/web", "child/web", &["child process was killed", "/32"], &["child process was killed"]),
    ("stopped database", "DOWN  route shop.test/", "-n shop", &["stopped: shop/db", "/orders"], &["stopped by admin", "/orders"]),
    ("wrong secret", "DOWN  login/web", "login/web", &["password rejected"], &["secret login/password", "password rejected"]),
    ("full disk", "node small has", "--node small", &["nearly full disk"], &["nearly full disk"]),
    ("lost node", "DOWN  node far is", "--node far", &["no heartbeats", "far/web"], &["no heartbeats", "ready again"]),
    ("blocked tunnel", "DOWN  node walled", "--node walled", &["no packets pass", "UDP port 3032"], &["no packets pass"]),
    ("expired certificate", "DOWN  certificate", "-n old", &["secret 'tls' has expired"], &["secret 'tls' has expired"]),
    ("slow path", "WARN  route slow.test/", "-n slow", &["slow requests", "/report"], &["slow requests", "/report"]),
    ("hanging path", "DOWN  route hang.test/", "-n hang", &["499", "/hang"], &["499", "/hang"]),
    ("hung backup", "dump/data has a backup that", "-n dump", &["waits for a lock"], &["waits for a lock"]),
];

/// The output of a command, followed by that of the command which it recommends.
fn with_next_step(site: &Site, output: &str) -> Result<String> {
    let next = output.lines().find_map(|line| line.trim().strip_prefix("next: ring "));
    let Some(next) = next else { return Ok(output.to_owned()) };
    Ok(format!("{output}\n$ ring {next}\n{}", site.shell(next)?))
}

fn wait_revealed(title: &str, texts: &[&str], show: impl Fn() -> Result<String>) {
    let shown = wait::eventually(2 * IN_TIME, title, || {
        let output = show()?;
        ensure!(texts.iter().all(|text| output.contains(text)), "{texts:?} must be in:\n{output}");
        Ok(Some(output))
    });
    report::line(&format!("=== {title}\n{}", shown.unwrap()));
}

fn problem(site: &Site, head: &str) -> Result<String> {
    let status = site.shell("status")?;
    let mut lines = status.lines().skip_while(|line| line.starts_with(' ') || !line.contains(head));
    let first = lines.next().with_context(|| status.clone())?;
    Ok(std::iter::once(first).chain(lines.take_while(|line| line.starts_with(' '))).collect::<Vec<_>>().join("\n"))
}

/// Ends the visitors also after a panic.
struct Closing<'a>(&'a AtomicBool);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

fn count_requests_of_two_ingress_nodes(site: &Site) {
    thread::scope(|scope| {
        for client in 0..10 {
            scope.spawn(move || {
                let paths = std::iter::once("/report").chain(["/broken"; 10]).chain(["/"; 89]);
                paths.for_each(|path| assert!(site.get(EDGES[client % 2], "count", path, IN_TIME).is_some()));
            });
        }
    });
    let counted = wait::eventually(IN_TIME, "the counts", || {
        let found = |filter: &str| site.shell(&format!("logs count/web --requests --tail 5000 {filter}"));
        let (failed, slow) = (found("--status 5xx")?, found("--slower 2900ms")?);
        let all = found("")?.lines().count() as u64;
        ensure!((failed.lines().count(), slow.matches("/report").count()) == (100, 10) && all >= 1000, "{failed}{slow}");
        ensure!(EDGES.iter().all(|edge| slow.matches(&format!("-> ingress {edge} -> web/")).count() == 5), "{slow}");
        ensure!(found("--grep 'GET count.test/report '")? == slow);
        let usage = site.net.cluster.cli().json(["top", "count/web", "--since", "1h", "-o", "json"])?;
        let total = &usage["series"][0]["total"];
        ensure!(total["requests"] == all && total["errors"] == 100, "{all}: {usage}");
        Ok(Some(()))
    });
    counted.unwrap();
}

#[test]
fn status_and_events_reveal_the_cause_of_each_outage() {
    let Some(site) = Site::start().unwrap() else { return };
    count_requests_of_two_ingress_nodes(&site);
    wait::until(IN_TIME, "a sample before the leak", || site.shell("top leak/web").is_ok_and(|text| text.contains("/32")))
        .unwrap();
    site.break_all().unwrap();
    let is_open = AtomicBool::new(true);
    thread::scope(|scope| {
        let _closing = Closing(&is_open);
        let visits = [("shop", "/orders"), ("slow", "/report"), ("hang", "/"), ("hang", "/hang"), ("hang", "/hang")];
        for (namespace, path) in visits {
            let (site, is_open) = (&site, &is_open);
            let patience = Duration::from_secs(if namespace == "hang" { 3 } else { 10 });
            scope.spawn(move || {
                while is_open.load(Ordering::Relaxed) {
                    site.get(EDGES[0], namespace, path, patience);
                    thread::sleep(Duration::from_millis(300));
                }
            });
        }
        for (name, head, _, texts, _) in OUTAGES {
            wait_revealed(name, texts, || with_next_step(&site, &problem(&site, head)?));
        }
        let check = |name: &str| site.net.cluster.cli().run(["status", name, "--check"]).unwrap().code;
        assert_eq!(["crash/web", "shop/web", "slow/web"].map(check), [1, 1, 0].map(Some));
    });
    site.repair_all().unwrap();
    for (name, head, filter, _, texts) in OUTAGES {
        // Only good requests end the problem of a route.
        let is_served = || {
            [("shop", "/orders"), ("hang", "/")].iter().all(|(host, path)| site.get(EDGES[0], host, path, IN_TIME) == Some(200))
        };
        wait::until(2 * IN_TIME, &format!("the end of the {name}"), || is_served() && problem(&site, head).is_err()).unwrap();
        let events = || with_next_step(&site, &site.shell(&format!("events {filter}"))?);
        wait_revealed(&format!("{name}, afterwards"), texts, events);
    }
}
