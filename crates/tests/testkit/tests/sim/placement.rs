//! Simulates `replicas: all`, placement groups and `restart.on`. `RING_SIM_PLACEMENT_SEEDS=N` sets the number of histories.

use ring_testkit::sim::{Options, Summary, run_placement};

use super::number;

const SEEDS: u64 = 40;

#[test]
fn updates_keep_their_placement_while_nodes_change() {
    let count = number("RING_SIM_PLACEMENT_SEEDS").unwrap_or(SEEDS);
    let seeds = number("RING_SIM_SEED").map_or(0..count, |seed| seed..seed + 1);
    let all: Vec<_> =
        seeds.map(|seed| run_placement(Options::of(seed)).unwrap_or_else(|violation| panic!("{violation}"))).collect();
    // A history without events proves nothing.
    let counts: [fn(&Summary) -> u64; 4] = [|s| s.updated, |s| s.update_failed, |s| s.drained, |s| s.lost];
    let sums = counts.map(|count| all.iter().map(count).sum::<u64>());
    assert!(all.len() < SEEDS as usize || sums.iter().all(|sum| *sum >= 5), "{sums:?}");
}
