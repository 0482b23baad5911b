//! Runs the work of a year on real control nodes with simulated agents, and compares its first and its last tenth.

mod usage;

use std::iter::once;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use ring_runtime::{FakeExec, FakeRuntime, FakeScript, FakeStart};
use ring_testkit::Cluster;
use ring_testkit::cluster::Options;
use ring_testkit::process::Memory;
use tokio::runtime::Runtime;

use crate::clock::{self, Clock};
use crate::connection::Connection;
use crate::fleet::agents::Fleet;
use crate::out;
use crate::ring::NO_LIMITS;
use crate::stats::median;
use crate::table::Table;
use usage::{RETENTION, User};

const AGENTS: usize = 20;
/// Highest number of projects. Each has one schedule, and one release in each round.
const PROJECTS: usize = 30;
const READS: usize = 101;
const CONTROL_RESTARTS: usize = 5;
/// The longest pace of a round, so that a small year ends early.
const ROUND: Duration = Duration::from_secs(6);
/// With `aging`, the clocks jump after every third tenth. One jump is longer than the timeline keeps an entry, and all three together
/// are shorter than a certificate is valid, because the agents keep the real time.
const JUMP_DAYS: usize = 15;
const DEADLINE: Duration = Duration::from_mins(5);

/// The totals of the year.
#[derive(Debug, Clone, Copy)]
pub struct YearOptions {
    /// Each release also has a pipeline job with a new name.
    pub releases: usize,
    pub runs: usize,
    pub restarts: usize,
    /// Whether the clocks of the control nodes advance by weeks.
    pub aging: bool,
}

/// A measured value with its title.
type Figure = (&'static str, f64);

struct Year<'a> {
    runtime: &'a Runtime,
    cluster: &'a mut Cluster,
    /// The leader never restarts, so its memory shows each leak.
    leader: usize,
    fleet: Fleet,
    user: User,
    options: YearOptions,
    rounds_per_tenth: usize,
}

/// The result of one year.
struct Outcome {
    /// The idle cluster after the first and the last tenth.
    at_rest: [Vec<Figure>; 2],
    tenths: Vec<Vec<Figure>>,
}

/// Runs each of the `years` on a new cluster, and returns the medians.
pub fn measure(options: YearOptions, years: usize) -> Result<Vec<Table>> {
    ensure!(options.releases >= 10, "--releases is {}, but each tenth needs one: use 10 or more", options.releases);
    ensure!(years > 0, "--rounds is 0: use 1 or more");
    // The agents of a year must not inherit the threads of the previous one.
    let outcomes: Vec<Outcome> = (0..years).map(|_| run_year(&Runtime::new()?, options)).collect::<Result<_>>()?;
    let title = format!("{} releases, {} runs, {} restarts", options.releases, options.runs, options.restarts);
    Ok(vec![growth(&title, &outcomes), trend(&outcomes)])
}

fn run_year(runtime: &Runtime, options: YearOptions) -> Result<Outcome> {
    let dir = tempfile::tempdir()?;
    let clock = options.aging.then(|| Clock::new(dir.path(), 3 * JUMP_DAYS)).transpose()?;
    let variables = clock.iter().flat_map(Clock::variables);
    let settings = variables.fold(Options::default().config(NO_LIMITS), |all, (name, value)| all.env(name, value));
    let mut cluster = Cluster::loopback_with(3, 0, &settings)?;
    let fleet = runtime.block_on(Fleet::start(&cluster, AGENTS))?;
    for host in fleet.runtimes() {
        host.script_default(FakeScript {
            start: FakeStart::CompletesJobs,
            exec: FakeExec::Exits(0, String::new()),
            ..FakeScript::default()
        });
    }
    let leader = cluster.leader()?;
    // With ten releases of each project, the first tenth already fills the histories. The timeline needs a hundred.
    let projects = (options.releases / 100).clamp(1, PROJECTS);
    let user = runtime.block_on(User::new(cluster.control(leader).api(), cluster.token(), projects))?;
    let rounds_per_tenth = options.releases.div_ceil(projects * 10);
    let mut year = Year { runtime, cluster: &mut cluster, leader, fleet, user, options, rounds_per_tenth };
    let mut tenths = vec![year.run_tenth(0)?];
    let first = year.at_rest()?;
    for tenth in 1..10 {
        if let (Some(clock), 0) = (&clock, tenth % 3) {
            year.jump(clock, (3 - tenth / 3) * JUMP_DAYS)?;
        }
        tenths.push(year.run_tenth(tenth)?);
    }
    let last = year.at_rest()?;
    ensure!(year.cluster.leader()? == leader, "the leader changed during the measurement");
    year.cluster.wait_same_state()?;
    runtime.block_on(year.fleet.stop());
    Ok(Outcome { at_rest: [first, last], tenths })
}

