//! Tests that a specification survives its conversion to a manifest. The specifications combine the examples of all fields.

use proptest::prelude::*;
use ring_api::manifest::{Manifest, Node, to_manifest};
use ring_api::model::{Deployment, DeploymentOptions};
use ring_types::{EnvValue, Specification};
use serde_json::{Value, json};

use super::{deployment, rows};
use crate::validator::Schema;

fn read(deployment: &Value) -> Option<Specification> {
    Some(Manifest::from_json(deployment.to_string().as_bytes()).ok()?.deployments.remove(0).spec)
}

/// Lists are joined and maps are merged, so that the fields of one map also occur together.
fn merge(all: &mut Value, more: Value) {
    match (all, more) {
        (Value::Array(all), Value::Array(more)) => all.extend(more),
        (Value::Object(all), Value::Object(more)) => {
            for (key, value) in more {
                merge(all.entry(key).or_insert(Value::Null), value);
            }
        }
        (all, more) => *all = more,
    }
}

/// Adds each example that keeps the deployment valid.
fn combine(examples: Vec<&str>) -> Specification {
    let mut all = json!({ "name": "w", "namespace": "n", "image": "i:1" });
    for example in examples {
        let mut larger = all.clone();
        merge(&mut larger, Node::from_yaml(&format!("{{{example}}}")).unwrap().to_json());
        (larger["name"], larger["namespace"]) = ("w".into(), "n".into());
        if read(&larger).is_some() {
            all = larger;
        }
    }
    read(&all).unwrap()
}

fn specs() -> impl Strategy<Value = Specification> {
    let examples = rows().map(|row| row.2).chain(["on_node_loss: reschedule"; 5]).filter(|written| !written.is_empty());
    let examples = prop::collection::vec(prop::sample::select(examples.collect::<Vec<_>>()), 0..30);
    (examples, "[^\\x00]{0,8}|true|null|1\\.10|\\$A").prop_map(|(examples, text)| {
        let mut spec = combine(examples);
        spec.command.push(text.clone());
        spec.labels.insert("any".to_owned(), text.clone());
        spec.environment.insert("ANY".to_owned(), EnvValue::Plain(text));
        spec
    })
}

fn assert_round_trip(spec: &Specification) {
    let mut written = to_manifest(spec);
    if spec.config.username.is_some() {
        written["config"]["password"] = "p".into();
    }
    assert_eq!(read(&written).as_ref(), Some(spec), "{written}");

    // The command line sends the manifest that it has read, and a client reads a deployment from a reply.
    let manifest = Manifest::from_json(written.to_string().as_bytes()).unwrap();
    assert_eq!(Manifest::from_json(manifest.to_json().to_string().as_bytes()).unwrap().to_json(), manifest.to_json());
    let reply = Deployment {
        volumes: spec.volumes.clone(),
        health_checks: spec.health_checks.clone(),
        depends_on: spec.depends_on.clone(),
        options: spec.into(),
        ..serde_json::from_value(crate::documented_calls::deployment_json()).unwrap()
    };
    assert_eq!(serde_json::from_value::<Deployment>(json!(reply)).unwrap(), reply);

    // A client puts the options of a reply into a manifest again.
    let options = json!(DeploymentOptions::from(spec));
    let mut again = json!({ "name": "w", "image": "i", "kind": spec.kind });
    merge(&mut again, options);
    let again = read(&again).unwrap();
    assert_eq!((&again.routes, &again.schedule, &again.container), (&spec.routes, &spec.schedule, &spec.container));
    assert_eq!((again.parallel, &again.concurrency), (spec.parallel, &spec.concurrency));
}

proptest! {
    #[test]
    fn combined_fields_survive(spec in specs()) {
        assert_round_trip(&spec);
    }
}

#[test]
fn each_example_survives_and_its_manifest_matches_the_schema() {
    let schema = Schema::new();
    for written in rows().map(|row| row.2).chain(["on_node_loss: reschedule", "kind: job, on_node_loss: reschedule"]) {
        let spec = deployment(written).spec;
        assert_round_trip(&spec);
        assert_eq!(schema.errors(&to_manifest(&spec).to_string()), [""; 0], "{written}");
    }
}

/// A written `reschedule` would let a worker start without its data.
#[test]
fn unused_fields_are_not_written() {
    let written = to_manifest(&deployment("volumes: ['/srv/db:/data'], gpus: 0, read_only: false").spec);
    let expected = json!({
        "name": "w", "namespace": "n", "image": "i:1", "runtime": "docker", "kind": "worker", "replicas": 1, "retries": 0,
        "volumes": [{ "type": "bind", "source": "/srv/db", "destination": "/data", "driver": "local", "permission": "rw" }],
        "config": { "image_pull_policy": "Always", "use_host_auth": false, "user": { "privileged": false } },
        "network": { "mode": "bridge" }, "placement": { "spread": "node" }, "stop_grace": "10s",
        "restart": { "max": u32::MAX, "backoff": "1s", "max_backoff": "1m" },
    });
    assert_eq!(written, expected);
}

#[test]
fn a_whole_manifest_survives() {
    let text = r#"
release: {name: shop, on_failure: rollback, watch: 2m}
namespaces: {first: {name: shop}}
configs:
  empty: {namespace: shop, data: {}}
  site: {namespace: shop, name: files, data: {a: "1.10", b: {x: 1.10}}, binary: {c: /wA=}, labels: {team: web}}
secret_values: {shop/key: /wA=}
deployments:
  w: {namespace: shop, name: web, image: "i:1", config: {username: u, password: p}}
"#;
    let manifest = Manifest::from_tree(&Node::from_yaml(text).unwrap()).unwrap();
    assert_eq!(Manifest::from_json(manifest.to_json().to_string().as_bytes()).unwrap(), manifest);
    assert_eq!(Manifest::from_json(Manifest::default().to_json().to_string().as_bytes()).unwrap(), Manifest::default());
}

#[test]
fn the_command_of_a_check_is_a_text_in_a_reply() {
    let health_checks = deployment("health_checks: [{type: command, command: [echo, a b]}]").spec.health_checks;
    let reply =
        json!(Deployment { health_checks, ..serde_json::from_value(crate::documented_calls::deployment_json()).unwrap() });
    let check = &reply["health_checks"][0];
    assert_eq!((&check["type"], &check["command"]), (&json!("command"), &json!("echo 'a b'")));
    assert_eq!(check["program"], json!(["echo", "a b"]));
}
