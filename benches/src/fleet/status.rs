//! Measures how the time of `ring status` grows with the number of running workers.

use anyhow::Result;
use ring_testkit::Cluster;
use tokio::runtime::Runtime;

use super::agents::Fleet;
use super::indexes::with_fleet;
use super::{JOBS, Run, deployment};
use crate::history::time_command;
use crate::out;
use crate::ring::NAMESPACE;
use crate::stats::ms;
use crate::table::Table;

const SIZES: [usize; 2] = [1_000, 10_000];
const ROUNDS: usize = 41;

/// Returns the median times of the whole command.
pub fn measure(runtime: &Runtime) -> Result<Table> {
    with_fleet(runtime, |cluster: &Cluster, fleet: &mut Fleet| {
        let run = Run { cluster, runtime, fleet: &*fleet, leader: cluster.leader()? };
        let (mut table, mut count, mut first) = (Table::new(&["running workers", "ring status", "ratio"]), 0, None);
        for size in SIZES {
            out::progress(&format!("starting {size} workers"));
            while count < size {
                let workers: Vec<_> =
                    (count..count + JOBS).map(|number| deployment(&format!("w{number}"), "worker", 1)).collect();
                run.apply(&workers)?;
                count += JOBS;
            }
            run.wait_for_count("ring_deployments", "running", size)?;
            // A worker is checked in more detail until the end of its observation.
            cluster.cli().ok(["deployment", "wait", &format!("w{}", size - 1), "-n", NAMESPACE])?;
            cluster.wait_same_state()?;
            let time = time_command(cluster, "status", ROUNDS)?;
            table.row([size.to_string(), ms(time), format!("{:.2}", time.div_duration_f64(*first.get_or_insert(time)))]);
        }
        Ok(table)
    })
}