fn growth(title: &str, years: &[Outcome]) -> Table {
    let mut table = Table::new(&[title, "first tenth", "last tenth", "ratio", "ratio in each round"]);
    for (row, &(title, _)) in years[0].at_rest[0].iter().enumerate() {
        let values = |moment: usize| years.iter().map(move |year| year.at_rest[moment][row].1);
        let ratios = || values(0).zip(values(1)).map(|(first, last)| last / first);
        let medians = [median(values(0)), median(values(1)), median(ratios())].map(cell);
        table.row(once(title.to_owned()).chain(medians).chain([ratios().map(cell).collect::<Vec<_>>().join(", ")]));
    }
    table
}

/// Two values cannot tell a leak from a cache that fills, so this table has all ten.
fn trend(years: &[Outcome]) -> Table {
    let mut table = Table::new(&["under load, in tenth", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10"]);
    for (row, &(title, _)) in years[0].tenths[0].iter().enumerate() {
        let medians = (0..10).map(|tenth| median(years.iter().map(|year| year.tenths[tenth][row].1)));
        table.row(once(title.to_owned()).chain(medians.map(cell)));
    }
    table
}

fn cell(value: f64) -> String {
    format!("{value:.0$}", if value < 20.0 { 2 } else { 0 })
}

impl Year<'_> {
    fn run_tenth(&mut self, tenth: usize) -> Result<Vec<Figure>> {
        let rounds = self.rounds_per_tenth;
        let leader = self.cluster.control(self.leader);
        let mut applies = Vec::new();
        let mut disk = 0;
        let begin = Instant::now();
        for (done, round) in (1..).zip(tenth * rounds..(tenth + 1) * rounds) {
            let share = |total: usize| total * round / (rounds * 10)..total * (round + 1) / (rounds * 10);
            applies.extend(self.runtime.block_on(self.user.release(share(self.options.releases)))?);
            self.runtime.block_on(self.user.start_runs(share(self.options.runs)))?;
            for agent in share(self.options.restarts).map(|number| number % AGENTS) {
                self.fleet.kill(agent..agent + 1)?;
                self.fleet.restart(agent..agent + 1);
            }
            self.runtime.block_on(self.user.wait_until_done())?;
            // The status makes the leader keep a digest of its state, as in a cluster with users.
            self.runtime.block_on(self.user.read("/cluster", 1))?;
            self.fleet.runtimes().iter().for_each(FakeRuntime::forget_history);
            // Each compaction shrinks the database, so a single value would be arbitrary.
            disk = disk.max(size_of_files(leader.data_dir()));
            // In a tenth that is shorter than the retention, the first one would keep fewer finished jobs than all later ones.
            let share = RETENTION.mul_f64(f64::from(done) / rounds as f64).min(ROUND * done);
            std::thread::sleep(share.saturating_sub(begin.elapsed()));
        }
        out::progress(&format!("{} of 10 tenths are complete", tenth + 1));
        Ok(vec![
            ("apply of a release, ms", median_ms(applies)),
            ("leader: private memory, MB", megabytes(leader.memory()?.own)),
            ("leader: largest size on disk, MB", megabytes(disk)),
            ("all agents: private memory, MB", own_megabytes()?),
            ("all agents: threads", std::fs::read_dir("/proc/self/task")?.count() as f64),
        ])
    }

    fn jump(&mut self, clock: &Clock, days_behind: usize) -> Result<()> {
        clock.set(days_behind)?;
        std::thread::sleep(clock::DELAY);
        // The login has expired.
        self.cluster.log_in()?;
        self.cluster.token().clone_into(&mut self.user.token);
        Ok(())
    }

    /// Waits for the retention first, because the number of jobs within it depends on the speed of the machine.
    fn at_rest(&self) -> Result<Vec<Figure>> {
        self.runtime.block_on(self.user.wait_for_retention())?;
        let read = |path| self.runtime.block_on(self.user.read(path, READS)).map(|(times, _)| median_ms(times));
        Ok(vec![
            ("leader: private memory, MB", megabytes(self.cluster.control(self.leader).memory()?.own)),
            ("all agents: private memory, MB", own_megabytes()?),
            ("all agents: disk, MB", megabytes(self.fleet.data_dirs().map(size_of_files).sum())),
            ("list of all deployments, ms", read("/deployments")?),
            ("cluster status, ms", read("/cluster")?),
            ("metrics, ms", read("/metrics")?),
            ("snapshot, MB", megabytes(self.snapshot_size()?)),
            ("restart of a control node, ms", median_ms((0..CONTROL_RESTARTS).map(|_| self.restart()).collect::<Result<_>>()?)),
        ])
    }

    fn snapshot_size(&self) -> Result<u64> {
        let (_, size) = self.runtime.block_on(self.user.read("/cluster/snapshot", 1))?;
        ensure!(size > 0, "the snapshot is empty");
        Ok(size as u64)
    }

    /// The time from the start of a killed follower to its first linearizable read.
    fn restart(&self) -> Result<Duration> {
        let follower = self.cluster.control((self.leader + 1) % self.cluster.controls().len());
        follower.kill9()?;
        let begin = Instant::now();
        follower.start()?;
        let read = async || {
            let mut connection = Connection::open(follower.api()).await?.bearer(self.cluster.token());
            connection.send(hyper::Method::GET, "/namespaces", "").await?.success()
        };
        while let Err(error) = self.runtime.block_on(read()) {
            ensure!(begin.elapsed() < DEADLINE, "the restarted control node does not answer: {error}");
            std::thread::sleep(Duration::from_millis(2));
        }
        Ok(begin.elapsed())
    }
}

fn median_ms(times: Vec<Duration>) -> f64 {
    median(times.into_iter().map(|time| time.as_secs_f64() * 1e3))
}

/// The agents run in this process.
fn own_megabytes() -> Result<f64> {
    Ok(megabytes(Memory::of(std::process::id().try_into()?)?.own))
}

fn megabytes(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}

/// Ignores errors, because the node deletes files meanwhile.
fn size_of_files(dir: &Path) -> u64 {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let sizes =
        entries.map(|entry| entry.metadata().map(|one| if one.is_dir() { size_of_files(&entry.path()) } else { one.len() }));
    sizes.filter_map(Result::ok).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ratio_compares_values_of_the_same_year() {
        let year = |first, last| Outcome { at_rest: [vec![("MB", first)], vec![("MB", last)]], tenths: Vec::new() };
        let table = growth("year", &[year(40.0, 60.0), year(50.0, 50.0), year(60.0, 66.0)]).render();
        let cells: Vec<&str> = table.lines().last().unwrap().trim_matches('|').split('|').map(str::trim).collect();
        assert_eq!(cells, ["MB", "50", "60", "1.10", "1.50, 1.00, 1.10"]);
    }
}
