//! `scale`: measures clusters of real processes and prints tables of figures.
//!
//! To run all measurements, use `scripts/figures`. To run a part, append for example `commits --rounds 5`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Parser, ValueEnum};
use ring_benches::commits;
use ring_benches::fleet::{self, FleetOptions};
use ring_benches::load::LoadDurations;
use ring_benches::machine::Machine;
use ring_benches::table::Table;
use ring_benches::year::{self, YearOptions};
use ring_benches::{
    etcd::Etcd, failover, history, images, ingress, jobs, logins, memory, network, out, overload, pipelines, search, services,
    setup, start, swarm, volumes,
};
use tokio::runtime::Runtime;

/// The agents of the fleet run in this process, so it uses the allocator of `ring`.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// A measurement, or a group of measurements.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Figure {
    /// Replicated commits per second, compared with etcd
    Commits,
    /// Time from an apply to a running container, compared with `docker run` (needs root)
    Start,
    /// Memory of idle processes
    Memory,
    /// Time from a failure of the leader to the next successful write, compared with etcd (needs root)
    Failover,
    /// Time from an apply to the final status of a job
    Jobs,
    /// The exchange of the ID token of a job
    Logins,
    /// Throughput with many agents
    Fleet,
    /// Throughput, refusals and elections at ten times the load that the cluster can commit
    Overload,
    /// Costs of a parallel job for each index, and its results after killed agents and leaders
    Indexes,
    /// Latencies, restart time, snapshot, memory and disk in the first and the last tenth of a year of use
    Year,
    /// Jobs and services, compared with Docker Swarm (needs root)
    Swarm,
    /// 50 replicas, compared with the Docker API and with Docker Swarm; six rounds or more show the uncertainty (needs root)
    Batch,
    /// The cluster network, compared with plain TCP, VXLAN and wireguard-go (needs root)
    Network,
    /// The ingress, compared with nginx, HAProxy and Caddy (needs root)
    Ingress,
    /// Time from a changed line to the new version, compared with `docker compose up` (needs root, Compose and HAProxy)
    Deploy,
    /// A rolling update under load, compared with Docker Swarm (needs root and HAProxy)
    Update,
    /// Costs of canary weights, and the time until a bad version loses its traffic, compared with Docker Swarm (needs the same)
    Canary,
    /// A search in the output on three nodes, compared with `docker service logs | grep` (needs root)
    Search,
    /// Costs of the usage history with 100 containers, and a query for a week (needs root)
    History,
    /// Time of `ring status` with 1,000 and with 10,000 workers
    Status,
    /// Time from three empty servers to an answer over HTTPS (needs root and Pebble)
    Setup,
    /// Backup, restore and move of a volume, compared with restic and rsync (needs root)
    Volumes,
    /// Deployment of a changed image, compared with `docker push` and `docker pull` (needs root and docker-registry)
    Images,
    /// Output of `ring run` and artifacts, compared with `docker run` and with tar through ssh (needs root and sshd)
    Pipelines,
}

