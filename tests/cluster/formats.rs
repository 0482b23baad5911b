//! Starts ring on the data of each earlier format, and compares it with what the program of that format has shown.
//!
//! `tests/formats/README.md` describes the fixtures.

mod accounts;
mod fixture;
mod lists;
mod nodes;
mod restores;
mod workloads;

use ring_testkit::{Cluster, report};

use self::fixture::{Fixture, archives};
use self::nodes::{Nodes, StartOrder};
use crate::cluster::secret_leaks::{SearchText, find_texts};

/// The oldest format that ring opens.
const FIRST_FORMAT: u64 = 3;
const CASES: [&str; 4] = ["one-killed", "one-stopped", "three-killed", "three-stopped"];

#[test]
fn each_earlier_format_has_each_case() {
    let cluster = Cluster::loopback(1, 0).unwrap();
    let status = cluster.cli().json(["cluster", "status", "-o", "json"]).unwrap();
    let current = status["level"].as_u64().unwrap();
    let present = archives();
    for format in FIRST_FORMAT..current {
        for case in CASES {
            let is_present = present.iter().any(|archive| archive.format == format && archive.case == case);
            assert!(is_present, "format {format} lacks the fixture {case}: run scripts/record-format");
        }
    }
    for archive in present {
        assert!(CASES.contains(&archive.case.as_str()), "no test opens {}", archive.path.display());
    }
}

#[test]
fn a_stopped_host_keeps_its_data() {
    check_each_format("one-stopped", |_| StartOrder::Together);
}

#[test]
fn a_killed_host_keeps_its_data() {
    check_each_format("one-killed", |_| StartOrder::Together);
}

#[test]
fn three_stopped_control_nodes_keep_their_data() {
    check_each_format("three-stopped", |format| if format % 2 == 0 { StartOrder::Together } else { StartOrder::ShortestLogLate });
}

#[test]
fn three_killed_control_nodes_agree_on_all_acknowledged_writes() {
    check_each_format("three-killed", |format| if format % 2 == 0 { StartOrder::LongestLogLate } else { StartOrder::Together });
}

fn check_each_format(case: &str, order_of: fn(u64) -> StartOrder) {
    let selected: Vec<_> = archives().into_iter().filter(|archive| archive.case == case).collect();
    assert!(!selected.is_empty(), "no fixture has the case {case}");
    for archive in selected {
        report::line(&format!("opening {}", archive.path.display()));
        let fixture = Fixture::unpack(&archive);
        check_data_directories(&fixture, order_of(archive.format));
        restores::the_snapshot_becomes_a_new_cluster(&fixture);
    }
}

fn check_data_directories(fixture: &Fixture, order: StartOrder) {
    let config = [SearchText::new("a config", "kept in the volume")];
    let readable = || find_texts(&fixture.path("nodes/c1/store"), &config);
    assert!(!readable().is_empty(), "the earlier formats have no encryption");
    let nodes = Nodes::start(fixture, order);
    let ring = &nodes.ring;
    lists::assert_as_shown(fixture, ring, &fixture.listed_kinds());
    accounts::assert_same_logins(fixture, ring);
    workloads::finished_jobs_have_their_verdict(fixture, ring);
    workloads::the_undelivered_exit_status_arrives(fixture, ring);
    workloads::the_last_applied_job_runs(fixture, ring);

    let before = workloads::wait_settled(fixture, ring);
    workloads::apply_unchanged_manifests(fixture, ring);
    // These jobs also prove that the planner has seen the applies.
    workloads::secrets_reach_jobs(fixture, ring, &fixture.shown["secrets"], fixture.text("agent"));
    assert_eq!(workloads::wait_settled(fixture, ring), before, "an unchanged apply has changed something");
    assert!(readable().is_empty(), "the migration has left readable data: {:?}", readable());

    restores::assert_volume_content(fixture, ring, "test/notes");
    restores::the_backup_becomes_a_volume(fixture, ring);
    nodes.wait_same_state();
}
