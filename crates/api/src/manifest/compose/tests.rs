//! Tests of the conversion, from the Compose file to the specification.

use std::io;
use std::path::Path;

use ring_types::{CheckKind, DependencyCondition, EnvValue, Kind, Permission, VolumeKind};

use super::super::{Node, ParsedManifest, Variables, interpolate};
use super::*;

/// The files of the project.
fn read(path: &str) -> io::Result<Vec<u8>> {
    match path {
        "./nginx.conf" => Ok(b"server {}".to_vec()),
        "web.env" => Ok(b"DB_PASSWORD=hu$sh\nHOME=/srv\nLEVEL=info\n".to_vec()),
        _ => Err(io::ErrorKind::NotFound.into()),
    }
}

fn converted(text: &str, profiles: &[&str]) -> (String, Vec<String>) {
    let profiles: Vec<_> = profiles.iter().map(|profile| (*profile).to_owned()).collect();
    let project = Project { folder: Path::new("/home/me/shop"), profiles: &profiles, read: &read };
    let conversion = convert(text, &project).unwrap();
    (conversion.manifest.to_yaml().unwrap(), conversion.notes.iter().map(ToString::to_string).collect())
}

/// The converted manifest as `ring apply` reads it.
fn applied(text: &str, variables: &[(&str, &str)]) -> (ParsedManifest, Vec<String>) {
    let (yaml, notes) = converted(text, &[]);
    let mut tree = Node::from_yaml(&yaml).unwrap();
    let found = interpolate(&mut tree, &Variables::from_pairs(variables.iter().copied()), true);
    assert_eq!(found.violations, [], "{yaml}");
    super::super::take_in_files_as_bytes(&mut tree, |path, _| read(path).map_err(|error| error.to_string())).unwrap();
    (ParsedManifest::from_tree(&tree).unwrap_or_else(|error| panic!("{yaml}: {error:?}")), notes)
}

const SHOP: &str = r#"
name: shop
x-common: &common
  restart: unless-stopped
  logging: {driver: json-file}
services:
  db:
    <<: *common
    image: postgres:${PG:-18}
    environment: [POSTGRES_PASSWORD_FILE=/run/secrets/db_password]
    volumes: ["data:/var/lib/postgresql"]
    secrets: [db_password]
    healthcheck:
      test: ["CMD-SHELL", "pg_isready -U $$POSTGRES_USER"]
      interval: 5s
      retries: 5
  migrate:
    build: .
    command: ./migrate --all
    depends_on:
      db: {condition: service_healthy}
  web:
    <<: *common
    image: shop:1
    env_file: web.env
    environment: {LEVEL: debug, TOKEN: }
    ports: ["127.0.0.1:8080-8081:80-81", "9000"]
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - {type: bind, source: ./data, target: /data}
    configs: [{source: site, target: /etc/site.conf}]
    depends_on:
      migrate: {condition: service_completed_successfully}
      db: {condition: service_started}
    deploy:
      replicas: 2
      resources: {limits: {cpus: "0.50", memory: 512M}}
      update_config: {parallelism: 1}
  debug:
    image: busybox
    profiles: [tools]
volumes: {data: }
secrets: {db_password: {file: ./password.txt}}
configs: {site: {content: "port = 80"}}
networks: {default: }
"#;

#[test]
fn a_project_becomes_a_valid_manifest() {
    let variables = [("MIGRATE_IMAGE", "r.example/migrate:1"), ("DB_PASSWORD", "hu$sh")];
    let (manifest, _) = applied(SHOP, &variables);
    let spec = |name: &str| &manifest.deployments.iter().find(|entry| entry.label == name).unwrap().spec;
    let (db, migrate, web) = (spec("db"), spec("migrate"), spec("web"));
    assert_eq!(
        (db.image.as_str(), db.namespace.as_str(), db.kind, migrate.kind),
        ("postgres:18", "shop", Kind::Worker, Kind::Job)
    );
    assert_eq!(db.health_checks[0].kind, CheckKind::Command { command: "pg_isready -U $POSTGRES_USER".into() });
    assert!(db.health_checks[0].readiness && db.health_checks[0].threshold == 5);
    assert_eq!((db.volumes[1].kind, &*db.volumes[1].destination), (VolumeKind::Secret, "/run/secrets/db_password"));
    assert_eq!((migrate.image.as_str(), migrate.command.len()), ("r.example/migrate:1", 2));
    let plain = |text: &str| EnvValue::Plain(text.to_owned());
    for (name, value) in [("DB_PASSWORD", "hu$sh"), ("HOME", "/srv"), ("LEVEL", "debug"), ("TOKEN", "")] {
        assert_eq!(web.environment[name], plain(value), "{name}");
    }
    let ports: Vec<_> = web.ports.iter().map(|port| (port.published, port.target, &*port.host_ip)).collect();
    assert_eq!(ports, [(8080, 80, "127.0.0.1"), (8081, 81, "127.0.0.1")]);
    let mounts: Vec<_> = web.volumes.iter().map(|mount| (mount.kind, &*mount.source, mount.permission)).collect();
    assert_eq!(
        mounts,
        [
            (VolumeKind::Config, "web-files", Permission::ReadOnly),
            (VolumeKind::Bind, "/home/me/shop/data", Permission::ReadWrite),
            (VolumeKind::Config, "site", Permission::ReadOnly),
        ]
    );
    let conditions: Vec<_> = web.depends_on.iter().map(|one| (&*one.deployment, one.condition)).collect();
    assert_eq!(conditions, [("migrate", DependencyCondition::Completed), ("db", DependencyCondition::Running)]);
    assert_eq!((web.replicas, web.resources.reserved().1.0), (2, 512 << 20));
    assert_eq!(manifest.configs.iter().find(|config| config.label == "web-files").unwrap().data["nginx.conf"], "server {}");
}

