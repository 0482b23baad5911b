//! Simulates databases on hosts that are partly broken, cloned, wiped, restored or pruned. `RING_SIM_HOST_SEEDS=N` sets the number
//! of histories.

use ring_testkit::sim::{HostHistory, Mutation, run_broken_hosts};

use super::{finds_in, seeds, simulate};

const SEEDS: u64 = 100;

#[test]
fn broken_hosts_lose_no_data_and_stop_no_service() {
    let all = simulate(&seeds("RING_SIM_HOST_SEEDS", SEEDS), run_broken_hosts);
    type Count = fn(&HostHistory) -> u64;
    // Each event has its lowest number in 100 histories, because a history without events proves nothing.
    let events: [(&str, Count, u64); 9] = [
        ("defects", |one| one.defects, 300),
        ("lost engines", |one| one.lost_runtimes, 50),
        ("clones", |one| one.clones, 50),
        ("wipes", |one| one.wipes, 50),
        ("restores", |one| one.restores, 50),
        ("completed updates", |one| one.summary.updated, 200),
        ("starts with data", |one| one.starts_with_data, 300),
        ("blocked starts", |one| one.blocked_starts, 10),
        ("empty starts", |one| one.empty_starts, 10),
    ];
    for (name, count, least) in events {
        let (sum, histories) = (all.iter().map(count).sum::<u64>(), all.len() as u64);
        println!("{histories} histories: {sum} {name}");
        assert!(histories < 100 || super::pace() > 1 || 100 * sum >= least * histories, "too few {name}");
    }
}

fn finds(mutation: Mutation, expected: &str) {
    finds_in(run_broken_hosts, mutation, expected);
}

#[test]
fn a_slot_that_moves_away_from_its_data_is_found() {
    finds(Mutation::ForgetSlotHomes, "starts without its data");
}

#[test]
fn a_pruned_volume_that_is_created_again_is_found() {
    finds(Mutation::RecreateMissingData, "starts without its data");
}

#[test]
fn an_agent_that_deletes_the_volume_of_a_slot_is_found() {
    finds(Mutation::KeepNoVolumes, "no operator has deleted it");
}

#[test]
fn a_second_writer_is_found() {
    finds(Mutation::IgnoreHold, "two processes write");
}

#[test]
fn a_dead_instance_that_stays_ready_is_found() {
    finds(Mutation::WatchOnlyWithEngine, "is ready, but its process has been dead");
}

#[test]
fn an_engine_that_blocks_updates_forever_is_found() {
    finds(Mutation::NeverLoseRuntime, "the update does not complete");
}

#[test]
fn retries_on_a_node_where_each_start_fails_are_found() {
    finds(Mutation::IgnoreFailedStarts, "with StartsFail on host");
}

#[test]
fn placements_on_a_full_disk_are_found() {
    finds(Mutation::IgnoreDiskPressure, "with EngineDiskFull on host");
}

#[test]
fn a_clone_that_reports_the_end_of_a_running_instance_is_found() {
    finds(Mutation::AdmitEachHost, "its end is known");
}
