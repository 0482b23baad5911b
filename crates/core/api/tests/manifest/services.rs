//! Tests of the fields that give a deployment the behaviour of a Compose service.

use ring_api::manifest::{Manifest, ManifestError, Node};
use ring_types::{HostPaths, Prerequisite, Probe, RestartOn, SecurityLevel, Span, UploadChanges, security_violations};

use super::{Row, deployment};

pub(super) const UPLOAD: &str = "volumes: [{type: volume, source: u, destination: /u, upload: {file: true, changes: ignore, image: \
    'ring.internal/u@sha256:0000000000000000000000000000000000000000000000000000000000000000'}}]";

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    ("Deployment", "replicas", "replicas: all, network: {mode: host}", |d| d.spec.every_node),
    ("Deployment", "entrypoint", "entrypoint: sh -c", |d| d.spec.process.entrypoint.as_ref().unwrap() == &["sh", "-c"]),
    ("Deployment", "entrypoint", "entrypoint: [], command: x", |d| d.spec.process.entrypoint == Some(Vec::new())),
    ("Deployment", "entrypoint", "entrypoint: [''], command: x", |d| d.spec.process.entrypoint == Some(Vec::new())),
    ("Deployment", "entrypoint", "entrypoint: null", |d| d.spec.process.is_default()),
    ("Deployment", "working_dir", "working_dir: /app", |d| d.spec.process.working_dir.as_deref() == Some("/app")),
    ("Deployment", "user", "user: 'www-data:33'", |d| d.spec.process.user.as_deref() == Some("www-data:33")),
    ("Deployment", "hostname", "hostname: db.local", |d| d.spec.process.hostname.as_deref() == Some("db.local")),
    ("Deployment", "init", "init: true", |d| d.spec.process.init),
    ("Deployment", "pid", "pid: host", |d| d.spec.process.host_pid),
    ("Deployment", "stop_signal", "stop_signal: 3", |d| d.spec.process.stop_signal.as_deref() == Some("SIGQUIT")),
    ("Deployment", "group_add", "group_add: [video, 44]", |d| d.spec.process.group_add == ["video", "44"]),
    ("Deployment", "tty", "tty: true", |d| d.spec.process.tty),
    ("Deployment", "stdin_open", "stdin_open: true", |d| d.spec.process.stdin_open),
    ("Deployment", "pids_limit", "pids_limit: 9", |d| d.spec.process.pids_limit == Some(9)),
    ("Deployment", "security_opt", "security_opt: [no-new-privileges, 'label:type:a']", |d| d.spec.process.security_opt == ["no-new-privileges=true", "label=type:a"]),
    ("Deployment", "anonymous_volumes", "anonymous_volumes: replace", |d| !d.spec.keep_anonymous),
    ("Network", "aliases", "network: {aliases: [my_db.local]}", |d| d.spec.aliases == ["my_db.local"]),
    ("Network", "round_robin", "network: {resolve: stable, round_robin: true}", |d| d.spec.round_robin),
    ("Health check", "start_interval", "health_checks: [{type: tcp, port: 1, start_period: 1m, start_interval: 2s}]", |d| {
        d.spec.health_checks[0].start_interval == Some(ring_types::Span::seconds(2))
    }),
    ("Deployment", "primary", "primary: {type: tcp, port: 1}", |d| d.spec.primary.is_some() && d.spec.health_checks.is_empty()),
    ("Primary", "type", "primary: {type: tcp, port: 1}", |d| (d.spec.primary.as_ref().unwrap().interval, d.spec.primary.as_ref().unwrap().threshold) == (ring_types::Span::seconds(1), 2)),
    ("Primary", "port", "primary: {type: tcp, port: 7}", |d| d.spec.primary.as_ref().unwrap().kind == Probe::Tcp { port: 7 }),
    ("Primary", "url", "primary: {type: http, url: 'http://localhost/p'}", |d| d.spec.primary.as_ref().unwrap().kind.as_str() == "http"),
    ("Primary", "command", "primary: {type: command, command: [a, b]}", |d| matches!(d.spec.primary.as_ref().unwrap().kind, Probe::Exec { .. })),
    ("Primary", "interval", "primary: {type: tcp, port: 1, interval: 2s}", |d| d.spec.primary.as_ref().unwrap().interval == ring_types::Span::seconds(2)),
    ("Primary", "timeout", "primary: {type: tcp, port: 1, timeout: 9s}", |d| d.spec.primary.as_ref().unwrap().timeout == ring_types::Span::seconds(9)),
    ("Primary", "threshold", "primary: {type: tcp, port: 1, threshold: 5}", |d| d.spec.primary.as_ref().unwrap().threshold == 5),
    ("Network", "mode", "network: {mode: none}", |d| d.spec.is_offline()),
    ("Network", "join", "network: {join: [front]}", |d| d.spec.networks.open == ["front"]),
    ("Network", "join_internal", "network: {join_internal: [back]}", |d| d.spec.networks.are_internal()),
    ("Network", "resolve", "network: {resolve: stable}", |d| d.spec.stable_name),
    ("Placement", "group", "placement: {group: media}", |d| d.spec.node_group.as_ref().unwrap().as_str() == "media"),
    ("Restart", "on", "restart: {on: failure}", |d| d.spec.restart_on == RestartOn::Failure),
    ("Dependency", "condition", "depends_on: [{deployment: db, condition: started}]", |d| d.spec.depends_on[0].condition == Prerequisite::Started),
    ("Dependency", "condition", "depends_on: [{deployment: db, condition: deployed}]", |d| d.spec.depends_on[0].condition == Prerequisite::Deployed),
    ("Health check", "command", "health_checks: [{type: command, command: [a, 'b c']}]", |d| matches!(&d.spec.health_checks[0].kind, Probe::Exec { command } if command == &["a", "b c"])),
    ("Health check", "type", "health_checks: [{type: image, timeout: 2s}]", |d| (d.spec.health_checks[0].interval, d.spec.health_checks[0].timeout) == (Span::ZERO, Span::seconds(2))),
    ("Mount", "shared", "replicas: 2, volumes: [{type: volume, source: s, destination: /s, shared: true}]", |d| d.spec.volumes[0].shared),
    ("Mount", "mode", "volumes: [{type: secret, source: s, destination: /f, mode: 0750}]", |d| d.spec.volumes[0].mode == Some(0o750)),
    ("Mount", "create", "volumes: [{type: bind, source: /c, destination: /c, create: true}]", |d| d.spec.volumes[0].create),
    ("Mount", "upload", UPLOAD, |d| !d.spec.volumes[0].is_plain_upload()),
    ("Upload", "image", UPLOAD, |d| d.spec.stored_images().map(|image| image.name).eq(["u"])),
    ("Upload", "file", UPLOAD, |d| d.spec.volumes[0].upload.as_ref().unwrap().file),
    ("Upload", "changes", UPLOAD, |d| d.spec.volumes[0].upload.as_ref().unwrap().changes == UploadChanges::Ignore),
];

