//! Runs each project with Docker Compose and with ring, and expects the same answers.

use std::collections::BTreeSet;
use std::{fs, thread};

use ring_testkit::network::NetworkLab;
use ring_testkit::work::IN_TIME;
use ring_testkit::workstation::{self, Workstation};
use ring_testkit::{Lab, public_images, wait};

use super::HOSTS;
use super::checkout::{Checkout, Tool};
use super::projects::{BLOG, FLEET, ORDERS, Project, QUEUE, Request, SHOP, WIKI};

/// A step that only ring takes, while the second version runs.
type Step = fn(&Checkout<'_>);

static PROJECTS: [(Project, &[Step]); 5] = [
    (SHOP, &[a_failed_migration_keeps_the_old_version, a_failed_build_applies_nothing]),
    (BLOG, &[data_survives_a_deletion, a_rename_loses_no_data]),
    (WIKI, &[a_converted_manifest_contains_no_secret]),
    (
        QUEUE,
        &[
            only_its_name_repeats_a_completed_service,
            a_blocked_update_leaves_the_old_version_accessible,
            a_deletion_stops_dependents_first,
        ],
    ),
    (FLEET, &[all_replicas_run_the_local_image]),
];

/// The projects run at the same time, so that equal names of services and volumes meet in one cluster.
#[test]
fn five_projects_answer_as_with_docker_compose() {
    if !public_images::are_installed() {
        return;
    }
    let hosts = Lab::builder("compose").docker_hosts(HOSTS).docker_hosts([workstation::HOST]);
    let Some(mut net) = NetworkLab::start(hosts).unwrap() else { return };
    net.join(&HOSTS).unwrap();
    let laptop = Workstation::new(&net.lab, &net.cluster).unwrap();
    let _registry = public_images::serve(&net.lab, &laptop).unwrap();
    let compose = workstation::compose_or_skip();
    let compare = |project: &Project, steps: &[Step]| {
        let original = compose.as_deref().map(|program| Checkout::new(&net.lab, &laptop, project, Tool::Compose(program)));
        if let Some(original) = &original {
            start_restart_and_update(original);
            original.down();
        }
        let checkout = Checkout::new(&net.lab, &laptop, project, Tool::Ring);
        start_restart_and_update(&checkout);
        if project.name != QUEUE.name {
            an_unchanged_apply_restarts_nothing(&checkout);
        }
        for step in steps {
            step(&checkout);
        }
        if let Some(original) = original.filter(|_| project.name == SHOP.name) {
            delete(&checkout);
            the_database_of_compose_moves_to_the_cluster(&original);
        }
    };
    thread::scope(|scope| {
        for (project, steps) in selected_projects() {
            thread::Builder::new().name(project.name.to_owned()).spawn_scoped(scope, || compare(project, steps)).unwrap();
        }
    });
}

/// Returns all projects, or those whose names are in `RING_COMPOSE_PROJECTS`.
fn selected_projects() -> Vec<&'static (Project, &'static [Step])> {
    let Ok(names) = std::env::var("RING_COMPOSE_PROJECTS") else { return PROJECTS.iter().collect() };
    let find = |name| {
        let found = PROJECTS.iter().find(|(project, _)| project.name == name);
        found.unwrap_or_else(|| panic!("RING_COMPOSE_PROJECTS: unknown project '{name}'"))
    };
    names.split(',').map(find).collect()
}

fn start_restart_and_update(checkout: &Checkout<'_>) {
    checkout.up();
    for (request, answer) in checkout.project.writes {
        checkout.expect(*request, answer);
    }
    expect_version(checkout, 0);
    for service in checkout.project.services {
        checkout.restart(service);
        expect_version(checkout, 0);
    }
    for (request, answer) in checkout.project.after_restarts {
        checkout.expect(*request, answer);
    }
    checkout.change_code();
    checkout.up();
    expect_version(checkout, 1);
}

fn expect_version(checkout: &Checkout<'_>, version: usize) {
    for (request, answers) in checkout.project.reads {
        checkout.expect(*request, answers[version]);
    }
}

