//! Tests that texts keep their spelling from the manifest to the specification, in YAML and in JSON.

use proptest::prelude::*;
use ring_api::manifest::{Manifest, Node, Variables, interpolate};
use ring_types::{EnvValue, Specification};

fn from_yaml(text: &str) -> Manifest {
    Manifest::from_tree(&Node::from_yaml(text).unwrap()).unwrap_or_else(|error| panic!("{text}: {error:?}"))
}

/// Reads a manifest directly, and through the JSON that the command line sends to the server.
fn both_ways(text: &str) -> [Manifest; 2] {
    let sent = Node::from_yaml(text).unwrap().to_json().to_string();
    [from_yaml(text), Manifest::from_json(sent.as_bytes()).unwrap()]
}

fn value<'a>(spec: &'a Specification, name: &str) -> &'a str {
    match &spec.environment[name] {
        EnvValue::Plain(text) => text,
        EnvValue::Secret(_) => panic!("{name} is a secret"),
    }
}

/// A manifest with the scalar in every kind of text field.
fn with_scalar(scalar: &str) -> String {
    format!(
        "configs: {{c: {{name: c, namespace: n, data: {{k: {scalar}}}}}}}\n\
         deployments: {{d: {{name: d, namespace: n, image: i, command: [{scalar}], environment: {{V: {scalar}}}, labels: {{l: {scalar}}}}}}}"
    )
}

fn texts(manifest: &Manifest) -> [&str; 4] {
    let spec = &manifest.deployments[0].spec;
    [&manifest.configs[0].data["k"], &spec.command[0], value(spec, "V"), &spec.labels["l"]]
}

const SCALARS: &[&str] = &[
    "1.0",
    "2.50",
    "1.",
    "+1",
    "-0",
    "0x1F",
    "0o17",
    "0362525",
    "72044e0",
    "123e456",
    "1E5",
    "1_000",
    ".inf",
    "-.INF",
    ".NaN",
    "True",
    "FALSE",
    "true",
    "yes",
    "No",
    "on",
    "2026-12-18",
    "12:30:45",
    "1.2.3",
    "123456789012345678901234567890",
    "a b",
];

#[test]
fn plain_scalars_keep_their_spelling() {
    for scalar in SCALARS {
        for manifest in both_ways(&with_scalar(scalar)) {
            assert_eq!(texts(&manifest), [*scalar; 4]);
        }
    }
}

#[test]
fn numbers_of_json_keep_their_spelling() {
    for scalar in ["1.0", "2.50", "-0", "123e456", "1E5", "72044e0", "true", "123456789012345678901234567890"] {
        let json = r#"{"configs": {"c": {"name": "c", "namespace": "n", "data": {"k": S}}}, "deployments": {"d": {"name": "d", "namespace":
            "n", "image": "i", "command": [S], "environment": {"V": S}, "labels": {"l": S}}}}"#
            .replace('S', scalar);
        assert_eq!(texts(&Manifest::from_json(json.as_bytes()).unwrap()), [scalar; 4]);
        assert_eq!(texts(&from_yaml(&json)), [scalar; 4]);
    }
}

#[test]
fn typed_fields_keep_their_types() {
    let text = "deployments: {d: {name: d, namespace: n, image: i, replicas: 2, ports: [{published: '80', target: 81}], \
                config: {use_host_auth: True}, health_checks: [{type: tcp, port: 1, readiness: FALSE}]}}";
    for manifest in both_ways(text) {
        let spec = &manifest.deployments[0].spec;
        assert_eq!((spec.replicas, spec.ports[0].published, spec.ports[0].target), (2, 80, 81));
        assert!(spec.config.use_host_auth && !spec.health_checks[0].readiness);
    }
    let sent = Node::from_yaml(text).unwrap().to_json().to_string();
    assert!(sent.contains(r#""use_host_auth":true"#) && sent.contains(r#""replicas":2"#), "text has one form: {sent}");
}

#[test]
fn structured_data_of_a_config_is_the_same_json() {
    let text = "configs: {c: {name: c, namespace: n, data: {k: {b: [1.0, 1e3, True, null, 'True', \"x\"], a: '1.0'}}}}";
    for manifest in both_ways(text) {
        assert_eq!(manifest.configs[0].data["k"], r#"{"a":"1.0","b":[1.0,1e3,true,null,"True","x"]}"#);
    }
}

/// A manifest with the syntax of Compose for variables and extension fields.
const FORMS: &str = "\
x-common: &common
  namespace: inputs
  runtime: process
  kind: job
deployments:
  forms:
    <<: *common
    name: forms
    command: [sh, -c, 'echo \"$$A\"']
    environment:
      A: \"${TAG:?set TAG}\"
      B: \"${MISSING-7}\"
      C: \"${TAG:+on}\"
      D: \"${MISSING:-${TAG}}\"
      discovery.type: single-node
---
";

#[test]
fn the_forms_of_compose_are_replaced() {
    let mut tree = Node::from_yaml(FORMS).unwrap();
    let found = interpolate(&mut tree, &Variables::from_pairs([("TAG", "v1")]));
    assert_eq!((found.violations.len(), found.warnings.len()), (0, 0));
    let manifest = Manifest::from_tree(&tree).unwrap();
    let spec = &manifest.deployments[0].spec;
    assert_eq!(["A", "B", "C", "D", "discovery.type"].map(|name| value(spec, name)), ["v1", "7", "on", "v1", "single-node"]);
    assert_eq!(spec.command[2], "echo \"$A\"");
    let found = interpolate(&mut Node::from_yaml(FORMS).unwrap(), &Variables::default());
    assert_eq!(found.violations[0].property_path, "deployments.forms.environment.A");
    assert!(found.violations[0].message.contains("set TAG"), "{:?}", found.violations);
}

proptest! {
    #[test]
    fn any_text_goes_through_a_manifest(text in "[^\0]{0,40}") {
        let quoted = serde_json::to_string(&text).unwrap();
        let json = format!(r#"{{"deployments": {{"d": {{"name": "d", "namespace": "n", "image": "i", "environment": {{"V": {quoted}}}}}}}}}"#);
        let manifest = Manifest::from_json(json.as_bytes()).unwrap();
        prop_assert_eq!(value(&manifest.deployments[0].spec, "V"), &text);
        let mut tree = Node::from_json(json.replace('$', "$$").as_bytes()).unwrap();
        interpolate(&mut tree, &Variables::default());
        let manifest = Manifest::from_tree(&tree).unwrap();
        prop_assert_eq!(value(&manifest.deployments[0].spec, "V"), &text);
    }

    #[test]
    fn plain_words_of_yaml_stay_as_they_are(word in "[0-9a-zA-Z+.][0-9a-zA-Z+._-]{0,12}") {
        prop_assume!(!matches!(word.as_str(), "null" | "Null" | "NULL" | "..." ));
        for manifest in both_ways(&with_scalar(&word)) {
            prop_assert_eq!(texts(&manifest), [word.as_str(); 4]);
        }
    }
}
