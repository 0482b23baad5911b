//! Measures the costs of the usage history on a host with 100 containers, and the time of a query for a week.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use prost::Message as _;
use ring_proto::agent::v1::UsageRecord;
use ring_testkit::cluster::Options;
use ring_testkit::work::{Runtime, manifest, worker};
use ring_testkit::{Cluster, Lab, wait};

use crate::clock::Clock;
use crate::cpu::Reading;
use crate::out;
use crate::stats::{Times, ms};
use crate::table::Table;

const INSTANCES: usize = 100;
const MEASURED: Duration = Duration::from_mins(3);
const DEADLINE: Duration = Duration::from_mins(10);
const MINUTES_PER_DAY: i64 = 1440;
const PAGE_BYTES: f64 = 4096.0;

/// Returns `None` if the lab cannot run.
pub fn measure(rounds: usize) -> Result<Option<Table>> {
    let Some(lab) = Lab::builder("history-figures").hosts(["c1"]).docker_hosts(["a1"]).start_or_skip() else { return Ok(None) };
    let cluster = start_with_old_namespace(&lab)?;
    out::progress(&format!("starting {INSTANCES} workers"));
    let workers = (0..INSTANCES).map(|number| worker(&format!("worker-{number}"), Runtime::Docker, "exec sleep 100000"));
    cluster.apply(&manifest(workers))?;
    let folder = cluster.agent(0).data_dir().join("agent/usage");
    let minute = wait::eventually(DEADLINE, "a minute of all workers", || Ok(full_minute(&folder)))?;

    let agent = cluster.agent(0).pid().context("the agent is not running")?;
    let entries = || crate::ring::gauge(cluster.control(0), "ring_raft_last_log_index");
    let before = (Reading::now(&[agent])?, stored_bytes(&folder)?, entries()?);
    std::thread::sleep(MEASURED);
    let percent = Reading::now(&[agent])?.since(&before.0).servers * 100.0 / MEASURED.as_secs_f64();
    // Each append also writes the last page of the file again.
    let each_minute = (stored_bytes(&folder)? - before.1) as f64 * 60.0 / MEASURED.as_secs_f64() + PAGE_BYTES;
    let daily = each_minute * MINUTES_PER_DAY as f64;
    let mut table = Table::new(&[&format!("{INSTANCES} idle workers on one host"), "value"]);
    table.row(["whole agent".to_owned(), format!("{percent:.2} % of a core")]);
    table.row(["writes of the history".to_owned(), format!("{:.1} MB a day", daily / 1e6)]);
    table.row(["log entries".to_owned(), format!("{:.0}", entries()? - before.2)]);

    write_week(&folder, minute)?;
    let usage = cluster.cli().json(["top", "test/worker-7", "--since", "7d", "-o", "json"])?;
    ensure!(usage["series"][0]["points"].as_array().is_some_and(|all| all.len() > 250), "the week is incomplete: {usage}");
    for line in ["top --since 7d", "top test/worker-7 --since 7d"] {
        table.row([format!("ring {line}"), ms(time_command(&cluster, line, rounds.max(3))?)]);
    }
    Ok(Some(table))
}

/// The median time of a command.
pub(crate) fn time_command(cluster: &Cluster, line: &str, rounds: usize) -> Result<Duration> {
    let run = |_| {
        let begin = Instant::now();
        cluster.cli().ok(line.split(' ')).map(|_| begin.elapsed())
    };
    Ok(Times::new((0..rounds).map(run).collect::<Result<_>>()?).median())
}

/// A query ignores the minutes before the creation of a namespace. So the control node starts with a clock that is 8 days behind.
fn start_with_old_namespace(lab: &Lab) -> Result<Cluster> {
    let clock = Clock::new(lab.dir(), 8)?;
    let options =
        clock.variables().into_iter().fold(Options::default().tls(false), |all, (name, value)| all.node_env("c1", name, value));
    let mut cluster = Cluster::in_lab_with(lab, &["c1"], &[], &options)?;
    cluster.cli().ok(["namespace", "create", "test"])?;
    cluster.control(0).stop()?;
    clock.set(0)?;
    cluster.control(0).start()?;
    cluster.control(0).wait_ready()?;
    cluster.log_in()?;
    cluster.add_agents(lab, &["a1"], &Options::default())?;
    Ok(cluster)
}

/// A frame of a day file has its length and its checksum in 8 bytes.
fn full_minute(folder: &Path) -> Option<UsageRecord> {
    let newest = fs::read_dir(folder).ok()?.flatten().map(|entry| entry.path()).max()?;
    let (file, mut last) = (fs::read(newest).ok()?, None);
    let mut rest = file.as_slice();
    while let Some((length, _)) = rest.split_first_chunk::<4>() {
        let (frame, later) = rest.get(8..)?.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        (last, rest) = (Some(frame), later);
    }
    UsageRecord::decode(last?).ok().filter(|record| record.series.len() > INSTANCES)
}

/// Repeats a minute for the last seven days. Each worker also gets requests.
fn write_week(folder: &Path, mut record: UsageRecord) -> Result<()> {
    let now = i64::try_from(UNIX_EPOCH.elapsed()?.as_secs() / 60)?;
    for day in now / MINUTES_PER_DAY - 7..=now / MINUTES_PER_DAY {
        let mut file = Vec::new();
        for minute in day * MINUTES_PER_DAY..now.min((day + 1) * MINUTES_PER_DAY) {
            for point in record.series.iter_mut().flat_map(|series| &mut series.points) {
                (point.at_ms, point.requests, point.latency) = (minute * 60_000, 1300, vec![100; 13]);
            }
            let frame = record.encode_to_vec();
            file.extend(
                [&u32::try_from(frame.len())?.to_le_bytes(), &crc32fast::hash(&frame).to_le_bytes(), &frame[..]].concat(),
            );
        }
        fs::write(folder.join(day.to_string()), file)?;
    }
    Ok(())
}

fn stored_bytes(folder: &Path) -> Result<u64> {
    fs::read_dir(folder)?.map(|entry| Ok(entry?.metadata()?.len())).sum()
}