/// Returns the host and the name of each running container of the project.
fn containers(checkout: &Checkout<'_>) -> BTreeSet<(&'static str, String)> {
    let filter = format!("name=^{}_", checkout.namespace());
    let mut all = BTreeSet::new();
    for host in HOSTS {
        let names = checkout.lab.docker(host).ok(["ps", "--filter", &filter, "--format", "{{.Names}}"]).unwrap();
        all.extend(names.lines().map(|name| (host, name.to_owned())));
    }
    all
}

/// Checks that `action` creates no release and replaces no container.
fn assert_no_change(checkout: &Checkout<'_>, action: impl FnOnce()) {
    let name = checkout.namespace();
    let releases = || {
        let mut all = checkout.laptop.ring.json(["release", "list", name, "-n", name, "-o", "json"]).unwrap();
        // An unchanged apply stores the present names of the files.
        all[0]["files"].take();
        all
    };
    let before = (containers(checkout), releases());
    assert!(before.0.len() >= checkout.project.services.len(), "{before:?}");
    action();
    assert_eq!((containers(checkout), releases()), before);
    expect_version(checkout, 1);
}

fn delete(checkout: &Checkout<'_>) {
    checkout.down();
    wait::until(IN_TIME, "the end of all containers", || containers(checkout).is_empty()).unwrap();
}

fn an_unchanged_apply_restarts_nothing(checkout: &Checkout<'_>) {
    assert_no_change(checkout, || {
        // A fresh clone has other modification times.
        checkout.shell("find . -exec touch -d 2020-02-02 {} +").ok().unwrap();
        checkout.ring("diff --exit-code").ok().unwrap();
        checkout.up();
    });
}

fn only_its_name_repeats_a_completed_service(checkout: &Checkout<'_>) {
    checkout.shell("ring deployment wait queue/seed --for completed").ok().unwrap();
    checkout.expect(Request::Exec("worker", "redis-cli -h broker del seeds"), "1");
    checkout.ring("diff --exit-code").ok().unwrap();
    checkout.up();
    checkout.shell("ring deployment wait queue/seed --for completed").ok().unwrap();
    checkout.expect(Request::Exec("worker", "redis-cli -h broker llen seeds"), "0");
    checkout.ring("apply --wait seed").ok().unwrap();
    checkout.expect(Request::Exec("worker", "redis-cli -h broker llen seeds"), "1");
}

fn a_blocked_update_leaves_the_old_version_accessible(checkout: &Checkout<'_>) {
    let blocked = "services: {worker: {x-ring: {depends_on: [{deployment: absent}]}}}";
    fs::write(checkout.folder.join("blocked.yaml"), blocked).unwrap();
    checkout.shell("ring apply -f compose.yaml -f blocked.yaml --detach").ok().unwrap();
    checkout.expect(Request::Exec("worker", "echo old"), "old");
}

fn a_deletion_stops_dependents_first(checkout: &Checkout<'_>) {
    let project = r#"
name: last-write
secrets: {key: {file: ./version}}
volumes: {data: {}}
services:
  db: {image: "127.0.0.1:5000/clients:1", init: true, command: httpd -f -h /etc}
  app:
    image: 127.0.0.1:5000/clients:1
    command: sh -c 'trap "sleep 4; wget -q -O /data/reply http://db/hosts; exit" TERM; sleep 1d & wait'
    depends_on: [db]
    volumes: ["data:/data"]
    secrets: [key]
  tool: {image: "127.0.0.1:5000/clients:1", command: sleep 1d, profiles: [tools], volumes: ["data:/data"], secrets: [key]}
"#;
    fs::write(checkout.folder.join("last.yaml"), project).unwrap();
    checkout.shell("ring apply last.yaml --profile tools --wait").ok().unwrap();
    let notes = checkout.shell("ring delete last.yaml 2>&1").ok().unwrap();
    assert!(notes.contains("still has tool") && notes.contains("secret last-write/key stays"), "{notes}");
    assert!(checkout.shell("ring exec last-write/tool cat /data/reply").ok().unwrap().contains("localhost"));
}

