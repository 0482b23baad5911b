//! Measures the private memory of idle control nodes and agents, which the kernel cannot reclaim.

use std::time::{Duration, Instant};

use anyhow::Result;
use ring_testkit::{Cluster, RingNode, wait};

use crate::out;
use crate::table::Table;

/// The memory is stable if it changes by less than [`CHANGE`] for this time. jemalloc keeps free pages for up to 20 seconds.
const STABLE_TIME: Duration = Duration::from_secs(30);
const CHANGE: f64 = 0.01;
const DEADLINE: Duration = Duration::from_mins(2);

/// Starts three control nodes and an agent, and waits until their memory is stable. Returns the table.
pub fn measure() -> Result<Table> {
    let cluster = Cluster::loopback(3, 1)?;
    let mut table = Table::new(&["idle process", "private memory"]);
    let leader = cluster.leader()?;
    for (index, node) in cluster.controls().iter().enumerate() {
        let role = if index == leader { "control node, leader" } else { "control node, follower" };
        row(&mut table, role, stable_memory(node)?);
    }
    row(&mut table, "agent", stable_memory(cluster.agent(0))?);
    Ok(table)
}

fn row(table: &mut Table, what: &str, private: u64) {
    table.row([what.to_owned(), mb(private)]);
}

/// Waits for stable memory and returns its size.
fn stable_memory(node: &RingNode) -> Result<u64> {
    out::progress(&format!("waiting for stable memory of {}", node.name()));
    let mut since = (Instant::now(), node.memory()?.own);
    wait::eventually(DEADLINE, "stable memory", || {
        let memory = node.memory()?.own;
        if (memory as f64 / since.1 as f64 - 1.0).abs() > CHANGE {
            since = (Instant::now(), memory);
        }
        Ok((since.0.elapsed() >= STABLE_TIME).then_some(memory))
    })
}

fn mb(bytes: u64) -> String {
    format!("{:.1} MB", bytes as f64 / 1e6)
}
