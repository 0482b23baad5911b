//! The behaviour of services that `docker compose config` does not show.

use ring_types::{Kind, Prerequisite};
use serde_json::json;

use super::support::{file, files, service};

#[test]
fn keys_become_their_native_fields() {
    let image_check = json!([{"type": "image", "on_failure": "alert", "readiness": true, "min_healthy_time": "0s"}]);
    let names = "container_name: c, hostname: h, networks: {default: {aliases: [x.test, a, C]}}";
    for (keys, pointer, expected) in [
        ("", "/restart/on", json!("never")),
        ("", "/update/order", json!("stop_first")),
        ("", "/config/image_pull_policy", json!("IfNotPresent")),
        ("", "/health_checks", image_check),
        ("", "/network", json!({"resolve": "stable", "aliases": ["shop-a-1"]})),
        (names, "/network/aliases", json!(["c", "h", "x.test"])),
        ("network_mode: host, ports: ['80:80']", "/network", json!({"mode": "host"})),
        ("network_mode: none", "/network", json!({"mode": "none"})),
        ("restart: 'on-failure:3'", "/restart", json!({"on": "failure", "max": 3})),
        ("restart: 'no', deploy: {restart_policy: {delay: 2s}}", "/restart", json!({"on": "always", "backoff": "2s"})),
        ("deploy: {mode: global}", "/replicas", json!("all")),
        ("deploy: {mode: replicated-job, replicas: 2}", "/completions", json!(2)),
        ("deploy: {update_config: {order: start-first, parallelism: 0}}", "/update/parallelism", json!("100%")),
        ("deploy: {placement: {constraints: ['node.labels.zone == eu']}}", "/placement/constraints/0", json!("zone==eu")),
        ("deploy: {resources: {reservations: {devices: [{count: 2, capabilities: [gpu]}]}}}", "/gpus", json!(2)),
        ("x-ring: {routes: [{host: a.example.com, port: 80}]}", "/update/order", json!("start_first")),
        ("x-ring: {schedule: '@daily'}", "/kind", json!("job")),
        ("mem_limit: 1.5gb, cpus: 0", "/resources", json!({"limits": {"memory": "1536Mi"}, "requests": {"memory": 0}})),
        ("cpus: 0.3333", "/resources/limits/cpu", json!("0.333")),
        ("stop_grace_period: 1500us", "/stop_grace", json!("2ms")),
        ("entrypoint: [''], command: run", "/entrypoint", json!([])),
        ("user: 'www-data:50', init: yes", "/init", json!(true)),
        ("extra_hosts: {db: '::1'}, security_opt: ['no-new-privileges:true']", "/extra_hosts/0", json!("db=::1")),
        ("volumes: [{type: tmpfs, target: /t, tmpfs: {size: 1k, mode: 01777}}]", "/tmpfs/~1t", json!("size=1024,mode=1777")),
    ] {
        let applied = service(keys);
        assert_eq!(applied.warnings(), [""; 0], "{keys}");
        assert_eq!(applied.loaded.manifest.to_json()["deployments"]["a"].pointer(pointer), Some(&expected), "{keys}");
    }
}

#[test]
fn an_awaited_end_makes_a_job() {
    let applied = file(
        "services:
          db: {image: x}
          cache: {image: x}
          migrate: {image: x, restart: 'on-failure:2', healthcheck: {test: 'true'}}
          web:
            image: x
            links: ['cache:redis']
            depends_on: {db: {condition: service_healthy}, migrate: {condition: service_completed_successfully}}",
    );
    let conditions: Vec<_> = applied.spec("web").depends_on.iter().map(|one| one.condition).collect();
    assert_eq!(conditions, [Prerequisite::Running, Prerequisite::Completed, Prerequisite::Started]);
    assert_eq!((applied.spec("migrate").kind, applied.spec("migrate").retries), (Kind::Job, 2));
    assert!(applied.spec("cache").aliases.contains(&"redis".to_owned()));
}

#[test]
fn a_service_gets_the_build_of_its_image() {
    let text = "services:
      web: {build: {context: app, args: [A, B], ssh: [default], extra_hosts: ['db:192.0.2.1'], shm_size: 1gb}, image: 'app'}
      worker: {image: 'app:latest'}
      api: {build: {target: api}}
      cron: {image: shop-api}
      published: {build: missing, image: other}";
    let applied = files(&[("compose.yaml", text), ("app/Dockerfile", ""), (".env", "A=1")]);
    let builds =
        applied.client.builds.iter().map(|one| (&*one.label, one.fields.context.as_deref().unwrap(), one.fields.args.len()));
    assert_eq!(builds.collect::<Vec<_>>(), [("web", "./app", 1), ("worker", "./app", 1), ("api", ".", 0), ("cron", ".", 0)]);
    assert_eq!((&*applied.spec("published").image, applied.warnings().len()), ("other", 1));
}

#[test]
fn services_that_rely_on_one_host_form_a_group() {
    let socket = "volumes: ['/var/run/docker.sock:/var/run/docker.sock']";
    let time = "volumes: ['/etc/localtime:/etc/localtime']";
    for (a, b, members) in [
        ("volumes: ['/srv:/s']", "volumes: ['/srv/media:/m:ro']", "ab"),
        ("volumes: ['/srv/a:/s']", "volumes: ['/srv/ab:/m']", ""),
        (time, time, ""),
        (socket, "labels: [traefik.enable=true]", "ab"),
        ("network_mode: host", "ports: ['5432:5432']", "ab"),
        ("network_mode: host, deploy: {mode: global}", "ports: ['80:80']", ""),
    ] {
        let applied = file(&format!("services: {{a: {{image: x, {a}}}, b: {{image: x, {b}}}, c: {{image: x}}}}"));
        let found: String = ["a", "b", "c"].into_iter().filter(|name| applied.spec(name).node_group.is_some()).collect();
        assert_eq!(found, members, "{a}");
    }
}

#[test]
fn only_networks_that_separate_services_are_named() {
    for (a, b, open, internal) in [
        ("networks: [front]", "networks: [front]", "", ""),
        ("networks: [front, back]", "networks: [front]", "", ""),
        ("networks: [front]", "network_mode: host", "", ""),
        ("networks: [front]", "init: true", "front", ""),
        ("networks: [front]", "profiles: [tools]", "front", ""),
        ("networks: [front, default, back]", "networks: [back]", "default front", "back"),
        ("networks: [back]", "networks: [back]", "", "back"),
    ] {
        let services = format!("services: {{a: {{image: x, {a}}}, b: {{image: x, {b}}}}}");
        let applied = file(&format!("{services}\nnetworks: {{front: , back: {{internal: true}}}}"));
        let networks = &applied.spec("a").networks;
        assert_eq!([networks.open.join(" "), networks.internal.join(" ")], [open, internal], "{a} and {b}");
    }
}
