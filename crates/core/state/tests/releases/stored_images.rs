//! Tests of the tags and the retention of stored images.

use ring_state::{Action, Command, ImageCommand, PushImage, ReplaceDeployment, Reply, limits};
use ring_types::image::{Blob, ImageContents};
use ring_types::{DependencySpec, Prerequisite, RuntimeKind, Specification, Upload, UploadChanges, VolumeKind};

use super::mounting;
use crate::common::{self, World, deployment_id, name};

fn digest(number: u32) -> String {
    format!("sha256:{number:064}")
}

fn push(world: &mut World, tag: &str, number: u32) {
    push_as(world, "web", tag, number);
}

fn push_as(world: &mut World, image: &str, tag: &str, number: u32) {
    let contents = ImageContents { digest: digest(number), config: Blob { digest: digest(number), size: 2 }, layers: Vec::new() };
    let push = PushImage { namespace: name("ns"), name: image.into(), tag: Some(tag.into()), platform: String::new(), contents };
    assert_eq!(world.run(Command::Image(ImageCommand::Push(Box::new(push)))), Reply::Done);
}

/// The text of the refusal, or an empty one.
fn delete(world: &mut World, image: &str) -> String {
    let reply = world.run(Command::Image(ImageCommand::Delete { namespace: name("ns"), image: image.into() }));
    if let Reply::Refused(refusal) = reply { refusal.to_string() } else { String::new() }
}

fn running(label: &str, tag: &str) -> Specification {
    Specification { runtime: RuntimeKind::Docker, image: format!("ring.internal/web:{tag}"), ..common::worker(label, 1) }
}

fn stored(world: &World) -> Vec<String> {
    world.state.images().map(|image| image.contents.digest.clone()).collect()
}

#[test]
fn a_version_keeps_its_image_and_rollbacks_return_to_it() {
    let mut world = World::new();
    push(&mut world, "latest", 1);
    world.apply(1, running("w", "latest"));
    push(&mut world, "latest", 2);
    let after = |n| ReplaceDeployment { id: deployment_id(n), successor: deployment_id(n + 1), rollout_deadline: None };
    let image = |world: &World, n| world.state.image_of(world.state.deployment(deployment_id(n)).unwrap()).unwrap().key().digest;
    assert_eq!(image(&world, 1), digest(1));
    let (restart, rollback) = (Command::RestartDeployment, Command::RollbackDeployment);
    for (n, command, expected) in [(1, restart(after(1)), 2), (2, rollback(after(2)), 1), (3, rollback(after(3)), 2)] {
        world.run(command);
        world.run(Command::DeleteDeployments { ids: vec![deployment_id(n)] });
        assert_eq!(image(&world, n + 1), digest(expected));
    }
}

#[test]
fn a_worker_with_a_later_push_than_its_job_is_refused() {
    for (tag, name) in [("latest", "ring.internal/web"), ("1", "ring.internal/web:1")] {
        let mut world = World::new();
        let image = |number| format!("{name}@{}", digest(number));
        push(&mut world, tag, 1);
        world.apply(1, Specification { runtime: RuntimeKind::Docker, image: image(1), ..common::job("migrate") });
        push(&mut world, tag, 2);
        let depends_on =
            vec![DependencySpec { deployment: "migrate".to_owned(), condition: Prerequisite::Completed, restart: false }];
        let worker = Specification { depends_on, ..running("w", tag) };
        assert!(is_refused(&mut world, 2, Specification { image: image(2), ..worker.clone() }));
        // Without a digest, it takes that of the job at its start.
        assert!(!is_refused(&mut world, 3, worker));
        assert_eq!(world.current("w").image_digest, None);
    }
}

