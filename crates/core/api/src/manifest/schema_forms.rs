//! The parts of the schema of a file that no shape describes: rare forms that the reader accepts, and rules for several fields.
//!
//! The reference and the OpenAPI document omit these forms, because they show the recommended ones.

use serde_json::{Value, json};

/// Extends the schema of the section with this title.
pub(super) fn complete(title: &str, schema: &mut Value) {
    for (field, form) in further_forms(title) {
        add_form(&mut schema["properties"][field], form);
    }
    for (field, replacement) in replaced_fields(title) {
        let description = format!("Write `{replacement}` instead.");
        schema["properties"][*field] =
            json!({ "type": ["number", "string", "null"], "deprecated": true, "description": description });
    }
    match title {
        "Config" => schema["anyOf"] = ["data", "files", "binary"].map(|field| json!({ "required": [field] })).into(),
        "Health check" | "Primary" => {
            let needs = |(kind, field): (&str, &str)| json!({ "if": { "properties": { "type": { "const": kind } } }, "then": { "required": [field] } });
            schema["allOf"] = [("tcp", "port"), ("http", "url"), ("command", "command")].map(needs).into();
        }
        _ => {}
    }
}

/// The reader treats null as an absent field.
pub(super) fn allow_null(schema: &mut Value) {
    match schema.get_mut("type") {
        Some(Value::Array(types)) => types.push("null".into()),
        Some(only) => *only = json!([only.take(), "null"]),
        None => add_form(schema, json!({ "type": "null" })),
    }
}

/// Adds an alternative. The description stays outside, where editors find it.
fn add_form(schema: &mut Value, form: Value) {
    if let Some(Value::Array(forms)) = schema.get_mut("anyOf") {
        forms.push(form);
        return;
    }
    let mut first = schema.take();
    if let Some(note) = first.as_object_mut().and_then(|keywords| keywords.remove("description")) {
        schema["description"] = note;
    }
    schema["anyOf"] = json!([first, form]);
}

fn further_forms(title: &str) -> Vec<(&'static str, Value)> {
    let assignment = json!({ "type": "string", "pattern": "=|\\$" });
    match title {
        "Deployment" => {
            let value =
                json!({ "anyOf": [{ "type": ["string", "number", "boolean", "null"] }, { "$ref": "#/$defs/secret-reference" }] });
            let item = json!({ "anyOf": [assignment, { "type": "object", "additionalProperties": value }] });
            vec![("environment", json!({ "type": "array", "items": item })), ("labels", assignment)]
        }
        // A wrong value of `interpolate` is only a warning.
        "Config" => vec![("labels", assignment), ("interpolate", json!({ "type": ["string", "number", "array", "object"] }))],
        "Mount" => vec![("on_change", json!({ "type": "string", "const": "none" }))],
        _ => Vec::new(),
    }
}

/// The fields that `spellings::replaced` converts.
fn replaced_fields(title: &str) -> &'static [(&'static str, &'static str)] {
    match title {
        "Restart" => &[
            ("base", "backoff"),
            ("cap", "max_backoff"),
            ("max_attempts", "max"),
            ("on_exhaustion", "max"),
            ("backoff_limit", "retries"),
        ],
        "Image and user" => &[("stop_timeout", "stop_grace")],
        _ => &[],
    }
}
