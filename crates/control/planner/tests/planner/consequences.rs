//! Tests the consequences of changes to running workers, and their check at the commit.

use std::sync::Arc;

use ring_state::{ApplyDeployment, AuditContext, AuditedCommand, Command, consequences};
use ring_types::ingress::RouteDefinition;
use ring_types::{
    DeploymentId, EnvValue, MountSpec, NetworkMode, Networks, Permission, Port, Protocol, Specification, Upload, UploadChanges,
    VolumeKind,
};

use crate::data_world::{mount, with_folder};
use crate::volume_world::{assert_refused, single};
use crate::world::{World, gated, name};

fn names(all: &[ring_types::Consequence]) -> String {
    all.iter().map(|one| one.name().to_string()).collect::<Vec<_>>().join(" ")
}

fn of_update(old: Specification, new: Specification) -> String {
    let mut world = World::running(old, 2);
    let before = world.state.clone();
    world.deploy(new).unwrap();
    names(&consequences(&before, &world.state))
}

/// The user deletes the worker, and applies the new version later.
fn after_deletion(old: Specification, new: Specification) -> String {
    let mut world = World::running(old, 2);
    world.attempt(Command::DeleteDeployments { ids: vec![world.db()] }).unwrap();
    world.run_for(10);
    let command = apply(&mut world, new);
    names(&world.state.consequences_of(command, world.now))
}

fn checked(command: Command, accepted: &str) -> Command {
    let (note, accepted) = (AuditContext::for_system("test", "", ""), Some(accepted.parse().unwrap()));
    Command::Audited(Box::new(AuditedCommand { author: None, note, command: Box::new(command), accepted }))
}

fn apply(world: &mut World, spec: Specification) -> Command {
    let deployments = vec![ApplyDeployment::new(DeploymentId(world.new_uuid()), Arc::new(spec))];
    let (namespaces, configs, secrets) = Default::default();
    Command::Apply { namespaces, configs, secrets, deployments, force: false, rollout_deadline: None }
}

fn with_mount(mount: MountSpec) -> Specification {
    Specification { volumes: vec![mount], ..gated("db", 1, "v1") }
}

fn with_password(value: &str) -> Specification {
    with_variable("PASSWORD", value)
}

fn with_variable(name: &str, value: &str) -> Specification {
    Specification { environment: [(name.to_owned(), EnvValue::Plain(value.to_owned()))].into(), ..gated("db", 2, "v1") }
}

fn in_internal_network() -> Specification {
    Specification { networks: Networks { open: Vec::new(), internal: vec!["back".to_owned()] }, ..gated("db", 2, "v1") }
}

fn with_command(line: &str) -> Specification {
    Specification { command: line.split(' ').map(str::to_owned).collect(), ..gated("db", 2, "v1") }
}

fn with_route(host: &str, is_protected: bool) -> Specification {
    let mut route = RouteDefinition { host: host.into(), path: "/".into(), port: 80, ..RouteDefinition::default() };
    if is_protected {
        route.rules.allow.push("10.0.0.0/8".parse().unwrap());
    }
    Specification { routes: vec![route], ..gated("db", 2, "v1") }
}

#[test]
fn an_ordinary_update_has_no_harmful_consequence() {
    let newer = |spec: Specification| Specification { image: format!("{}2", spec.image), ..spec };
    for (spec, expected) in [
        (with_route("a.test", true), ""),
        (with_password("one"), ""),
        (single(&["data"]), "downtime:ns/db"),
        (with_folder(1, "v1"), "downtime:ns/db"),
        (gated("db", 1, "volume1"), "downtime:ns/db"),
    ] {
        assert_eq!(of_update(spec.clone(), newer(spec.clone())), expected);
        assert_eq!(after_deletion(spec.clone(), newer(spec)), "");
    }
    assert_eq!(of_update(single(&["data"]), single(&["data", "more"])), "downtime:ns/db");
    assert_eq!(of_update(with_variable("SMTP_PASSWORD", "one"), gated("db", 2, "v1")), "");
    assert_eq!(of_update(with_variable("ADMIN_PASSWORD", "one"), with_variable("ADMIN_PASSWORD_FILE", "/run/admin")), "");
}