/// Measure clusters of `ring` processes on this machine
#[derive(Debug, Parser)]
#[command(name = "scale")]
struct Arguments {
    /// Measurements to run [default: all]
    figures: Vec<Figure>,
    /// Numbers of concurrent clients
    #[arg(long, value_delimiter = ',', default_value = "1,64,1000")]
    clients: Vec<usize>,
    /// Seconds of each measurement of commits and of idle agents
    #[arg(long, default_value_t = 8)]
    seconds: u64,
    /// Number of measurements of commits, fleets, years, transfers, proxies and the cases with Swarm; the median counts
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Do not measure etcd
    #[arg(long)]
    no_etcd: bool,
    /// Also measure the JSON interface of etcd
    #[arg(long)]
    etcd_json: bool,
    /// Encrypt the connections between the members of etcd, as ring does
    #[arg(long)]
    etcd_peer_tls: bool,
    /// Number of times to kill the leader
    #[arg(long, default_value_t = 50)]
    kills: usize,
    /// Number of jobs through the API, and again through the command line
    #[arg(long, default_value_t = 100)]
    jobs: usize,
    /// Number of containers for each method
    #[arg(long, default_value_t = 30)]
    starts: usize,
    /// Numbers of simulated agents
    #[arg(long, value_delimiter = ',', default_value = "200,2000,10000")]
    agents: Vec<usize>,
    /// Numbers of simulated agents with a round trip of 20 ms between all hosts (needs root); 0 omits them
    #[arg(long, value_delimiter = ',', default_value = "2000")]
    distant_agents: Vec<usize>,
    /// Number of instances that each simulated agent starts
    #[arg(long, default_value_t = 10)]
    instances: usize,
    /// Number of jobs that the simulated agents run
    #[arg(long, default_value_t = 5_000)]
    fleet_jobs: usize,
    /// Number of releases in the year, and of jobs with new names
    #[arg(long, default_value_t = 3_000)]
    releases: usize,
    /// Number of runs of schedules in the year
    #[arg(long, default_value_t = 100_000)]
    runs: usize,
    /// Number of restarts of agents in the year
    #[arg(long, default_value_t = 1_000)]
    restarts: usize,
    /// Advance the clocks of the control nodes during the year, so that the timeline loses old entries (needs libfaketime)
    #[arg(long)]
    aging: bool,
    /// Proxies to compare
    #[arg(long, value_delimiter = ',', value_parser = ingress::PROXIES, default_values = ingress::PROXIES)]
    proxies: Vec<String>,
    /// Kinds of traffic through the proxies
    #[arg(long, value_delimiter = ',', value_parser = ingress::TRAFFIC, default_values = ingress::TRAFFIC)]
    traffic: Vec<String>,
    /// Number of replicas in the rolling update
    #[arg(long, default_value_t = 20)]
    replicas: usize,
    /// Number of replicas that the rolling update replaces at the same time
    #[arg(long, default_value_t = 5)]
    parallelism: usize,
    /// Requests per second during the rolling update and the bad canary
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// Number of short measurements of each route for the costs of canary weights
    #[arg(long, default_value_t = 40)]
    slices: usize,
    /// Megabytes of output for the search
    #[arg(long, default_value_t = 500)]
    megabytes: usize,
    /// Mebibytes in the volume; the temporary folder needs five times as much
    #[arg(long, default_value_t = 2048)]
    volume_mib: u64,
    /// Number of files in the volume
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..))]
    volume_files: u64,
    /// Megabytes of the image; the temporary folder needs ten times as much
    #[arg(long, default_value_t = 500)]
    image_mb: u64,
    /// Run as an instance of the measured service
    #[arg(long, hide = true)]
    serve: bool,
    /// Run a part of the simulated agents
    #[arg(long, hide = true)]
    run_agents: bool,
    /// An argument that `cargo bench` adds for every benchmark
    #[arg(long, hide = true)]
    bench: bool,
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    // The simulated agents return free memory like real ones.
    #[cfg(feature = "jemalloc")]
    tikv_jemalloc_ctl::background_thread::write(true).map_err(anyhow::Error::msg)?;
    if arguments.run_agents {
        return fleet::run_agents();
    }
    if arguments.serve {
        return services::server::run();
    }
    let machine = Machine::inspect()?;
    let binary = ring_testkit::cli::binary()
        .context("the release build is missing: run `cargo build --release --features jemalloc` first")?;
    let runtime = Runtime::new()?;
    let mut failed = Vec::new();
    for &figure in Figure::value_variants() {
        if arguments.figures.is_empty() || arguments.figures.contains(&figure) {
            match measure(figure, &runtime, &arguments) {
                Ok(tables) => {
                    for table in tables {
                        out::line(&format!("{}\n", table.render()));
                    }
                }
                Err(error) => {
                    out::progress(&format!("{figure:?} failed: {error:?}"));
                    failed.push(figure);
                }
            }
        }
    }
    out::line(&machine.describe()?);
    out::line(&format!("ring: {}", binary.display()));
    // Most measurements need no etcd, and the others have already reported that it is missing.
    if let (false, Ok(version)) = (arguments.no_etcd, Etcd::version()) {
        out::line(&format!(
            "etcd: {version}, connections between members: {}",
            if arguments.etcd_peer_tls { "TLS" } else { "not encrypted" }
        ));
    }
    ensure!(failed.is_empty(), "these measurements failed: {failed:?}");
    Ok(())
}

