//! Measures the planner and the state machine in memory with a very large cluster.
//!
//! The benchmark uses one thread. Long durations are processor time, so other load on the machine has little effect. Short ones
//! are medians of the elapsed time.
//!
//! `cargo bench -p ring-planner` measures 10,000 nodes and 1,000,000 instances. Arguments after `--` select other sizes.

// Errors of the planner and the state end the benchmark with a panic.
#![allow(clippy::unwrap_used)]

mod change;
mod entries;
mod fill;
mod lookups;
mod process;
mod world;

// The output of the other benchmarks uses the same modules.
#[allow(dead_code, unreachable_pub, unused_imports)]
#[path = "../../../../../benches/src/out.rs"]
mod out;
#[allow(dead_code, unreachable_pub, unused_imports)]
#[path = "../../../../../benches/src/stats.rs"]
mod stats;
#[allow(dead_code, unreachable_pub, unused_imports)]
#[path = "../../../../../benches/src/table.rs"]
mod table;

use clap::Parser;

use world::World;

/// Measure the planner and the state of a large cluster in memory
#[derive(Debug, Parser)]
#[command(name = "planner")]
struct Arguments {
    /// Number of nodes
    #[arg(long, default_value_t = 10_000)]
    nodes: u32,
    /// Deployments of the largest cluster; smaller clusters have a tenth and a hundredth of them
    #[arg(long, default_value_t = 100_000)]
    deployments: u32,
    /// Instances of each deployment
    #[arg(long, default_value_t = 10)]
    replicas: u32,
    /// Number of measurements for each value
    #[arg(long, default_value_t = 301)]
    times: usize,
    /// Argument that `cargo bench` adds to every benchmark
    #[arg(long, hide = true)]
    bench: bool,
}

fn main() {
    let mut arguments = Arguments::parse();
    if !arguments.bench {
        // Without `cargo bench`, a small run tests the benchmark.
        (arguments.nodes, arguments.deployments, arguments.times) = (200, 1_000, 3);
    }
    let Arguments { nodes, deployments, replicas, times, .. } = arguments;
    out::progress(&format!("{nodes} nodes, {deployments} deployments of {replicas}"));
    let empty = World::with_nodes(nodes);
    let (large, filled) = fill::measure(&empty, deployments, replicas);
    let mut tables = vec![filled];
    let mut worlds: Vec<World> = [deployments / 100, deployments / 10]
        .into_iter()
        .map(|fewer| {
            out::progress(&format!("smaller cluster with {fewer} deployments"));
            fill::fill(&empty, fewer, replicas)
        })
        .collect();
    worlds.push(large);
    for world in &mut worlds {
        world.add_records();
    }
    out::progress("searches");
    tables.push(fill::searches(worlds.last_mut().unwrap(), times));
    out::progress("one change");
    tables.push(change::measure(&mut worlds, times));
    out::progress("entries");
    tables.push(entries::measure(worlds.last().unwrap(), times));
    out::progress("lookups");
    tables.push(lookups::measure(&worlds, times));
    for table in tables {
        out::line(&format!("{}\n", table.render()));
    }
}
