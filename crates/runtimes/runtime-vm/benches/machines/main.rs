//! Measures the overhead of the runtime compared with its VMM alone.
//!
//! Both use the same kernel, initramfs and devices, and take turns in one run. The kernel is minimal (see `tests/tiny`), so that the guest
//! does not hide the overhead.
//!
//! Start it with `cargo bench -p ring-runtime-vm`. It has the same requirements as `tests/tiny`. Arguments after `--` change the
//! numbers.

// Errors of a VMM panic and fail the run.
#![allow(clippy::unwrap_used)]

mod hand;
mod memory;
mod ours;

// These files are shared with the other benchmarks.
#[allow(dead_code, unreachable_pub, unused_imports)]
#[path = "../../../../../benches/src/machine.rs"]
mod machine;
#[allow(dead_code, unreachable_pub, unused_imports)]
#[path = "../../../../../benches/src/out.rs"]
mod out;
#[allow(dead_code, unreachable_pub, unused_imports)]
#[path = "../../../../../benches/src/stats.rs"]
mod stats;
#[allow(dead_code, unreachable_pub, unused_imports)]
#[path = "../../../../../benches/src/table.rs"]
mod table;
#[path = "../../tests/tiny/vmm.rs"]
#[allow(dead_code, reason = "the benchmark uses only the kernel and the program")]
mod tiny;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Parser;
use futures::future::join_all;

use hand::{ConfigMethod, DirectVmm};
use ours::RingRuntime;
use stats::{Times, median, ms};
use table::Table;

/// Measure micro-VMs, compared with their VMM alone
#[derive(Debug, Parser)]
#[command(name = "machines")]
struct Arguments {
    /// Number of starts of a single machine
    #[arg(long, default_value_t = 100)]
    times: usize,
    /// Number of concurrent machines
    #[arg(long, default_value_t = 50)]
    machines: usize,
    /// Number of rounds with concurrent machines
    #[arg(long, default_value_t = 9)]
    rounds: usize,
    /// Argument that `cargo bench` adds to all benchmarks
    #[arg(long, hide = true)]
    bench: bool,
}

/// Files that all machines use.
#[derive(Clone, Debug)]
struct VmFiles {
    program: PathBuf,
    kernel: PathBuf,
    initramfs: PathBuf,
    disk: PathBuf,
}

/// Memory of a guest in bytes.
const MEMORY: u64 = 64 << 20;

/// The guest runs until it is stopped.
const CMDLINE: &str = "exit=0 stay";

/// Measured times of one method.
#[derive(Clone, Debug, Default)]
struct Timings {
    running: Vec<Duration>,
    gone: Vec<Duration>,
}

fn main() {
    let mut arguments = Arguments::parse();
    if !arguments.bench {
        // `cargo test` also runs this benchmark.
        (arguments.times, arguments.machines, arguments.rounds) = (2, 2, 1);
    }
    let Some(program) = tiny::usable() else { return };
    let dir = tempfile::tempdir().unwrap();
    let Some(kernel) = tiny::kernel(dir.path()) else { return };
    let disk = dir.path().join("root.ext4");
    std::fs::write(&disk, vec![0; 1 << 20]).unwrap();
    let machine = machine::Machine::inspect().unwrap();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    let tables = runtime.block_on(measure(program, kernel, disk, &arguments));
    out::line(&machine.describe().unwrap());
    for table in tables {
        out::line(&format!("\n{}", table.render()));
    }
}

async fn measure(program: PathBuf, kernel: PathBuf, disk: PathBuf, arguments: &Arguments) -> [Table; 3] {
    let ours = RingRuntime::open(&program, &kernel, &disk).await;
    let booted = &VmFiles { program, kernel, initramfs: ours.initramfs().await, disk };
    let one = one(&ours, booted, arguments.times).await;
    let many = many(&ours, booted, arguments).await;
    [one, many, memory::measure(&ours, booted, arguments.machines).await]
}

