//! Tests that the JSON schema has the types and the ranges that the parser enforces.

use ring_api::manifest::{Manifest, ManifestError, Node, schema};
use serde_json::Value;

use crate::validator::Schema;

/// Each number of a manifest, and fields that contain it as `N`.
const NUMBERS: &[(&str, &str)] = &[
    ("autoscale.max", "autoscale: {min: 1, max: N, target_cpu: 50}"),
    ("autoscale.min", "autoscale: {min: N, max: 10000, target_cpu: 50}"),
    ("autoscale.target_cpu", "autoscale: {min: 1, max: 1, target_cpu: N}"),
    ("canary.replicas", "update: {canary: {replicas: N}}"),
    ("canary.weight", "update: {canary: {weight: N}}"),
    ("concurrency.limit", "kind: job, concurrency: {group: g, limit: N}"),
    ("deployment.completions", "kind: job, completions: N"),
    ("deployment.gpus", "gpus: N"),
    ("deployment.max_failed", "kind: job, completions: 1, max_failed: N"),
    ("deployment.parallelism", "kind: job, completions: 1, parallelism: N"),
    ("deployment.pids_limit", "pids_limit: N"),
    ("deployment.replicas", "replicas: N"),
    ("deployment.retries", "kind: job, retries: N"),
    ("deployment.ulimits", "ulimits: {core: N}"),
    ("gpu-request.count", "gpus: [{count: N}]"),
    ("health-check.port", "health_checks: [{type: tcp, port: N}]"),
    ("health-check.threshold", "health_checks: [{type: tcp, port: 1, threshold: N}]"),
    ("placement.max_per_node", "placement: {max_per_node: N}"),
    ("port.published", "ports: [{published: N, target: 1}]"),
    ("port.target", "ports: [{published: 1, target: N}]"),
    ("primary.port", "primary: {type: tcp, port: N}"),
    ("primary.threshold", "primary: {type: tcp, port: 1, threshold: N}"),
    ("rate-limit.burst", "routes: [{host: a.test, port: 1, rate_limit: {requests: 1, per: 1s, burst: N}}]"),
    ("rate-limit.requests", "routes: [{host: a.test, port: 1, rate_limit: {requests: N, per: 1s}}]"),
    ("restart.max", "restart: {max: N}"),
    (
        "retention.daily",
        "volumes: [{type: volume, source: v, destination: /v, backup: {target: t, mode: live, keep: {daily: N}}}]",
    ),
    (
        "retention.hourly",
        "volumes: [{type: volume, source: v, destination: /v, backup: {target: t, mode: live, keep: {hourly: N}}}]",
    ),
    ("retention.last", "volumes: [{type: volume, source: v, destination: /v, backup: {target: t, mode: live, keep: {last: N}}}]"),
    (
        "retention.monthly",
        "volumes: [{type: volume, source: v, destination: /v, backup: {target: t, mode: live, keep: {monthly: N}}}]",
    ),
    (
        "retention.weekly",
        "volumes: [{type: volume, source: v, destination: /v, backup: {target: t, mode: live, keep: {weekly: N}}}]",
    ),
    ("route.listen", "routes: [{protocol: tcp, port: 1, listen: N}]"),
    ("route.port", "routes: [{host: a.test, port: N}]"),
    ("schedule.keep", "kind: job, schedule: {cron: '@daily', keep: N}"),
    ("ulimit.hard", "ulimits: {core: {soft: N, hard: N}}"),
    ("ulimit.soft", "ulimits: {core: {soft: N, hard: -1}}"),
    ("update.parallelism", "update: {parallelism: N}"),
    ("user.group", "config: {user: {group: N}}"),
    ("user.id", "config: {user: {id: N}}"),
];

/// A schema and all its alternatives, items and values.
fn parts(schema: &Value) -> Vec<&Value> {
    let inner = schema["anyOf"].as_array().into_iter().flatten().chain([&schema["items"], &schema["additionalProperties"]]);
    std::iter::once(schema).chain(inner.filter(|one| one.is_object()).flat_map(parts)).collect()
}

/// All schemas of all fields, by names such as `port.target`.
fn fields(schema: &Value) -> Vec<(String, &Value)> {
    let mut found = Vec::new();
    for (section, definition) in schema["$defs"].as_object().unwrap() {
        for (name, field) in definition["properties"].as_object().into_iter().flatten() {
            found.extend(parts(field).into_iter().map(|part| (format!("{section}.{name}"), part)));
        }
    }
    found.sort_by(|a, b| a.0.cmp(&b.0));
    found
}

fn manifest(fields: &str) -> String {
    format!("deployments: {{w: {{image: i, {fields}}}}}")
}

fn is_valid(fields: &str) -> bool {
    Manifest::from_tree(&Node::from_yaml(&manifest(fields)).unwrap()).is_ok()
}

#[test]
fn the_parser_accepts_exactly_the_range_of_each_number() {
    let schema = schema();
    let mut numbers = fields(&schema);
    numbers.retain(|(_, field)| field["type"][0] == "integer" || field["type"] == "integer");
    let names: Vec<_> = numbers.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(names, NUMBERS.iter().map(|(name, _)| *name).collect::<Vec<_>>());
    for ((name, field), (_, written)) in numbers.iter().zip(NUMBERS) {
        let [least, most] = ["minimum", "maximum"].map(|key| i128::from(field[key].as_i64().unwrap()));
        let accepted = [least - 1, least, most, most + 1].map(|number| is_valid(&written.replace('N', &number.to_string())));
        assert_eq!(accepted, [false, true, true, false], "{name}: {least} to {most}");
    }
}

