//! Tests when backups are due, late and checked.

use ring_planner::backups::{Backups, backup_work};
use ring_planner::transfers::next_transfers;
use ring_state::{BackupCommand, Bootstrap, Command, NewIncarnation, ReplaceDeployment, TransferCommand, TransferWork};
use ring_types::TransferPhase::{Copying, Failed, Succeeded};
use ring_types::{BackupLocation, BackupMode, BackupPolicy, ClusterId, DeploymentId, Span, Specification, TransferId, UserId};

use crate::volume_world::{assert_refused, members, single};
use crate::world::{World, name};

const MINUTE: u64 = 60;
const DAY: u64 = 24 * 60 * MINUTE;

fn policy() -> BackupPolicy {
    BackupPolicy { schedule: Some("@daily".into()), ..BackupPolicy::new("offsite".into(), BackupMode::Pause) }
}

fn with_policy() -> Specification {
    let mut spec = members(2, "v1");
    spec.volumes[0].backup = Some(Box::new(policy()));
    spec
}

fn put_target(path: &str) -> BackupCommand {
    BackupCommand::PutTarget {
        name: name("offsite"),
        location: BackupLocation::Folder { path: path.into() },
        sealed: Vec::new(),
        replace: true,
        options: None,
    }
}

/// Returns at the first scheduled time.
fn world() -> World {
    let mut world = World::running(members(2, "v1"), 3);
    let before = world.slots()[&1].id;
    assert_refused(world.deploy(with_policy()), "backup.target 'offsite' does not exist");
    world.attempt(put_target("/a")).unwrap();
    world.deploy(with_policy()).unwrap();
    world.run_for(3);
    assert_eq!((world.slots()[&1].id, status(&world, 0)), (before, (false, false, String::new())), "a policy restarts nothing");
    world.now = policy().times().unwrap().calendar().unwrap().next_after(world.now).unwrap();
    world
}

#[test]
fn the_first_target_protects_the_cluster_and_each_volume_without_an_own_choice() {
    let mut spec = single(&["data", "cache"]);
    spec.volumes[1].no_backup = true;
    let mut world = World::running(spec, 1);
    let is_due = |world: &World, volume: &str| {
        Backups::of_volume(&world.state, &world.named_volume(volume))
            .is_some_and(|one| one.is_due(world.now + Span::seconds(60 * MINUTE)))
    };
    assert!(!is_due(&world, "data"));
    world.attempt(put_target("/a")).unwrap();
    assert_eq!([is_due(&world, "data"), is_due(&world, "cache")], [true, false]);
    let target = world.state.default_backup_target().unwrap();
    assert!(target.snapshot_plan.is_some() && target.snapshot_requested.is_some());

    let (before, mut spec) = (world.state.clone(), Specification::clone(&world.deployment(world.db()).spec));
    spec.volumes[0].backup = Some(Box::new(BackupPolicy { schedule: None, ..policy() }));
    world.deploy(spec).unwrap();
    let names: Vec<_> = ring_state::consequences(&before, &world.state).iter().map(|one| one.name().to_string()).collect();
    assert_eq!(names, ["backup-removed:ns/db"]);
}

#[test]
fn a_policy_is_not_lost_through_a_deletion() {
    let mut world = world();
    world.attempt(Command::DeleteDeployments { ids: vec![world.db()] }).unwrap();
    world.run_for(10);
    let (before, mut spec) = (world.state.clone(), with_policy());
    spec.volumes[0].backup = None;
    world.deploy(spec).unwrap();
    let names: Vec<_> = ring_state::consequences(&before, &world.state).iter().map(|one| one.name().to_string()).collect();
    assert_eq!(names, ["backup-removed:ns/db"]);
}

/// Whether a backup is due and late after some seconds, and the problem.
fn status(world: &World, seconds: u64) -> (bool, bool, String) {
    let (volume, now) = (world.named_volume("data-1"), world.now + Span::seconds(seconds));
    let backups = Backups::of_volume(&world.state, &volume).unwrap();
    (backups.is_due(now), backups.is_late(now), backups.problem(&world.state, now).unwrap_or_default())
}

