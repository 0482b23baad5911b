//! Tests scheduled jobs.

use std::sync::Arc;

use ring_state::{Command, Deployment, EventKind, Reply, RunSchedule, limits};
use ring_types::{
    DeploymentId, DeploymentStatus, EnvValue, ExitOutcome, Goal, Overlap, Reason, Schedule, Span, Specification, StartFailure,
    Timestamp,
};

use crate::affected::changed;
use crate::world::{World, job, name};

const HOUR: i64 = 3_600_000;

fn spec(overlap: Overlap) -> Specification {
    let schedule = Schedule { overlap, catch_up: Span::seconds(600), keep: 2, ..Schedule::new("0 * * * *") };
    Specification { schedule: Some(schedule), ..job("backup") }
}

fn hourly(overlap: Overlap) -> (World, DeploymentId) {
    let mut world = World::with_nodes(1);
    let id = world.create(spec(overlap));
    (world, id)
}

fn runs(world: &World) -> Vec<Arc<Deployment>> {
    world.state.runs_of(&name("ns"), &name("backup")).filter(|run| !run.deleting).cloned().collect()
}

/// Moves the clock, and returns the scheduled hours of all runs.
fn hours_at(world: &mut World, time: i64) -> Vec<i64> {
    world.now = Timestamp(time);
    world.settle();
    runs(world).iter().map(|run| run.run.as_ref().unwrap().scheduled_at.0 / HOUR).collect()
}

fn skips(world: &World, id: DeploymentId) -> Vec<String> {
    world.state.events(id).filter(|event| event.kind == EventKind::RunSkipped).map(|event| event.message.clone()).collect()
}

fn run_now(world: &mut World, id: DeploymentId) -> Reply {
    let run = DeploymentId(world.new_uuid());
    world.apply(Command::RunSchedule(RunSchedule { id, run, environment: [("MODE".into(), "full".into())].into() }))
}

#[test]
fn plans_of_two_leaders_start_one_run() {
    let (mut world, id) = hourly(Overlap::Allow);
    assert_eq!(world.settle().wake_at, Some(Timestamp(HOUR)));
    assert!(hours_at(&mut world, HOUR - 1).is_empty());
    world.now = Timestamp(HOUR);
    let late = world.plan_all().actions;
    assert_eq!(hours_at(&mut world, HOUR), [1]);
    assert_eq!(world.apply(Command::Plan { actions: late }), Reply::Planned { skipped: 1 });
    let run = &runs(&world)[0];
    assert_eq!(run.spec.name.as_str(), "backup-19700101-010000");
    assert_eq!(run.spec.environment["RING_SCHEDULED_TIME"], EnvValue::Plain("1970-01-01T01:00:00Z".into()));
    assert_eq!((world.live(run.id).len(), world.instances(id).len()), (1, 0));
}

#[test]
fn a_clock_that_goes_back_repeats_no_run() {
    let (mut world, _) = hourly(Overlap::Allow);
    for time in [HOUR, HOUR - 5000, HOUR, HOUR + 1] {
        assert_eq!(hours_at(&mut world, time), [1]);
    }
}

#[test]
fn after_an_outage_only_the_latest_run_within_catch_up_starts() {
    let (mut world, id) = hourly(Overlap::Allow);
    assert_eq!(hours_at(&mut world, 5 * HOUR + 600_000), [5]);
    assert_eq!(hours_at(&mut world, 6 * HOUR + 600_001), [5]);
    assert_eq!(hours_at(&mut world, 100_000 * HOUR), [5, 100_000]);
    let skips = skips(&world, id);
    assert!(skips[0].starts_with("skipped the runs from 1970-01-01T01:00:00Z to 1970-01-01T04:00:00Z: "), "{skips:?}");
    assert!(
        skips[1].starts_with("skipped the run of 1970-01-01T06:00:00Z: ") && skips[1].ends_with("catch_up of 10m"),
        "{skips:?}"
    );
}

#[test]
fn an_update_loses_no_due_run_and_starts_no_past_one() {
    let (mut world, _) = hourly(Overlap::Allow);
    world.now = Timestamp(HOUR + 1);
    world.create(Specification { image: "new".into(), ..spec(Overlap::Allow) });
    assert_eq!(hours_at(&mut world, HOUR + 1), [1]);
    assert_eq!(runs(&world)[0].spec.image, "new");
    world.now = Timestamp(2 * HOUR - 1);
    let schedule = Some(Schedule { overlap: Overlap::Allow, ..Schedule::new("30 * * * *") });
    world.create(Specification { schedule, ..job("backup") });
    assert_eq!(hours_at(&mut world, 2 * HOUR), [1]);
}

#[test]
fn overlap_skip_names_the_earlier_run() {
    let (mut world, id) = hourly(Overlap::Skip);
    hours_at(&mut world, HOUR);
    assert_eq!(hours_at(&mut world, 2 * HOUR), [1]);
    let expected = "skipped the run of 1970-01-01T02:00:00Z: run 'backup-19700101-010000' has not ended, and overlap is skip";
    assert_eq!(skips(&world, id), [expected]);
    assert!(matches!(run_now(&mut world, id), Reply::Refused(_)));
}

#[test]
fn overlap_queue_starts_one_run_at_a_time_and_has_a_limit() {
    let (mut world, id) = hourly(Overlap::Queue);
    for hour in 0..=limits::UNFINISHED_RUNS as i64 {
        hours_at(&mut world, (hour + 1) * HOUR);
    }
    let all = runs(&world);
    assert_eq!((all.len(), skips(&world, id).len(), world.state.instances().count()), (limits::UNFINISHED_RUNS, 1, 1));
    world.run_agents();
    world.run_agents();
    assert!(changed(&mut world, |world| drop(world.step())).contains(&all[1].id));
    world.settle();
    assert_eq!((world.live(all[1].id).len(), world.deployment(all[2].id).reason), (1, Some(Reason::Queued)));
}

