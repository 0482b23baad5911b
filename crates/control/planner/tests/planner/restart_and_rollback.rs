//! Tests restarts and rollbacks.

use ring_state::{Command, DeploymentChange as Done, RefusalCode};
use ring_types::{DeploymentStatus, EnvValue, ExitOutcome, Span, Specification};

use crate::rollouts::{create_ready, make_ready, remove_stopped, wanted};
use crate::world::{World, gated, job, worker};

#[test]
fn a_rollback_goes_back_and_forth() {
    let mut world = World::with_nodes(1);
    let first = create_ready(&mut world, gated("w", 1, "v1"));
    let refused = world.restart_or_rollback(first, Command::RollbackDeployment).unwrap_err();
    assert_eq!(refused.code, RefusalCode::Invalid);
    let second = world.create(gated("w", 1, "v2"));
    world.settle();
    make_ready(&mut world, second);
    remove_stopped(&mut world, first);
    world.create(gated("w", 2, "v2"));
    world.settle();
    make_ready(&mut world, second);
    let back = world.restart_or_rollback(second, Command::RollbackDeployment).unwrap();
    assert_eq!(back.outcome, Done::Updated(second));
    let now = world.deployment(back.id);
    assert_eq!((now.spec.image.as_str(), now.spec.replicas), ("v1", 2), "the rollback keeps the current number of replicas");
    for _ in 0..3 {
        world.settle();
        make_ready(&mut world, back.id);
        remove_stopped(&mut world, second);
    }
    assert!(world.state.deployment(second).is_none());
    let forth = world.restart_or_rollback(back.id, Command::RollbackDeployment).unwrap();
    assert_eq!(world.deployment(forth.id).spec.image, "v2");
}

#[test]
fn a_rollback_keeps_the_replicas_of_any_valid_specification() {
    let mut world = World::with_nodes(1);
    let dotted = |image| {
        let mut spec = gated("w", 1, image);
        spec.environment.insert("discovery.type".to_owned(), EnvValue::Plain("single-node".to_owned()));
        spec
    };
    let first = create_ready(&mut world, dotted("v1"));
    let second = world.create(dotted("v2"));
    world.settle();
    make_ready(&mut world, second);
    remove_stopped(&mut world, first);
    world.create(Specification { replicas: 2, ..dotted("v2") });
    world.settle();
    make_ready(&mut world, second);
    let back = world.restart_or_rollback(second, Command::RollbackDeployment).unwrap();
    assert_eq!(world.deployment(back.id).spec.replicas, 2);
}

#[test]
fn a_rollback_after_a_failed_update_has_nothing_to_undo() {
    let mut world = World::new();
    world.node("n0", 4000, 8000, &[]);
    world.create(gated("w", 1, "v1"));
    let second = world.change(gated("w", 1, "v2"), true).id;
    world.run_for(5);
    let failed = world.create(gated("w", 1, "broken"));
    world.run_for(125);
    assert!(world.deployment(failed).has_failed_rollout());
    let refused = world.restart_or_rollback(second, Command::RollbackDeployment).unwrap_err().to_string();
    assert!(refused.contains("has nothing to undo") && refused.contains(&failed.to_string()), "{refused}");
    world.delete(failed);
    let back = world.restart_or_rollback(second, Command::RollbackDeployment).unwrap();
    assert_eq!(world.deployment(back.id).spec.image, "v1");
}

#[test]
fn the_old_manifest_deletes_a_failed_update() {
    let mut world = World::new();
    world.node("n0", 4000, 8000, &[]);
    let old = world.create(gated("w", 1, "v1"));
    world.run_for(5);
    let failed = world.create(gated("w", 1, "broken"));
    world.run_for(125);
    let reverted = world.change(gated("w", 1, "v1"), false);
    assert_eq!((reverted.id, reverted.outcome), (old, Done::Unchanged));
    assert!(world.state.deployment(failed).is_none_or(|d| d.deleting));
}

#[test]
fn a_rollback_cancels_a_running_update() {
    for of_child in [true, false] {
        let mut world = World::with_nodes(1);
        let old = create_ready(&mut world, gated("w", 1, "v1"));
        let new = world.create(gated("w", 1, "v2"));
        world.settle();
        let back = world.restart_or_rollback(if of_child { new } else { old }, Command::RollbackDeployment).unwrap();
        assert_eq!((back.id, back.outcome), (old, Done::Restored(new)));
        world.settle();
        remove_stopped(&mut world, new);
        assert!(world.state.deployment(new).is_none());
        assert_eq!(wanted(&world, old), 1);
    }
}

/// A smaller new version is applied twice and then rolled back.
#[test]
fn an_unchanged_apply_during_an_update_leaves_the_old_version_as_it_is() {
    let mut world = World::with_nodes(1);
    let old = create_ready(&mut world, gated("w", 3, "v1"));
    let new = world.create(gated("w", 1, "v2"));
    assert_eq!(world.change(gated("w", 1, "v2"), false).outcome, Done::Unchanged);
    assert_eq!(world.deployment(old).spec.replicas, 3);
    assert_eq!(world.restart_or_rollback(new, Command::RollbackDeployment).unwrap().id, old);
    assert_eq!(world.deployment(old).spec.replicas, 3);
}

#[test]
fn a_restart_recreates_instances_with_the_same_specification() {
    let mut world = World::with_nodes(1);
    let plain = world.create(worker("plain", 2));
    world.settle();
    world.run_all(plain);
    let restarted = world.restart_or_rollback(plain, Command::RestartDeployment).unwrap();
    assert_eq!(restarted.outcome, Done::Updated(plain), "a restart without health checks replaces one instance at a time");
    assert_eq!(world.restart_or_rollback(plain, Command::RestartDeployment).unwrap_err().code, RefusalCode::Conflict);
    for _ in 0..2 {
        world.settle();
        world.run_all(restarted.id);
        world.advance(Span::seconds(10));
        world.settle();
        remove_stopped(&mut world, plain);
    }
    assert!(world.state.deployment(plain).is_none());
    assert_eq!(wanted(&world, restarted.id), 2);
}

#[test]
fn a_job_runs_again_when_it_has_ended() {
    let mut world = World::with_nodes(1);
    let first = world.create(job("j"));
    world.settle();
    world.run_all(first);
    let early = world.restart_or_rollback(first, Command::RestartDeployment).unwrap_err();
    assert!(early.to_string().contains("job 'ns/j' has not ended"), "{early}");
    world.end(world.live(first)[0].id, ExitOutcome::Code(1));
    world.settle();
    let again = world.restart_or_rollback(first, Command::RestartDeployment).unwrap();
    assert_eq!(again.outcome, Done::Replaced(first));
    world.settle();
    assert_eq!(wanted(&world, again.id), 1);
}

#[test]
fn a_restart_leaves_a_crash_loop() {
    let mut world = World::with_nodes(1);
    let id = world.create(worker("w", 1));
    world.settle();
    world.run_all(id);
    world.end(world.live(id)[0].id, ExitOutcome::Code(127));
    world.settle();
    assert_eq!(world.deployment(id).status, DeploymentStatus::CrashLoopBackOff);
    let again = world.restart_or_rollback(id, Command::RestartDeployment).unwrap();
    assert_eq!(again.outcome, Done::Replaced(id));
    world.settle();
    assert_eq!((wanted(&world, again.id), world.deployment(again.id).restart_count), (1, 0));
}