fn a_failed_migration_keeps_the_old_version(checkout: &Checkout<'_>) {
    checkout.shell("echo 'mistake;' >app/schema.sql; echo three >app/version").ok().unwrap();
    let error = checkout.ring("apply --wait").error().unwrap();
    assert!(error.contains("'migrate' failed") && error.contains("syntax error"), "{error}");
    expect_version(checkout, 1);
}

fn a_failed_build_applies_nothing(checkout: &Checkout<'_>) {
    assert_no_change(checkout, || {
        checkout.shell("echo 'RUN echo $((6 * 7)) mistakes; false' >>app/Dockerfile; echo PASSWORD=other >>.env").ok().unwrap();
        let failed = checkout.ring("apply --wait");
        assert!(failed.error().unwrap().contains("build") && failed.stderr.contains("42 mistakes"), "{failed:?}");
    });
    // A changed secret would show only in a new instance.
    checkout.restart("db");
    expect_version(checkout, 1);
}

fn data_survives_a_deletion(checkout: &Checkout<'_>) {
    delete(checkout);
    checkout.up();
    checkout.expect(Request::Get("web", 8082, "/comment.html"), "nice");
    checkout.expect(Request::Exec("db", "redis-cli get owner"), "blog");
}

fn a_rename_loses_no_data(checkout: &Checkout<'_>) {
    let ring = |service: &str, mount: &str, command: &str| {
        let project =
            format!("name: rename\nservices: {{{service}: {{image: '127.0.0.1:5000/redis:7', volumes: ['./d:{mount}']}}}}");
        fs::write(checkout.folder.join("rename.yaml"), project).unwrap();
        // Without `-n`, a second project with the same service in this folder looks like a renamed one.
        checkout.shell(&format!("ring {command} rename.yaml -n rename"))
    };
    ring("db", "/named", "apply --wait").ok().unwrap();
    assert!(ring("db", "/data", "diff").stdout.contains("the data in the anonymous volume /data would vanish"));
    assert!(ring("cache", "/named", "apply").error().unwrap().contains("would share the data"));
    checkout.shell("ring exec rename/db touch /named/kept && ring stop rename/db").ok().unwrap();
    let refused = ring("cache", "/named", "apply --prune");
    assert!(refused.code == Some(5) && refused.stderr.contains("anonymous volume /data"), "{refused:?}");
    ring("cache", "/named", "apply --wait --accept data-hidden:rename/cache").ok().unwrap();
    assert_eq!(checkout.shell("ring exec rename/cache ls /named").ok().unwrap(), "kept");
}

fn a_converted_manifest_contains_no_secret(checkout: &Checkout<'_>) {
    let manifest = checkout.ring("convert").ok().unwrap();
    fs::write(checkout.folder.join("ring.yaml"), manifest).unwrap();
    assert_no_change(checkout, || drop(checkout.shell("ring apply ring.yaml --wait").ok().unwrap()));
}

/// With the containerd store, the id of an image is the digest of its manifest. ring writes its own manifest for the uncompressed
/// layers, so the id differs between hosts. The time of the build, the layers and the settings are the same in each store.
fn all_replicas_run_the_local_image(checkout: &Checkout<'_>) {
    let describe = |host: &str, image: &str| {
        let format = "{{.Created}} {{json .RootFS.Layers}} {{json .Config}}";
        checkout.lab.docker(host).ok(["image", "inspect", "--format", format, image]).unwrap()
    };
    let built = describe(workstation::HOST, "fleet-web:dev");
    assert!(built.contains("sha256:"), "the description lacks the layers: {built}");
    let mut running = Vec::new();
    for (host, name) in containers(checkout).into_iter().filter(|(_, name)| name.starts_with("fleet_web_")) {
        let image = checkout.lab.docker(host).ok(["inspect", "--format", "{{.Image}}", &name]).unwrap();
        running.push(describe(host, &image));
    }
    assert_eq!(running, [built.as_str(); 3]);
}

fn the_database_of_compose_moves_to_the_cluster(original: &Checkout<'_>) {
    let moved = Checkout { tool: Tool::Ring, folder: original.folder.with_file_name("moved"), ..*original };
    fs::rename(&original.folder, &moved.folder).unwrap();
    moved.up();
    moved.expect(ORDERS, "tea|1");
}
