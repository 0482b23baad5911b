//! Tests parallel jobs.

use ring_state::{Command, DeploymentChange, Reply, State};
use ring_types::{
    DeploymentId, DeploymentStatus, ExitOutcome, ExitStatus, NodeStatus, Parallel, Reason, Span, Specification, StartFailure,
};

use crate::world::{World, job};

fn spec(completions: u32, parallelism: u32, max_failed: Option<u32>) -> Specification {
    Specification { parallel: Some(Parallel { completions, parallelism, max_failed }), ..job("shards") }
}

fn create(spec: Specification) -> (World, DeploymentId) {
    let mut world = World::with_nodes(2);
    let id = world.create(spec);
    (world, id)
}

/// Runs a job with an exit code for each index and attempt. Returns the indexes in the order of their starts.
fn run_to_end(world: &mut World, id: DeploymentId, code: impl Fn(u32, u32) -> i32) -> Vec<u32> {
    let mut started = Vec::new();
    for _ in 0..100 {
        world.advance(Span::seconds(60));
        world.settle();
        let loaded = State::from_rows(world.state.revision(), world.state.rows()).unwrap();
        assert_eq!(loaded.index_progress(id), world.state.index_progress(id), "a restart must derive the same progress");
        if world.deployment(id).is_finished_job() {
            return started;
        }
        let live = world.live(id);
        assert!(live.len() <= world.deployment(id).desired_replicas() as usize);
        for instance in live {
            started.push(instance.slot);
            world.run(instance.id);
            world.end(instance.id, ExitOutcome::Code(code(instance.slot, instance.attempt)));
        }
    }
    panic!("the job does not end: {:?}", world.deployment(id));
}

#[test]
fn each_index_has_its_own_retries() {
    let (mut world, id) = create(Specification { retries: 1, ..spec(5, 2, None) });
    let started = run_to_end(&mut world, id, |index, attempt| i32::from(index % 2 == 1 && attempt == 1));
    assert_eq!(started, [0, 1, 1, 2, 3, 4, 3]);
    assert_eq!(world.deployment(id).status, DeploymentStatus::Completed);
}

#[test]
fn a_rerun_repeats_only_indexes_that_did_not_complete() {
    let (mut world, id) = create(spec(10, 2, Some(1)));
    assert!(world.restart_or_rollback(id, Command::RerunFailed).unwrap_err().to_string().contains("has not ended"));
    assert_eq!(run_to_end(&mut world, id, |index, _| if index % 3 == 1 { 6 + index as i32 } else { 0 }), [0, 1, 2, 3, 4, 5]);
    let job = world.deployment(id);
    assert_eq!((Reason::word(job.reason), job.exit.as_ref().and_then(ExitStatus::code)), ("max_failed", Some(7)));
    assert_eq!(job.message, "2 of 10 indexes failed, which exceeds max_failed, so 4 did not start; index 1: exited with code 7");
    let id = world.restart_or_rollback(id, Command::RerunFailed).unwrap().id;
    assert_eq!(run_to_end(&mut world, id, |index, _| i32::from(index == 8)), [1, 4, 6, 7, 8, 9]);
    let id = world.restart_or_rollback(id, Command::RerunFailed).unwrap().id;
    assert_eq!(run_to_end(&mut world, id, |_, _| 0), [8]);
    assert!(world.restart_or_rollback(id, Command::RerunFailed).unwrap_err().to_string().contains("no failed index"));
    let id = world.restart_or_rollback(id, Command::RestartDeployment).unwrap().id;
    assert_eq!(run_to_end(&mut world, id, |_, _| 0).len(), 10);
}

#[test]
fn a_missing_image_uses_up_no_indexes() {
    let (mut world, id) = create(spec(4, 2, Some(0)));
    world.settle();
    world.live(id).iter().for_each(|instance| world.fail_start(instance.id, StartFailure::ImagePull));
    world.settle();
    assert_eq!((world.deployment(id).status, world.instances(id).len()), (DeploymentStatus::ImagePullBackOff, 2));
    assert_eq!(run_to_end(&mut world, id, |_, _| 0), [0, 1, 2, 3]);
    world.finish_jobs();
    assert_eq!((world.instances(id).len(), world.state.index_progress(id).unwrap().open().count()), (4, 0));
}

#[test]
fn a_late_plan_starts_no_index_again() {
    let (mut world, id) = create(spec(4, 2, None));
    let mut late = world.plan_all().actions;
    late.truncate(2);
    world.settle();
    world.run_agents();
    world.run_agents();
    assert_eq!(world.apply(Command::Plan { actions: late }), Reply::Planned { skipped: 2 });
    assert_eq!(run_to_end(&mut world, id, |_, _| 0), [2, 3]);
}

#[test]
fn a_lost_index_fails_until_its_node_reports_the_result() {
    let (mut world, id) = create(spec(3, 2, None));
    world.settle();
    world.run_all(id);
    let lost = world.live(id).remove(0);
    world.set_node(lost.node, NodeStatus::Lost);
    assert_eq!(run_to_end(&mut world, id, |_, _| 0), [1, 2]);
    assert_eq!(world.deployment(id).reason, Some(Reason::NodeLost));
    world.register(lost.node, 4000, 8000);
    world.end(lost.id, ExitOutcome::Code(0));
    world.settle();
    assert_eq!(world.deployment(id).status, DeploymentStatus::Completed);
}

#[test]
fn the_largest_job_fills_several_plans() {
    let (mut world, id) = create(spec(Parallel::MAX_COMPLETIONS, 2500, None));
    assert_eq!(run_to_end(&mut world, id, |_, _| 0), (0..Parallel::MAX_COMPLETIONS).collect::<Vec<_>>());
}

#[test]
fn a_changed_parallelism_keeps_the_results_of_the_indexes() {
    let (mut world, id) = create(spec(8, 1, None));
    world.settle();
    world.run_agents();
    world.run_agents();
    let raised = world.change(spec(8, 4, None), false);
    assert_eq!((raised.id, raised.outcome), (id, DeploymentChange::Scaled));
    world.settle();
    assert_eq!(world.live(id).len(), 4);
    assert_eq!(world.create(spec(8, 2, None)), id);
    world.run_agents();
    world.settle();
    assert_eq!(world.live(id).len(), 4, "active indexes finish");
    world.run_agents();
    assert_eq!(run_to_end(&mut world, id, |_, _| 0), [5, 6, 7]);
    assert_eq!(world.change(spec(9, 3, None), false).outcome, DeploymentChange::Replaced(id));
}