fn measure(figure: Figure, runtime: &Runtime, arguments: &Arguments) -> Result<Vec<Table>> {
    out::progress(&format!("measuring {figure:?}"));
    Ok(match figure {
        Figure::Commits => vec![commits::measure(runtime, &commit_options(arguments))?],
        Figure::Start => start::measure(runtime, arguments.starts)?.into_iter().collect(),
        Figure::Memory => vec![memory::measure()?],
        Figure::Failover => failover::measure(runtime, arguments.kills, !arguments.no_etcd)?,
        Figure::Logins => vec![logins::measure(runtime, arguments.jobs)?],
        Figure::Jobs => vec![jobs::measure(runtime, arguments.jobs)?],
        Figure::Swarm => swarm::measure(runtime, arguments.rounds)?,
        Figure::Batch => swarm::measure_batch(runtime, arguments.rounds)?.into_iter().collect(),
        Figure::Network => network::measure(arguments.rounds)?,
        Figure::Ingress => ingress::measure(&arguments.proxies, &arguments.traffic, arguments.rounds)?.into_iter().collect(),
        Figure::Fleet => vec![fleet::measure(runtime, &fleet_options(arguments))?],
        Figure::Overload => vec![overload::measure(runtime, commit_options(arguments).durations, arguments.rounds)?],
        Figure::Deploy => services::compose::measure(arguments.rounds)?.into_iter().collect(),
        Figure::Indexes => fleet::indexes::measure(runtime)?,
        Figure::Year => {
            let &Arguments { releases, runs, restarts, aging, .. } = arguments;
            year::measure(YearOptions { releases, runs, restarts, aging }, arguments.rounds)?
        }
        Figure::Update => services::update::measure(&service_options(arguments))?.into_iter().collect(),
        Figure::Canary => services::canary::measure(&service_options(arguments), arguments.slices)?,
        Figure::Volumes => volumes::measure(arguments.volume_mib, arguments.volume_files, arguments.rounds)?,
        Figure::Images => images::measure(arguments.image_mb, arguments.rounds)?.into_iter().collect(),
        Figure::Pipelines => pipelines::measure(arguments.volume_mib, arguments.rounds)?.into_iter().collect(),
        Figure::History => history::measure(arguments.rounds)?.into_iter().collect(),
        Figure::Setup => setup::measure()?.into_iter().collect(),
        Figure::Status => vec![fleet::status::measure(runtime)?],
        Figure::Search => search::measure(arguments.megabytes, arguments.rounds)?.into_iter().collect(),
    })
}

fn service_options(arguments: &Arguments) -> services::Options {
    let &Arguments { replicas, parallelism, rate, rounds, .. } = arguments;
    services::Options { replicas, parallelism, rate, rounds, has_http_check: false }
}

fn fleet_options(arguments: &Arguments) -> FleetOptions {
    FleetOptions {
        agents: arguments.agents.clone(),
        distant_agents: arguments.distant_agents.clone(),
        instances: arguments.instances,
        jobs: arguments.fleet_jobs,
        idle: Duration::from_secs(arguments.seconds),
        rounds: arguments.rounds,
    }
}

fn commit_options(arguments: &Arguments) -> commits::Options {
    commits::Options {
        clients: arguments.clients.clone(),
        durations: LoadDurations { warm_up: Duration::from_secs(2), measured: Duration::from_secs(arguments.seconds) },
        rounds: arguments.rounds,
        etcd: !arguments.no_etcd,
        etcd_json: arguments.etcd_json,
        etcd_peer_tls: arguments.etcd_peer_tls,
    }
}
