//! Tests that the OpenAPI document describes each value with its type and its range.

use std::collections::BTreeSet;

use ring_api::exec::WINDOW;
use ring_api::query::AuditQuery;
use serde_json::Value;

use super::document;

/// Adds all schemas below a schema, with paths such as `Port.target`.
fn add<'a>(path: &str, schema: &'a Value, found: &mut Vec<(String, &'a Value)>) {
    if !schema.is_object() {
        return;
    }
    found.push((path.to_owned(), schema));
    for (name, property) in schema["properties"].as_object().into_iter().flatten() {
        add(&format!("{path}.{name}"), property, found);
    }
    let parts = ["allOf", "anyOf", "oneOf"].into_iter().filter_map(|key| schema[key].as_array()).flatten();
    for part in parts.chain([&schema["items"], &schema["additionalProperties"]]) {
        add(path, part, found);
    }
}

/// The schemas of components, parameters, bodies and replies. The path of the last three starts with the operation id.
fn schemas(document: &Value) -> Vec<(String, &Value)> {
    let mut found = Vec::new();
    for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
        add(name, schema, &mut found);
    }
    for operation in document["paths"].as_object().unwrap().values().flat_map(|item| item.as_object().unwrap().values()) {
        let id = operation["operationId"].as_str().unwrap();
        for parameter in operation["parameters"].as_array().into_iter().flatten() {
            add(&format!("{id}?{}", parameter["name"].as_str().unwrap()), &parameter["schema"], &mut found);
        }
        let messages = operation["responses"].as_object().unwrap().values().chain([&operation["requestBody"]]);
        for content in messages.filter_map(|message| message["content"].as_object()).flat_map(|all| all.values()) {
            add(id, &content["schema"], &mut found);
        }
    }
    found
}

fn has_type(schema: &Value, name: &str) -> bool {
    schema["type"] == name || schema["type"].as_array().is_some_and(|types| types.iter().any(|one| one == name))
}

#[test]
fn only_free_values_have_no_structure() {
    let document = document();
    let is_bare = |schema: &Value| {
        let has = |keys: &[&str]| keys.iter().any(|key| schema[key].is_object() || schema[key].is_array());
        let is_any = schema["type"].is_null() && schema["$ref"].is_null() && !has(&["allOf", "anyOf", "oneOf"]);
        is_any || (has_type(schema, "object") && !has(&["properties", "additionalProperties"]))
    };
    let bare: BTreeSet<_> = schemas(&document).into_iter().filter(|(_, schema)| is_bare(schema)).map(|(path, _)| path).collect();
    assert_eq!(
        Vec::from_iter(bare),
        [
            "FieldChange.from",
            "FieldChange.to",
            "ManifestConfig.data",
            "ReleaseDetails.manifest",
            "RunFrom.volumes",
            "get_openapi"
        ]
    );
}

#[test]
fn every_reference_has_its_schema() {
    let document = document();
    for (path, schema) in schemas(&document) {
        if let Some(reference) = schema["$ref"].as_str() {
            assert!(document.pointer(&reference[1..]).is_some(), "{path}: {reference}");
        }
    }
}

#[test]
fn every_integer_has_its_real_range() {
    let document = document();
    let integers: Vec<_> = schemas(&document).into_iter().filter(|(_, schema)| has_type(schema, "integer")).collect();
    let range = |schema: &Value| (schema["minimum"].as_i64().unwrap(), schema["maximum"].as_u64().unwrap());
    let range_of = |wanted: &str| integers.iter().find(|(path, _)| path == wanted).map(|(_, schema)| range(schema));
    let mut compared = 0;
    // An amount of memory can also be a number of bytes. It has a pattern.
    for (path, schema) in integers.iter().filter(|(_, schema)| schema["pattern"].is_null()) {
        assert!(schema["minimum"].is_i64() && schema["maximum"].is_u64(), "{path} has no range");
        let (object, field) = path.split_once('.').unwrap_or(("", path));
        assert!(!matches!(field, "port" | "listen") || range(schema).1 == 65535, "{path} is a port");
        // The tests of `ring-api` compare the ranges of the manifest with its parser.
        let section = match object {
            // A reply counts the running instances, also those that still have to stop.
            "Deployment" if field == "replicas" => continue,
            "DeploymentOptions" | "ScaleDeployment" => "Deployment",
            other => other.trim_end_matches("Spec").trim_end_matches("Config").trim_end_matches("Policy"),
        };
        if let Some(written) = range_of(&format!("Manifest{section}.{field}")).filter(|_| !object.is_empty()) {
            assert_eq!(range(schema), written, "{path} differs from the manifest");
            compared += 1;
        }
    }
    assert!(compared >= 22, "only {compared} fields were compared with the manifest");
    assert_eq!(range_of("Deployment.desired_replicas"), range_of("ManifestDeployment.replicas"));
    let has_maximum = |name: &str, most: u32| {
        integers.iter().filter(|(path, schema)| path.ends_with(name) && range(schema) == (1, most.into())).count()
    };
    assert_eq!((has_maximum("?limit", AuditQuery::MOST), has_maximum("?window", WINDOW)), (2, 2));
}

#[test]
fn a_reply_contains_every_field_of_a_manifest() {
    let document = document();
    let details = document["components"]["schemas"]["Deployment"].to_string();
    assert!(details.contains("#/components/schemas/ManifestDeployment"), "{details}");
    assert!(schemas(&document).iter().any(|(path, _)| path == "ManifestMount.shared"));
    assert!(schemas(&document).iter().any(|(path, _)| path == "ManifestDeployment.volumes"));
}