#[test]
fn a_zero_in_a_health_check_is_reported_at_its_field() {
    for (field, zero) in [("interval", "0s"), ("timeout", "0s"), ("threshold", "0")] {
        let text = manifest(&format!("health_checks: [{{type: tcp, port: 1, {field}: {zero}}}]"));
        let Err(ManifestError::Invalid(found)) = Manifest::from_tree(&Node::from_yaml(&text).unwrap()) else { panic!("{text}") };
        let found: Vec<_> = found.iter().map(|one| format!("{} {}", one.property_path, one.code)).collect();
        assert_eq!(found, [format!("deployments.w.health_checks[0].{field} deployment.health_checks.zero")]);
    }
}

#[test]
fn each_rule_of_an_update_has_its_code() {
    for (written, code) in [
        ("kind: job, update: {}", "update.job"),
        ("update: {deadline: 0s}", "update.deadline.zero"),
        ("update: {stop_delay: 6m}", "update.stop_delay.range"),
        ("update: {canary: {duration: 0s}}", "update.canary.duration.zero"),
        ("update: {canary: {keep_previous: 1m}}", "update.canary.keep_previous.mismatch"),
        ("update: {order: stop_first, canary: {}}", "update.canary.ambiguous"),
    ] {
        let tree = Node::from_yaml(&manifest(written)).unwrap();
        let Err(ManifestError::Invalid(found)) = Manifest::from_tree(&tree) else { panic!("{written}") };
        assert_eq!(found.into_iter().map(|one| one.code).collect::<Vec<_>>(), [format!("deployment.{code}")]);
    }
}

#[test]
fn a_release_has_deployments_and_one_namespace() {
    let read = |text: &str| Manifest::from_tree(&Node::from_yaml(text).unwrap());
    for (written, on_failure) in [("shop", "keep"), ("{name: shop, on_failure: rollback}", "rollback")] {
        let text = format!("release: {written}\ndeployments: {{w: {{image: i}}}}");
        let release = read(&text).unwrap().release.unwrap();
        assert_eq!((release.name.as_str(), release.on_failure.as_str()), ("shop", on_failure));
        assert_eq!(Schema::new().errors(&text), [""; 0]);
    }
    for (rest, code) in [
        ("deployments: {}", "manifest.release.required"),
        ("deployments: {a: {image: i}, b: {image: i, namespace: n}}", "manifest.release.mismatch"),
        ("deployments: {a: {image: i}}\nconfigs: {c: {namespace: n, data: {k: v}}}", "manifest.release.mismatch"),
    ] {
        let Err(ManifestError::Invalid(found)) = read(&format!("release: shop\n{rest}")) else { panic!("{rest}") };
        assert_eq!(found.into_iter().map(|one| one.code).collect::<Vec<_>>(), [code]);
    }
}

#[test]
fn only_the_contents_of_configs_have_no_structure() {
    let schema = schema();
    let is_bare = |field: &Value| {
        let is_any = ["type", "anyOf", "$ref"].iter().all(|key| field[key].is_null());
        is_any || (field["type"] == "object" && !field["additionalProperties"].is_object())
    };
    let bare: Vec<_> = fields(&schema).into_iter().filter(|(_, field)| is_bare(field)).map(|(name, _)| name).collect();
    assert_eq!(bare, ["config.data"]);
}

#[test]
fn the_schema_and_the_parser_agree_about_texts_and_lists() {
    let schema = Schema::new();
    let namespaces = |count: usize| format!("network: {{allow_from: [{}]}}", "a, ".repeat(count));
    for (written, valid) in [
        ("resources: {limits: {cpu: 500m, memory: 0.5Gi}}", true),
        ("resources: {limits: {cpu: lots}}", false),
        ("resources: {limits: {memory: 4GB}}", false),
        ("update: {parallelism: 100%}", true),
        ("update: {parallelism: 101%}", false),
        ("update: {parallelism: 0%}", false),
        ("update: {parallelism: 12.5%}", false),
        ("shm_size: 1gb", true),
        ("shm_size: big", false),
        ("stop_grace: 1m 30s", true),
        ("volumes: [{type: volume, destination: data}]", false),
        ("ports: [{published: 1, target: 1, host_ip: localhost}]", false),
        ("health_checks: [{type: http, url: localhost}]", false),
        ("placement: {constraints: [zone]}", false),
        ("environment: [A]", false),
        ("environment: [{A: b}, C=d]", true),
        ("labels: a=b", true),
        ("ports: null, restart: null, replicas: null, resources: {limits: null}", true),
        ("read_only: 'true', replicas: ' 2'", true),
        ("read_only: maybe", false),
        ("stop_grace: ' 1m  30s', resources: {limits: {cpu: ' 1', memory: '64  Mi'}}", true),
        ("restart: {base: 10s, cap: 5m, on_exhaustion: fail, max_attempts: 3}, config: {stop_timeout: 45}", true),
        ("volumes: [{type: config, source: c, key: k, destination: /k, on_change: none}]", true),
        ("health_checks: [{type: tcp}]", false),
        (&format!("name: {}", "a".repeat(100)), true),
        (&format!("name: {}", "a".repeat(101)), false),
        (&namespaces(100), true),
        (&namespaces(101), false),
    ] {
        assert_eq!((is_valid(written), schema.errors(&manifest(written)).is_empty()), (valid, valid), "{written}");
    }
}