#[test]
fn each_mistake_has_one_error_at_its_field() {
    for (written, code) in [
        ("runtime: process, command: x, entrypoint: sh", "entrypoint.mismatch"),
        ("runtime: process, command: x, init: true", "init.mismatch"),
        ("runtime: process, command: x, health_checks: [{type: image}]", "health_checks.type.mismatch"),
        ("runtime: cloud-hypervisor, pid: host", "pid.mismatch"),
        ("runtime: process, command: x, network: {join: [a]}", "network.join.mismatch"),
        ("runtime: cloud-hypervisor, network: {join_internal: [a]}", "network.join_internal.mismatch"),
        ("runtime: process, command: x, network: {mode: none}", "network.mode.mismatch"),
        ("network: {mode: host, join: [a]}", "network.join.ambiguous"),
        ("network: {join: ['a b']}", "network.join.invalid"),
        ("network: {join_internal: [a]}, ports: ['80:80']", "ports.ambiguous"),
        ("network: {mode: none}, ports: ['80:80']", "ports.ambiguous"),
        ("network: {mode: none}, health_checks: [{type: tcp, port: 80}]", "health_checks.ambiguous"),
        ("working_dir: app", "working_dir.absolute"),
        ("stop_signal: SIGNOPE", "stop_signal.unknown"),
        ("hostname: 'a b'", "hostname.invalid"),
        ("user: 'a:b:c'", "user.invalid"),
        ("user: a, config: {user: {id: 1}}", "user.ambiguous"),
        ("security_opt: ['seccomp:./profile.json']", "security_opt.unknown"),
        ("health_checks: [{type: command, command: []}]", "health_checks.command.required"),
        ("network: {aliases: ['a/b']}", "network.aliases.invalid"),
        ("network: {mode: host, resolve: stable}", "network.resolve.ambiguous"),
        ("kind: job, replicas: all", "replicas.job"),
        ("replicas: all, volumes: ['data:/data']", "volumes.rw.replicas"),
        ("replicas: all, autoscale: {min: 1, max: 2, target_cpu: 50}", "autoscale.ambiguous"),
        ("volumes: [{type: secret, source: s, destination: /f, mode: 4755}]", "volumes.mode.invalid"),
        ("volumes: [{type: volume, source: u, destination: /u, upload: ./app}]", "volumes.upload.not_inlined"),
        (&UPLOAD.replace("source: u,", ""), "volumes.upload.mismatch"),
    ] {
        let tree = Node::from_yaml(&format!("{{name: w, image: i, {written}}}")).unwrap();
        let Err(ManifestError::Invalid(found)) = Manifest::from_tree(&tree) else { panic!("{written}") };
        assert_eq!(found.into_iter().map(|one| one.code).collect::<Vec<_>>(), [format!("deployment.{code}")], "{written}");
    }
}

#[test]
fn a_mode_stays_octal_in_the_request() {
    for mode in ["0644", "644", "0o644", "'0644'"] {
        let text = format!("{{name: w, image: i, volumes: [{{type: secret, source: s, destination: /f, mode: {mode}}}]}}");
        let request = Node::from_yaml(&text).unwrap().to_json().to_string();
        assert_eq!(Manifest::from_json(request.as_bytes()).unwrap().deployments[0].spec.volumes[0].mode, Some(0o644), "{mode}");
    }
}

#[test]
fn security_levels_limit_the_process_options() {
    use SecurityLevel::{Baseline, Restricted};
    for (written, level, expected) in [
        ("user: root, security_opt: [no-new-privileges]", Baseline, &[][..]),
        ("pid: host, security_opt: ['seccomp:unconfined']", Baseline, &["pid", "security_opt[0]"]),
        ("user: '1000:1000'", Restricted, &[]),
        ("user: app", Restricted, &["user"]),
        ("user: '00'", Restricted, &["user"]),
    ] {
        let found = security_violations(&deployment(written).spec, level, &HostPaths::default());
        assert_eq!(found.iter().map(|one| &one.property_path).collect::<Vec<_>>(), expected, "{written}");
    }
}