#[test]
fn a_deleted_worker_leaves_no_value_behind() {
    let environment = with_password("hunter2").environment;
    let mut world = World::running(Specification { environment, ..with_command("kv --requirepass hunter2 --token=hunter2") }, 2);
    world.attempt(Command::DeleteDeployments { ids: vec![world.db()] }).unwrap();
    world.run_for(10);
    let rows = format!("{:?}", world.state.rows().collect::<Vec<_>>());
    assert!(rows.contains("--requirepass") && !rows.contains("hunter2"), "{rows}");
}

#[test]
fn each_mistake_has_its_consequence() {
    let data = mount(VolumeKind::Volume, "data");
    let at_image_volume = MountSpec { destination: "/var/lib/db".into(), ..data.clone() };
    let read_only = MountSpec { permission: Permission::ReadOnly, ..data.clone() };
    let image = format!("ring.internal/upload/app@sha256:{}", "1".repeat(64));
    let upload = Some(Box::new(Upload { image, file: false, changes: UploadChanges::Merge }));
    let mut with_tcp_route = with_route("a.test", true);
    with_tcp_route.routes.push(RouteDefinition { port: 80, ..crate::ingress::routed(gated("db", 1, "v1")).routes.remove(0) });
    let mistakes = vec![
        (single(&["data"]), with_mount(MountSpec { source: "other".into(), ..data.clone() }), "data-hidden:ns/db"),
        (single(&["data"]), with_mount(MountSpec { destination: "/other".into(), ..data }), "data-hidden:ns/db"),
        (with_folder(1, "v1"), gated("db", 1, "v1"), "data-hidden:ns/db"),
        (
            gated("db", 1, "volume1"),
            Specification { image: "volume1".into(), ..with_mount(at_image_volume) },
            "data-hidden:ns/db",
        ),
        (with_route("a.test", true), with_route("a.test", false), "access-opened:ns/db"),
        (with_route("a.test", true), with_route("b.test", false), "access-opened:ns/db"),
        (with_route("a.test", true), Specification { network: NetworkMode::Host, ..gated("db", 2, "v1") }, "access-opened:ns/db"),
        (with_route("a.test", true), with_tcp_route, "access-opened:ns/db"),
        (
            with_mount(read_only.clone()),
            with_mount(MountSpec { source: String::new(), upload, ..read_only }),
            "data-hidden:ns/db",
        ),
        (with_command("redis-server --requirepass one"), with_command("redis-server"), "access-opened:ns/db"),
        (with_variable("ADMIN_PASSWORD", "one"), gated("db", 2, "v1"), "access-opened:ns/db"),
        (Specification { network: NetworkMode::None, ..gated("db", 2, "v1") }, gated("db", 2, "v1"), "access-opened:ns/db"),
        (in_internal_network(), gated("db", 2, "v1"), "access-opened:ns/db"),
        (with_password("one"), with_password(""), "value-emptied:ns/db"),
    ];
    for (old, new, expected) in mistakes {
        for found in [of_update(old.clone(), new.clone()), after_deletion(old, new)] {
            assert_eq!(found.split(' ').next(), Some(expected), "{found}");
        }
    }
}

/// Each route is `HOST/PATH`, followed by `!` if it has a rule.
fn with_routes(routes: &str) -> Specification {
    let route = |text: &str| {
        let (host, path) = text.trim_end_matches('!').split_once('/').unwrap();
        RouteDefinition { path: format!("/{path}"), ..with_route(host, text.ends_with('!')).routes.remove(0) }
    };
    Specification { routes: routes.split_whitespace().map(route).collect(), ..gated("db", 2, "v1") }
}

#[test]
fn a_new_route_may_not_bypass_the_rule_of_its_pages() {
    for (old, added, is_opened) in [
        ("a.test/!", "a.test/admin", true),
        ("a.test/!", "b.test/", true),
        ("a.test/ a.test/admin!", "b.test/", true),
        ("a.test/ a.test/admin!", "a.test/admin/users", true),
        ("a.test/!", "b.test/!", false),
        ("a.test/ a.test/admin!", "b.test/ b.test/admin!", false),
        ("a.test/ a.test/admin!", "a.test/shop", false),
        ("a.test/admin!", "a.test/", false),
        ("a.test/ admin.test/!", "b.test/", false),
    ] {
        let found = of_update(with_routes(old), with_routes(&format!("{old} {added}")));
        assert_eq!(found, if is_opened { "access-opened:ns/db" } else { "" }, "{old} with {added}");
    }
}