fn start(world: &mut World, policy: BackupPolicy) -> Result<TransferId, String> {
    let work = backup_work(&world.state, &world.named_volume("data-1"), (policy, None), world.now);
    let id = world.start_transfer("data-1", world.holder("data-1"), work)?;
    world.enter(id, Copying).map(|()| id)
}

/// Stores a backup, and returns the part that it has checked.
fn store(world: &mut World, policy: BackupPolicy, passes_check: bool) -> u32 {
    let id = start(world, policy).unwrap();
    assert_refused(world.enter(id, Succeeded), "phase copying");
    world.attempt(TransferCommand::NoteStored { id, backup: "ab".into(), is_unverified: false }).unwrap();
    if passes_check { world.enter(id, Succeeded) } else { world.fail_transfer(id) }.unwrap();
    let TransferWork::Backup { check_part, .. } = world.transfer(id).work else { panic!("not a backup") };
    check_part
}

#[test]
fn a_failed_backup_is_repeated_and_stays_a_problem_until_its_policy_succeeds() {
    let mut world = world();
    assert_eq!(status(&world, 0), (true, false, String::new()));
    let id = start(&mut world, policy()).unwrap();
    world.fail_transfer(id).unwrap();
    store(&mut world, BackupPolicy::new("offsite".into(), BackupMode::Live), true);
    for (minutes, is_due, is_late) in [(14, false, false), (15, true, false), (60, true, true)] {
        assert_eq!(status(&world, minutes * MINUTE), (is_due, is_late, "the last backup has failed: the disk is full".into()));
    }
    store(&mut world, policy(), true);
    assert_eq!(status(&world, DAY - 1), (false, false, String::new()));
    assert!(status(&world, DAY + 60 * MINUTE).2.contains("late"));
    world.attempt(put_target("/b")).unwrap();
    assert!(status(&world, 0).0, "the new folder has no backup");
}

#[test]
fn a_weekly_check_repeats_its_part_until_it_passes() {
    let mut world = world();
    let parts = [(0, true), (6, true), (1, false), (1, true), (1, true), (6, true)].map(|(days, passes)| {
        world.advance(Span::seconds(days * DAY));
        store(&mut world, policy(), passes)
    });
    assert_eq!(parts, [0, 0, 1, 1, 0, 2]);
}

pub(crate) fn bootstrap(world: &mut World) {
    let bootstrap = Bootstrap {
        cluster: ClusterId(world.new_uuid()),
        ca_certificate: String::new(),
        ca_key_sealed: Vec::new(),
        data_key_sealed: Vec::new(),
        member_name: name("c1"),
        address: String::new(),
        api_address: String::new(),
        admin: UserId(world.new_uuid()),
        admin_password_hash: String::new(),
    };
    world.attempt(Command::Bootstrap(bootstrap)).unwrap();
}

pub(crate) fn restore_cluster(world: &mut World, revokes_access: bool) {
    bootstrap(world);
    let (generation, member) = (world.state.meta().unwrap().generation.after(1), world.state.next_incarnation_member());
    let (address, api_address) = (String::new(), String::new());
    world
        .attempt(Command::BeginGeneration(NewIncarnation {
            generation,
            member,
            name: name("new"),
            address,
            api_address,
            hosts_lost: false,
            drill: false,
            keeps_members: false,
            revokes_access,
        }))
        .unwrap();
}

#[test]
fn a_restored_cluster_writes_to_no_target_and_deletes_no_copy() {
    let mut world = world();
    let id = world.start_move("data-0", world.idle_node()).unwrap();
    world.enter(id, Copying).unwrap();
    restore_cluster(&mut world, false);
    assert_eq!((world.transfer(id).phase, world.transfer(id).has_leftovers), (Failed, false));
    assert_refused(start(&mut world, policy()), "ring backup target resume offsite");
    assert!(status(&world, 0).2.contains("suspended"));
    assert_refused(world.attempt(BackupCommand::DeleteTarget { name: name("offsite"), force: false }), "'ns/db'");
    world.attempt(BackupCommand::ResumeTarget { name: name("offsite") }).unwrap();
    store(&mut world, policy(), true);
}

fn keeping(last: u32) -> Specification {
    let mut spec = with_policy();
    spec.volumes[0].backup.as_mut().unwrap().keep.last = last;
    spec
}