/// Measures single machines. The methods take turns.
async fn one(ours: &RingRuntime, booted: &VmFiles, times: usize) -> Table {
    let (mut own, mut api, mut line) = (Timings::default(), Timings::default(), Timings::default());
    for round in 0..times {
        out::progress(&format!("one machine, {} of {times}", round + 1));
        // The kernel still works for the previous machine, so each method follows each other one.
        let mut methods = [(None, &mut own), (Some(ConfigMethod::Api), &mut api), (Some(ConfigMethod::CommandLine), &mut line)];
        methods.swap(1, 1 + round % 2);
        for (how, taken) in methods {
            let Some(how) = how else {
                let (running, job) = ours.start().await;
                taken.add(running, ours.stop(&job).await);
                continue;
            };
            let booted = booted.clone();
            let (running, gone) = blocking(move || {
                let (running, machine) = DirectVmm::start(&booted, how);
                (running, machine.stop())
            })
            .await;
            taken.add(running, gone);
        }
    }
    let mut table =
        Table::new(&["one machine", "ring", "VMM with API", "VMM with command line", "ring / API", "ring / command line"]);
    type Of = fn(&Timings) -> &Vec<Duration>;
    let rows: [(&str, Of); 2] =
        [("from start to running", |taken| &taken.running), ("from stop to removal", |taken| &taken.gone)];
    for (name, of) in rows {
        let (own, api, line) = (of(&own), of(&api), of(&line));
        table.row([name.to_owned(), format_times(own), format_times(api), format_times(line), ratio(own, api), ratio(own, line)]);
        table.compare(&format!("one machine, {name}"), "Cloud Hypervisor alone", median_ratio(own, api).recip());
    }
    table
}

/// Measures concurrent machines. The methods take turns.
async fn many(ours: &RingRuntime, booted: &VmFiles, arguments: &Arguments) -> Table {
    let machines = arguments.machines;
    let (mut own, mut api) = (Timings::default(), Timings::default());
    for round in 0..arguments.rounds {
        out::progress(&format!("{machines} concurrent machines, {} of {}", round + 1, arguments.rounds));
        let begun = Instant::now();
        let jobs: Vec<_> = join_all((0..machines).map(|_| ours.start())).await;
        let running = begun.elapsed();
        let begun = Instant::now();
        join_all(jobs.iter().map(|(_, job)| ours.stop(job))).await;
        own.add(running, begun.elapsed());

        let begun = Instant::now();
        let started = (0..machines).map(|_| {
            let booted = booted.clone();
            blocking(move || DirectVmm::start(&booted, ConfigMethod::Api).1)
        });
        let started = join_all(started).await;
        let running = begun.elapsed();
        let begun = Instant::now();
        join_all(started.into_iter().map(|machine| blocking(move || machine.stop()))).await;
        api.add(running, begun.elapsed());
    }
    let heading = format!("{machines} concurrent machines");
    let mut table = Table::new(&[&heading, "ring", "VMM with API", "ring / API"]);
    for (name, own, api) in
        [("until all are running", &own.running, &api.running), ("until all are removed", &own.gone, &api.gone)]
    {
        table.row([name.to_owned(), format_times(own), format_times(api), ratio(own, api)]);
        table.compare(&format!("{machines} machines, {name}"), "Cloud Hypervisor alone", median_ratio(own, api).recip());
    }
    table
}

impl Timings {
    fn add(&mut self, running: Duration, gone: Duration) {
        self.running.push(running);
        self.gone.push(gone);
    }
}

/// Formats the median and the maximum.
fn format_times(times: &[Duration]) -> String {
    let times = Times::new(times.to_vec());
    format!("{} ({})", ms(times.median()), ms(times.max()))
}

fn ratio(of: &[Duration], to: &[Duration]) -> String {
    format!("{:.2}", median_ratio(of, to))
}

/// Returns the median of the ratios of all rounds.
fn median_ratio(of: &[Duration], to: &[Duration]) -> f64 {
    median(of.iter().zip(to).map(|(of, to)| of.as_secs_f64() / to.as_secs_f64()))
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.unwrap()
}