/// A job and its worker with this build, each under its own name as `build` stores it.
fn built(world: &mut World, number: u32) -> [Specification; 2] {
    let depends_on =
        vec![DependencySpec { deployment: "migrate".to_owned(), condition: Prerequisite::Completed, restart: false }];
    [common::job("migrate"), Specification { depends_on, ..common::worker("w", 1) }].map(|spec| {
        push_as(world, spec.name.as_str(), "latest", number);
        Specification { runtime: RuntimeKind::Docker, image: format!("ring.internal/{}@{}", spec.name, digest(number)), ..spec }
    })
}

fn is_refused(world: &mut World, id: u128, spec: Specification) -> bool {
    let request = ring_state::ApplyDeployment::new(deployment_id(id), std::sync::Arc::new(spec));
    match world.run(Command::apply_deployments(vec![request])) {
        ring_state::Reply::Refused(refusal) => refusal.to_string().contains("apply both together"),
        _ => false,
    }
}

#[test]
fn each_build_of_a_worker_that_its_job_has_not_run_is_refused() {
    let mut world = World::new();
    for number in 1..=2 {
        let both = built(&mut world, number);
        world.succeeded(&both);
    }
    for (number, refused) in [(3, true), (4, true), (1, false), (2, false)] {
        let [_, worker] = built(&mut world, number);
        assert_eq!(is_refused(&mut world, u128::from(number), worker), refused, "build {number}");
    }
}

#[test]
fn different_builds_in_one_apply_are_intended() {
    let mut world = World::new();
    let ([job, _], [_, worker]) = (built(&mut world, 1), built(&mut world, 2));
    world.release(&[job, worker]);
    assert_eq!(world.current("w").image_digest, Some(digest(2)));
}

#[test]
fn retention_keeps_used_images_and_the_newest_five() {
    let mut world = World::new();
    for number in 1..=3 {
        push(&mut world, "latest", number);
        world.succeeded(&[Specification { command: vec![number.to_string()], ..running("member", "latest") }]);
    }
    push(&mut world, "previous", 4);
    world.apply(1, running("w", "previous"));
    push(&mut world, "upload", 5);
    let mut uploading = mounting(common::worker("w", 1), VolumeKind::Volume, "");
    let image = format!("ring.internal/web@{}", digest(5));
    uploading.volumes[0].upload = Some(Box::new(Upload { image, file: false, changes: UploadChanges::Merge }));
    world.apply(2, uploading);
    let replaced = world.state.deployments().filter(|d| d.deleting).map(|d| Action::ForgetDeployment { deployment: d.id });
    assert_eq!(world.plan(replaced.collect()), 0);
    for number in [6, 7, 8, 9, 10, 6, 11, 12] {
        push(&mut world, &number.to_string(), number);
    }
    assert_eq!(stored(&world), [1, 2, 3, 4, 5, 6, 9, 10, 11, 12].map(digest));
    assert!(delete(&mut world, &format!("web@{}", digest(1))).contains("release shop"));
    assert!(delete(&mut world, "web:previous").contains("previous version of w"));
}

#[test]
fn a_deletion_takes_one_tag_or_all_images_or_nothing() {
    let mut world = World::new();
    for (tag, number) in [("a", 1), ("b", 2), ("c", 2)] {
        push(&mut world, tag, number);
    }
    world.apply(1, running("w", "c"));
    assert!(["web", "web:c"].iter().all(|image| delete(&mut world, image).contains("deployment w")));
    assert_eq!((delete(&mut world, "web:b"), stored(&world).len()), (String::new(), 2));
    assert!(delete(&mut world, "web:b").contains("has no image"));
    assert_eq!((delete(&mut world, "web:a"), stored(&world)), (String::new(), vec![digest(2)]));
}

#[test]
fn the_limit_of_tags_spares_a_used_one() {
    let mut world = World::new();
    push(&mut world, "used", 1);
    world.apply(1, running("w", "used"));
    (0..=limits::TAGS_PER_IMAGE).for_each(|tag| push(&mut world, &tag.to_string(), 1));
    assert_eq!(world.state.images().next().unwrap().tags[..2], ["used", "1"]);
}