#[test]
fn each_key_without_an_equivalent_is_reported_with_its_line() {
    let (yaml, notes) = converted(SHOP, &[]);
    assert!(!yaml.contains("hu$sh"), "the manifest contains a password: {yaml}");
    for (path, reason) in [
        ("services.db.logging", "ring deployment logs"),
        ("services.migrate.build", "build and push the image; set MIGRATE_IMAGE to its name (line 18)"),
        ("services.web.ports", "ring needs the port of the node"),
        ("services.web.volumes", "/home/me/shop/data is a path of this host"),
        ("services.web.deploy.update_config", "one instance at a time"),
        ("services.debug", "profiles tools: convert it with --profile NAME"),
        ("secrets.db_password", "ring secret create db_password -n shop --value-file ./password.txt"),
        ("networks", "share one network"),
        ("env_file", "--env-file web.env"),
    ] {
        assert!(notes.iter().any(|note| note.starts_with(&format!("{path}: ")) && note.contains(reason)), "{path}: {notes:#?}");
    }
    assert!(converted(SHOP, &["tools"]).0.contains("debug:"));
}

#[test]
fn short_and_long_forms_mean_the_same() {
    for (service, check) in [
        ("command: sh -c 'a && b'", "command:\n  - sh\n  - -c\n  - a && b\n"),
        ("restart: 'no'", "kind: job\n"),
        ("restart: 'on-failure:3'", "kind: job\n"),
        ("user: '1000:50'", "user:\n  id: 1000\n  group: 50\n"),
        ("user: root", "user:\n  id: 0\n"),
        ("stop_signal: SIGTERM", "image: x\n"),
        ("ports: [{target: '53-54', published: '53-54', host_ip: '127.0.0.1', protocol: udp}]", "127.0.0.1:54:54/udp"),
        ("mem_limit: 1g", "memory: 1Gi\n"),
        ("network_mode: host", "network:\n  mode: host\n"),
        ("ports: [{target: 53, published: '53', protocol: udp}]", "- published: 53\n"),
        ("volumes: ['${DATA:-/srv}:/data:ro,z']", "${DATA:-/srv}:/data:ro"),
        ("labels: [a=b]", "labels:\n  a: b\n"),
        ("deploy: {placement: {constraints: ['node.labels.zone == eu']}}", "zone==eu"),
        ("stop_grace_period: 1m30s", "stop_grace: 1m30s\n"),
    ] {
        let (yaml, notes) = converted(&format!("services: {{a: {{image: x, {service}}}}}"), &[]);
        let unindented: String = yaml.lines().map(|line| line.trim_start().to_owned() + "\n").collect();
        let check: String = check.lines().map(|line| line.trim_start().to_owned() + "\n").collect();
        assert!(unindented.contains(check.trim_end()), "{service}: {yaml}");
        assert_eq!(notes, [""; 0], "{service}");
    }
}

#[test]
fn a_service_with_an_exposed_port_is_a_worker() {
    let (yaml, _) = converted("services: {a: {image: x, restart: on-failure, expose: [80]}}", &[]);
    assert!(!yaml.contains("kind: job"), "{yaml}");
}

#[test]
fn a_subpath_of_a_volume_is_reported() {
    let (_, notes) = converted("services: {a: {image: x, volumes: [{source: d, target: /d, volume: {subpath: logs}}]}}", &[]);
    assert!(notes.iter().any(|note| note.contains("not only its folder logs")), "{notes:?}");
}

#[test]
fn a_file_without_services_is_an_error() {
    let project = Project { folder: Path::new("/"), profiles: &[], read: &read };
    let error = convert("deployments: {}", &project).unwrap_err();
    assert_eq!(error.to_string(), "this file is not a Compose file: it has no services");
}

#[test]
fn container_options_are_kept() {
    let options = "image: x, devices: [/dev/fuse], cap_add: [NET_ADMIN], cap_drop: [ALL], ulimits: {nofile: 99}, shm_size: 1gb, \
                   sysctls: [net.core.somaxconn=9], extra_hosts: ['db=192.0.2.7'], tmpfs: /run, read_only: true";
    let (manifest, notes) = applied(&format!("services: {{a: {{{options}}}}}"), &[]);
    let direct = Node::from_yaml(&format!("deployments: {{a: {{namespace: shop, {options}}}}}")).unwrap();
    assert_eq!(manifest.deployments[0].spec.container, ParsedManifest::from_tree(&direct).unwrap().deployments[0].spec.container);
    assert_eq!(notes, [""; 0]);
}

#[test]
fn requests_for_gpus_become_a_number() {
    let reserved = |device: &str| format!("deploy: {{resources: {{reservations: {{devices: [{{{device}}}]}}}}}}");
    for (service, gpus, note_count) in [
        (reserved("driver: nvidia, count: 2, capabilities: [gpu]"), 2, 0),
        (reserved("count: '${GPUS:-3}', capabilities: [gpu]"), 3, 0),
        (reserved("device_ids: ['0', '3'], capabilities: [gpu]"), 2, 1),
        (reserved("capabilities: [tpu]"), 0, 1),
        ("gpus: all".to_owned(), 1, 1),
        ("devices: [nvidia.com/gpu=all]".to_owned(), 0, 1),
    ] {
        let (manifest, notes) = applied(&format!("services: {{a: {{image: x, {service}}}}}"), &[]);
        assert_eq!((manifest.deployments[0].spec.gpus(), notes.len()), (gpus, note_count), "{service}: {notes:?}");
    }
}