#[test]
fn a_route_that_returns_needs_its_former_rule() {
    for deletes_worker in [false, true] {
        let mut world = World::running(with_routes("a.test/!"), 2);
        let removal = if deletes_worker {
            Command::DeleteDeployments { ids: vec![world.db()] }
        } else {
            apply(&mut world, with_routes(""))
        };
        world.attempt(checked(removal, "")).unwrap();
        world.run_for(60);
        let on_host = Specification { network: NetworkMode::Host, ..with_routes("") };
        for bypass in [with_routes("b.test/"), with_routes("a.test/admin"), on_host] {
            let command = apply(&mut world, bypass);
            assert_refused(world.attempt(checked(command, "")), "access-opened:ns/db");
        }
        let open = apply(&mut world, with_routes("a.test/"));
        assert_refused(world.attempt(checked(open.clone(), "")), "access-opened:ns/db");
        world.attempt(checked(open, "access-opened")).unwrap();
        world.run_for(60);
        // The route is public now, so its next return needs no flag.
        for routes in ["", "a.test/"] {
            let command = apply(&mut world, with_routes(routes));
            world.attempt(checked(command, "")).unwrap();
            world.run_for(60);
        }
    }
}

#[test]
fn a_local_port_does_not_return_as_a_public_one() {
    let with_port = |address: &str| {
        let port = Port { published: 8080, target: 80, host_ip: address.to_owned(), protocol: Protocol::Tcp };
        Specification { ports: vec![port], ..gated("db", 1, "v1") }
    };
    let mut world = World::running(with_port("127.0.0.1"), 2);
    let removal = apply(&mut world, gated("db", 1, "v1"));
    world.attempt(checked(removal, "")).unwrap();
    world.run_for(60);
    let public = apply(&mut world, with_port("0.0.0.0"));
    assert_refused(world.attempt(checked(public.clone(), "")), "access-opened:ns/db");
    world.attempt(checked(public, "access-opened")).unwrap();
    for spec in [gated("db", 1, "v1"), with_port("0.0.0.0")] {
        world.run_for(60);
        let command = apply(&mut world, spec);
        world.attempt(checked(command, "")).unwrap();
    }
}

#[test]
fn an_option_may_not_select_another_data_file() {
    let with_options = |line: &str| Specification { command: with_command(line).command, ..single(&["data"]) };
    let (plain, logged) = (with_options("redis-server"), with_options("redis-server --appendonly yes"));
    for (old, new) in [(plain.clone(), logged.clone()), (logged, plain)] {
        assert_eq!(of_update(old.clone(), new.clone()), "data-hidden:ns/db downtime:ns/db");
        assert_eq!(after_deletion(old, new), "data-hidden:ns/db");
    }
}

#[test]
fn a_deleted_worker_is_known_while_it_has_data() {
    for (spec, expected) in [(single(&["data"]), 1), (gated("db", 1, "volume1"), 1), (gated("db", 1, "v1"), 0)] {
        let mut world = World::running(spec, 2);
        assert_eq!(world.state.deleted_workers().count(), 0);
        world.attempt(Command::DeleteDeployments { ids: vec![world.db()] }).unwrap();
        world.run_for(10);
        let (_, outline) = world.state.deleted_workers().next().unwrap();
        assert_eq!(world.state.left_destinations(outline).len(), expected);
    }
}

#[test]
fn a_setting_may_not_lead_a_program_away_from_its_data() {
    let with_path = |path: &str| {
        let spec = single(&["data"]);
        let path = EnvValue::Plain(format!("{}{path}", spec.volumes[0].destination));
        Specification { environment: [("PGDATA".to_owned(), path)].into(), ..spec }
    };
    assert_eq!(of_update(single(&["data"]), with_path("")), "downtime:ns/db");
    assert_eq!(of_update(with_path("/a"), with_path("/b")), "data-hidden:ns/db downtime:ns/db");
    let mut world = World::running(single(&["data"]), 2);
    world.attempt(Command::DeleteDeployments { ids: vec![world.db()] }).unwrap();
    world.run_for(10);
    let moved = apply(&mut world, with_path("/a"));
    assert_refused(world.attempt(checked(moved.clone(), "")), "data-hidden:ns/db");
    world.attempt(checked(moved, "data-hidden:ns/db")).unwrap();
    assert_eq!(world.state.required_data_paths(&world.deployment(world.db())), None);
    world.run_for(30);
    let next = apply(&mut world, Specification { image: "v2".into(), ..with_path("/a") });
    world.attempt(checked(next, "")).unwrap();
}

