//! Compares a rolling update under load. The events of the engines show when containers start and end.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use ring_testkit::traffic::Traffic;
use ring_testkit::{Process, wait};

use super::{DEADLINE, NEW, OLD, Options, Ring, System};
use crate::out;
use crate::stats::{Times, ms};
use crate::table::Table;

/// The result of one update. Both times begin with the request for it.
struct Sample {
    last_old_reply: Duration,
    last_old_container: Duration,
    most_containers: usize,
    requests: usize,
    failed: usize,
}

/// Returns the medians of the times and the sums of the requests, or `None` if the lab cannot run.
pub fn measure(options: &Options) -> Result<Option<Table>> {
    let Some(ring) = Ring::start("update-figures")? else { return Ok(None) };
    let swarm = ring.start_swarm(options)?;
    let with_http = Options { has_http_check: true, ..*options };
    let mut systems: [(&str, &dyn System, &Options, Vec<Sample>); 3] = [
        ("ring, HTTP check", &ring, &with_http, Vec::new()),
        ("ring, command check", &ring, options, Vec::new()),
        (swarm.name(), &swarm, options, Vec::new()),
    ];
    for round in 1..=options.rounds {
        for (name, system, options, samples) in &mut systems {
            let sample = run(*system, options).with_context(|| format!("{name}\n{}", ring.net.cluster.log_tails()))?;
            let (time, failed) = (ms(sample.last_old_container), sample.failed);
            out::progress(&format!("round {round}, {name}: {time}, {failed} failed requests"));
            samples.push(sample);
        }
    }
    let title = format!("{} replicas, {} at a time, {} requests/s", options.replicas, options.parallelism, options.rate);
    let mut table =
        Table::new(&[&title, "last old reply", "end of the last old container", "most containers", "failed requests"]);
    // Swarm has only command checks.
    let duration = |index: usize| Times::new(systems[index].3.iter().map(|one| one.last_old_container).collect()).median();
    table.compare("command check", "Swarm", duration(2).div_duration_f64(duration(1)));
    for (name, _, _, samples) in systems {
        let median = |time: fn(&Sample) -> Duration| ms(Times::new(samples.iter().map(time).collect()).median());
        let sum = |count: fn(&Sample) -> usize| samples.iter().map(count).sum::<usize>();
        table.row([
            name.to_owned(),
            median(|one| one.last_old_reply),
            median(|one| one.last_old_container),
            samples.iter().map(|one| one.most_containers).max().unwrap_or_default().to_string(),
            format!("{} of {}", sum(|one| one.failed), sum(|one| one.requests)),
        ]);
    }
    Ok(Some(table))
}

/// Creates the service for one update, because the checks of an idle service would slow down the other system.
fn run(system: &dyn System, options: &Options) -> Result<Sample> {
    system.create(options)?;
    let log = tempfile::NamedTempFile::new()?;
    let filters = ["--filter=type=container", "--filter=event=start", "--filter=event=die"];
    let events = system.docker().command(["events", "--format={{.Action}} {{.TimeNano}}"].into_iter().chain(filters));
    let events = Process::spawn("events", events, log.path())?;
    let traffic = Traffic::start(&system.target(), options.rate);
    traffic.wait_only(OLD.name)?;

    let (start, clock) = (Instant::now(), SystemTime::now().duration_since(UNIX_EPOCH)?);
    system.update(options, NEW)?;
    let end = wait::eventually(DEADLINE, "the end of all old containers", || {
        Ok(events.log()?.lines().filter_map(|line| line.strip_prefix("die ")?.parse().ok()).nth(options.replicas - 1))
    })?;
    traffic.wait_only(NEW.name)?;
    let replies = traffic.finish(start)?;

    let (mut running, mut most_containers) = (options.replicas, options.replicas);
    for line in events.log()?.lines() {
        running = if line.starts_with("start ") { running + 1 } else { running.saturating_sub(1) };
        most_containers = most_containers.max(running);
    }
    system.remove()?;
    let last_old = replies.iter().filter(|reply| reply.version == OLD.name).map(|reply| reply.sent).max();
    Ok(Sample {
        last_old_reply: last_old.unwrap_or(start).duration_since(start),
        last_old_container: Duration::from_nanos(end).saturating_sub(clock),
        most_containers,
        requests: replies.len(),
        failed: replies.iter().filter(|reply| reply.has_failed()).count(),
    })
}