/// The number `last` that a backup applies now.
fn applied_retention(world: &mut World) -> u32 {
    let policy = world.state.backup_policy(&name("ns"), &name("data-1")).unwrap().1.clone();
    let id = start(world, policy).unwrap();
    world.fail_transfer(id).unwrap();
    let TransferWork::Backup { policy, .. } = &world.transfer(id).work else { panic!("not a backup") };
    policy.keep.last
}

#[test]
fn a_shorter_retention_without_a_confirmation_waits_for_a_week() {
    let mut world = world();
    for (before, last) in [(0, 30), (30, 1)] {
        world.deploy(keeping(last)).unwrap();
        world.advance(Span::seconds(7 * DAY - MINUTE));
        world.deploy(keeping(last)).unwrap();
        assert_eq!(applied_retention(&mut world), before);
        world.advance(Span::seconds(MINUTE));
        assert_eq!(applied_retention(&mut world), last);
    }
    world.deploy(keeping(5)).unwrap();
    assert_eq!(applied_retention(&mut world), 5, "a longer one applies at once");

    // Without a policy, all backups stay, and so they do for a week with the next one.
    world.deploy(members(2, "v1")).unwrap();
    store(&mut world, BackupPolicy::new("offsite".into(), BackupMode::Live), true);
    world.deploy(keeping(5)).unwrap();
    assert_eq!(applied_retention(&mut world), 0);
}

#[test]
fn a_rollback_keeps_the_policy_also_during_an_update() {
    for seconds in [0, 60] {
        let mut world = world();
        world.deploy(Specification { image: "v2".into(), ..keeping(30) }).unwrap();
        world.run_for(seconds);
        let (id, successor) = (world.db(), DeploymentId(world.new_uuid()));
        world.attempt(Command::RollbackDeployment(ReplaceDeployment { id, successor, rollout_deadline: None })).unwrap();
        world.run_for(60);
        assert_eq!(*world.deployment(world.db()).spec, keeping(30), "after {seconds} seconds");
    }
}

#[test]
fn a_first_backup_that_hangs_becomes_late() {
    let mut world = world();
    start(&mut world, policy()).unwrap();
    assert_eq!([59, 60].map(|minutes| status(&world, minutes * MINUTE).1), [false, true]);
}

#[test]
fn stalled_backups_leave_their_places_only_to_other_namespaces() {
    let mut world = World::running(single(&["a", "b", "c"]), 1);
    world.deploy(Specification { namespace: name("other"), ..single(&["d"]) }).unwrap();
    world.attempt(put_target("/a")).unwrap();
    world.run_for(15);
    let queue = |world: &mut World, namespace: &str, volume: &str| {
        let (id, node) = (TransferId(world.new_uuid()), world.holder("a"));
        let work = TransferWork::Backup { policy: policy(), deployment: String::new(), check_part: 0, origin: None };
        world.attempt(TransferCommand::Start { id, namespace: name(namespace), name: name(volume), node, work }).unwrap();
        id
    };
    for volume in ["a", "b"] {
        let id = queue(&mut world, "ns", volume);
        world.enter(id, Copying).unwrap();
    }
    let other = [queue(&mut world, "ns", "c"), queue(&mut world, "other", "d")][1];
    let next =
        |seconds| next_transfers(&world.state, world.now + Span::seconds(seconds)).iter().map(|one| one.id).collect::<Vec<_>>();
    assert_eq!((next(0), next(MINUTE)), (Vec::new(), vec![other]));
}

#[test]
fn a_volume_of_the_image_inside_the_mount_is_a_problem() {
    for (destination, is_omitted) in [("/var/lib", true), ("/var/li", false)] {
        let mut world = World::with_nodes(1);
        world.attempt(put_target("/a")).unwrap();
        let mut spec = Specification { image: "volume".into(), ..single(&["data-1"]) };
        (spec.volumes[0].destination, spec.volumes[0].backup) = (destination.into(), Some(Box::new(policy())));
        world.deploy(spec).unwrap();
        world.run_for(15);
        assert_eq!(status(&world, 0).2.contains("would omit /var/lib/db"), is_omitted, "{destination}");
    }
}
