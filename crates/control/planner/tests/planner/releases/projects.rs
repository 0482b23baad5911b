//! Tests releases with the shape of Compose projects.

use ring_state::{Command, CreateVolume};
use ring_types::OnReleaseFailure::Keep;
use ring_types::ReleaseStatus::{Failed, Succeeded};
use ring_types::{ExitOutcome, Prerequisite, RestartOn, Specification, UpdateOrder, UpdatePolicy, VolumeDriver, VolumeId};

use super::{after_migration, cluster, current, migrate, release, run, serving, statuses};
use crate::completion::after;
use crate::data_world::with_folder;
use crate::groups::{grouped, with_port};
use crate::volume_world::single;
use crate::world::{gated, name, worker};

fn project(image: &str) -> [Specification; 5] {
    let service = |label, volumes: &[&str]| Specification {
        volumes: single(volumes).volumes,
        restart_on: RestartOn::Never,
        keep_anonymous: true,
        update: Some(UpdatePolicy { order: UpdateOrder::StopFirst, ..UpdatePolicy::default() }),
        ..gated(label, 1, image)
    };
    [
        grouped(after("app", Prerequisite::Started, with_port(service("proxy", &["static", "media"])))),
        grouped(after_migration(service("app", &["static"]))),
        grouped(service("queue", &["media"])),
        after("db", Prerequisite::Running, migrate(image)),
        service("db", &["data"]),
    ]
}

#[test]
fn a_migration_runs_between_the_updates_of_its_database_and_its_application() {
    let mut world = cluster();
    for volume in ["static", "media", "data"] {
        let (id, namespace, driver) = (VolumeId(world.new_uuid()), name("ns"), VolumeDriver::Local);
        let request = CreateVolume { id, namespace, name: name(volume), driver, source: None, labels: [].into(), node: None };
        world.attempt(Command::CreateVolume(request)).unwrap();
    }
    for image in ["1", "2"] {
        release(&mut world, Keep, &project(image));
        run(&mut world, 30);
        let [db, job, app, proxy] =
            ["db", "migrate", "app", "proxy"].map(|label| world.instances(current(&world, label))[0].clone());
        assert!(db.ready_at.unwrap() <= job.created_at && job.exit.as_ref().unwrap().finished_at <= app.created_at, "{image}");
        assert!(app.started_at.unwrap() <= proxy.created_at, "{image}");
        assert_eq!(["db", "app", "queue", "proxy"].map(|label| serving(&world, label)), [[image]; 4]);
    }
    assert_eq!(statuses(&world), [Succeeded; 2]);
}

#[test]
fn the_exit_of_a_worker_without_restarts_decides_its_release() {
    for (code, status) in [(0, Succeeded), (1, Failed)] {
        let mut world = cluster();
        let seed = Specification { restart_on: RestartOn::Never, ..worker("seed", 1) };
        release(&mut world, Keep, &[seed.clone(), gated("web", 1, "1")]);
        run(&mut world, 2);
        let id = current(&world, "seed");
        world.end(world.live(id)[0].id, ExitOutcome::Code(code));
        run(&mut world, 3);
        release(&mut world, Keep, &[seed, gated("web", 1, "2")]);
        run(&mut world, 15);
        assert_eq!((statuses(&world), world.live(id).is_empty()), (vec![status, Succeeded], code == 0));
    }
}

#[test]
fn a_renamed_worker_waits_for_the_end_of_its_former_name_in_both_directions() {
    let named = |label| [Specification { name: name(label), ..with_folder(1, "1") }];
    let mut world = cluster();
    release(&mut world, Keep, &named("db"));
    run(&mut world, 20);
    for (old, new) in [("db", "postgres"), ("postgres", "db")] {
        release(&mut world, Keep, &named(new));
        run(&mut world, 20);
        let waiting = current(&world, new);
        assert!(world.live(waiting).is_empty() && world.deployment(waiting).message.contains(&format!("ring stop ns/{old}")));
        world.apply(Command::StopDeployment { id: current(&world, old) });
        world.settle();
        assert!(world.live(waiting).is_empty(), "the old process has not ended yet");
        run(&mut world, 20);
        assert_eq!([old, new].map(|label| serving(&world, label).len()), [0, 1]);
    }
    assert_eq!(statuses(&world), [Succeeded; 3]);
    world.apply(Command::StartDeployment {
        id: current(&world, "postgres"),
        empty: false,
        slot: None,
        missing: Vec::new(),
        intact: Vec::new(),
    });
    run(&mut world, 20);
    assert_eq!(["postgres", "db"].map(|label| serving(&world, label).len()), [0, 1]);
}