#[test]
fn a_replaced_run_ends_first_and_never_counts_as_completed() {
    let (mut world, _) = hourly(Overlap::Replace);
    hours_at(&mut world, HOUR);
    world.run_agents();
    hours_at(&mut world, 2 * HOUR);
    let (old, new) = (runs(&world)[0].id, runs(&world)[1].id);
    let instance = world.live(old).remove(0);
    assert_eq!((instance.goal, world.instances(new).len()), (Goal::Stop, 0));
    world.end(instance.id, ExitOutcome::Code(0));
    world.settle();
    let old = world.deployment(old);
    assert_eq!((old.status, Reason::word(old.reason), old.exit.is_some()), (DeploymentStatus::Failed, "replaced", true));
    assert_eq!(world.live(new).len(), 1);
}

#[test]
fn a_suspension_survives_an_update_and_allows_manual_runs() {
    let (mut world, id) = hourly(Overlap::Skip);
    world.apply(Command::SuspendSchedule { id, suspended: true });
    let id = world.create(spec(Overlap::Allow));
    assert!(hours_at(&mut world, HOUR + 1).is_empty());
    run_now(&mut world, id);
    run_now(&mut world, id);
    let second = &runs(&world)[1].spec;
    assert_eq!(
        (second.name.as_str(), &second.environment["MODE"]),
        ("backup-19700101-010000-manual-2", &EnvValue::Plain("full".into()))
    );
    world.apply(Command::SuspendSchedule { id, suspended: false });
    assert_eq!(hours_at(&mut world, HOUR + 2), [1, 1]);
    assert_eq!(hours_at(&mut world, 2 * HOUR), [1, 1, 2]);
}

#[test]
fn the_history_has_the_latest_runs_and_is_deleted_with_the_schedule() {
    let (mut world, id) = hourly(Overlap::Skip);
    for hour in 1..=4 {
        hours_at(&mut world, hour * HOUR);
        world.finish_jobs();
    }
    assert_eq!(hours_at(&mut world, 4 * HOUR), [3, 4]);
    world.restart_or_rollback(runs(&world)[0].id, Command::RestartDeployment).unwrap();
    assert_eq!(hours_at(&mut world, 4 * HOUR), [4, 3]);
    assert!(
        world
            .restart_or_rollback(id, Command::RestartDeployment)
            .unwrap_err()
            .to_string()
            .contains("ring schedule run ns/backup")
    );
    world.delete(id);
    world.finish_jobs();
    assert_eq!(world.state.deployments().count(), 0);
}

#[test]
fn a_corrected_version_replaces_runs_that_cannot_start() {
    for overlap in [Overlap::Skip, Overlap::Queue] {
        let (mut world, _) = hourly(overlap);
        hours_at(&mut world, HOUR);
        let broken = runs(&world)[0].id;
        for _ in 0..5 {
            world.advance(Span::seconds(60));
            world.settle();
            world.fail_start(world.live(broken)[0].id, StartFailure::ImageNotFound);
        }
        hours_at(&mut world, 2 * HOUR);
        world.advance(Span(1));
        world.create(Specification { image: "corrected".into(), ..spec(overlap) });
        assert_eq!(hours_at(&mut world, 3 * HOUR).last(), Some(&3));
        assert_eq!(world.deployment(broken).reason, Some(Reason::Replaced));
        assert_eq!(world.live(runs(&world).last().unwrap().id).len(), 1);
    }
}

#[test]
fn a_version_without_a_schedule_deletes_the_runs() {
    let (mut world, _) = hourly(Overlap::Queue);
    assert_eq!(hours_at(&mut world, HOUR), [1]);
    world.create(job("backup"));
    assert!(hours_at(&mut world, 2 * HOUR).is_empty());
}

#[test]
fn keep_spares_the_run_of_a_hook_until_the_leader_has_its_result() {
    let (mut world, id) = hourly(Overlap::Allow);
    run_now(&mut world, id);
    let present = runs(&world)[0].id;
    let hook = ring_types::ingress::DnsHook { namespace: name("ns"), name: name("backup") };
    for (cleanup, count) in [(None, 3), (Some(DeploymentId(world.new_uuid())), 2)] {
        let (host, record, zone, value, issued, order, failure, owner, due, sealed) = Default::default();
        let challenge = Some(ring_state::DnsChallenge { name: record, zone, value, hook: hook.clone(), present, cleanup });
        let version = world.state.certificate("").map_or(ring_types::Revision(0), |row| row.version);
        let key = world.state.current_key_id();
        let row = ring_state::Certificate { host, issued, order, failure, due, key, sealed, challenge, owner, version };
        assert_eq!(world.apply(Command::Ingress(ring_state::IngressCommand::PutCertificate(row))), Reply::Done);
        for _ in 0..4 {
            world.settle();
            for run in runs(&world) {
                world.run_all(run.id);
            }
            world.finish_jobs();
            world.advance(Span::seconds(1));
            world.settle();
            run_now(&mut world, id);
        }
        let finished: Vec<_> = runs(&world).iter().filter(|run| run.is_finished_job()).map(|run| run.id).collect();
        assert_eq!((finished.len(), finished.contains(&present)), (count, cleanup.is_none()));
    }
}
