//! Checks the volume, the backup and the snapshot of a fixture.

use ring_testkit::command::{command, run};
use ring_testkit::flags::Role;
use ring_testkit::work::IN_TIME;
use ring_testkit::{RingCli, ports, wait};

use super::fixture::Fixture;
use super::{lists, nodes, workloads};

/// The kinds of objects that a restore changes: it has other hosts, and suspends backups.
const CHANGED_BY_A_RESTORE: [&str; 3] = ["node", "volume", "backup target"];

/// An export needs no root, unlike a job that mounts the volume.
pub(super) fn assert_volume_content(fixture: &Fixture, ring: &RingCli, volume: &str) {
    let export = fixture.path(&format!("{}.tar", volume.replace('/', "-")));
    ring.ok(["volume", "export", volume, export.to_str().unwrap()]).unwrap();
    let files = run(command("tar", ["--extract", "--to-stdout", "--file", export.to_str().unwrap()])).unwrap();
    assert_eq!(files.ok().unwrap(), fixture.text("volume_content"), "{volume}");
}

pub(super) fn the_backup_becomes_a_volume(fixture: &Fixture, ring: &RingCli) {
    if !fixture.listed_kinds().contains(&"backup target") {
        return;
    }
    // The files of the backup belong to root, and a restore sets their owner.
    if !rustix::process::geteuid().is_root() {
        return ring_guard::skip("only root can restore the backups of the fixtures; all other checks run");
    }
    let folder = fixture.path("backups");
    ring.ok(["backup", "target", "create", "disk", "--replace", "--path", folder.to_str().unwrap()]).unwrap();
    ring.line("volume restore test/notes --to restored").unwrap().ok().unwrap();
    assert_volume_content(fixture, ring, "test/restored");
}

pub(super) fn the_snapshot_becomes_a_new_cluster(fixture: &Fixture) {
    let ports = ports::free(2).unwrap();
    let host = [nodes::node(fixture, "restored", Role::Standalone, Some((ports[0], ports[1])))];
    let [node] = &host;
    let line = format!(
        "cluster snapshot restore snapshot --keep-access --secret-key-file nodes/c1/secret-key --name restored \
         --advertise {} --api-listen {}",
        node.cluster_address(),
        node.api()
    );
    node.cli().clone().in_dir(&fixture.path("")).line(&line).unwrap().ok().unwrap();
    node.start().unwrap();
    node.wait_ready().unwrap();

    let ring = nodes::admin_cli(fixture, &host);
    let mut kinds = fixture.listed_kinds();
    kinds.retain(|kind| !CHANGED_BY_A_RESTORE.contains(kind));
    lists::assert_as_shown(fixture, &ring, &kinds);
    workloads::finished_jobs_have_their_verdict(fixture, &ring);
    let own_node = wait::eventually(IN_TIME, "the agent of the restored host", || {
        let all = lists::list(&ring, "node");
        Ok(all.into_iter().find(|one| one["status"] == "ready" && one["control_node"].is_string()))
    });
    let secrets = &fixture.shown["secrets_in_snapshot"];
    workloads::secrets_reach_jobs(fixture, &ring, secrets, own_node.unwrap()["name"].as_str().unwrap());
}