#[test]
fn the_commit_refuses_each_loss_that_the_request_does_not_name() {
    let mut world = World::running(with_folder(1, "v1"), 2);
    let (current, command) = (world.db(), apply(&mut world, gated("db", 1, "v1")));
    for accepted in ["", "data-hidden:ns/other", "data-deleted"] {
        assert_refused(world.attempt(checked(command.clone(), accepted)), "--accept data-hidden:ns/db");
        assert_eq!((world.db(), world.state.deployments().count()), (current, 1));
    }
    world.attempt(checked(command, "data-hidden:ns/db")).unwrap();
    assert_ne!(world.db(), current);
}

#[test]
fn a_second_copy_of_a_program_may_only_read_the_data_of_the_first() {
    let mut world = World::running(single(&["data"]), 2);
    let mut second = Specification { name: name("copy"), ..single(&["data"]) };
    let command = apply(&mut world, second.clone());
    assert_eq!(names(&world.state.consequences_of(command, world.now)), "two-writers:ns/copy");
    second.volumes[0].permission = Permission::ReadOnly;
    let command = apply(&mut world, second);
    assert_eq!(names(&world.state.consequences_of(command, world.now)), "");
}

#[test]
fn the_anonymous_volumes_of_a_deleted_worker_stay_until_a_user_names_them() {
    let mut world = World::running(gated("db", 1, "volume1"), 2);
    let data = world.data();
    let delete_data = || Command::DeleteAnonymousVolumes { namespace: name("ns"), name: name("db") };
    assert_refused(world.attempt(delete_data()), "uses its anonymous volumes");
    for redeploys in [true, false] {
        world.attempt(checked(Command::DeleteDeployments { ids: vec![world.db()] }, "")).unwrap();
        world.run_for(10);
        assert_eq!((world.state.deployments().count(), world.state.kept_volumes(data[&0].0).len()), (0, 1));
        if redeploys {
            world.deploy(gated("db", 1, "volume2")).unwrap();
            world.run_for(15);
            assert_eq!(world.data(), data);
        }
    }
    let covering = with_mount(MountSpec { destination: "/var/lib/db".into(), ..mount(VolumeKind::Bind, "/srv/db") });
    let command = apply(&mut world, covering);
    assert_refused(world.attempt(checked(command, "")), "data-hidden:ns/db");
    for command in [Command::DeleteNamespace { name: name("ns") }, delete_data()] {
        assert_refused(world.attempt(checked(command, "")), "data-deleted:ns/db");
    }
    assert_refused(world.attempt(checked(Command::RemoveNode { node: data[&0].0 }, "")), "data-hidden:");
    world.attempt(checked(delete_data(), "data-deleted")).unwrap();
    assert!(world.state.kept_volumes(data[&0].0).is_empty());
}

#[test]
fn a_failed_update_does_not_return_to_data_that_it_has_left() {
    let at_image_volume = MountSpec { destination: "/var/lib/db".into(), ..mount(VolumeKind::Volume, "data") };
    for (old, replaced) in [
        (single(&["data"]), mount(VolumeKind::Volume, "data")),
        (with_folder(1, "v1"), MountSpec { kind: VolumeKind::Volume, ..with_folder(1, "v1").volumes.remove(0) }),
        (gated("db", 1, "volume1"), at_image_volume),
    ] {
        let mut world = World::running(old, 2);
        let moved = MountSpec { source: "copy".into(), ..replaced };
        world.deploy(Specification { image: "v2-broken".into(), ..with_mount(moved) }).unwrap();
        world.run_for(90);
        assert_eq!(world.deployment(world.db()).spec.image, "v2-broken");
    }
}

#[test]
fn a_host_folder_is_used_on_the_node_that_has_it() {
    for index in 0..3 {
        let mut world = World::with_nodes(3);
        let holder = world.state.nodes().nth(index).unwrap().id;
        let mut command = apply(&mut world, with_folder(1, "v1"));
        let Command::Apply { deployments, .. } = &mut command else { unreachable!() };
        deployments[0].folder_nodes = vec![holder];
        world.attempt(command).unwrap();
        world.run_for(5);
        assert_eq!(world.slots()[&0].node, holder);
    }
}
