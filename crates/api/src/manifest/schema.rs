//! The JSON schema of a manifest. Editors use it for completion and checks.
//!
//! It is generated from the table of the fields. The type column of the table has a small grammar: alternatives after `, or `,
//! `list of …`, `map of …`, links to sections, and words in backticks.

use serde_json::{Map, Value, json};

use super::fields::SECTIONS;
use super::reader::EXTENSIBLE_SECTIONS;
use super::table::{Field, Section};

/// The JSON schema of a manifest, draft 2020-12.
pub fn schema() -> Value {
    let mut definitions: Map<_, _> = SECTIONS.iter().map(|section| (anchor(section.title), section_schema(section))).collect();
    let variable = json!({ "type": "string", "pattern": "\\$", "description": "A text with a variable, such as $NAME." });
    definitions.insert("variable".to_owned(), variable);
    let requires = |names: [&str; 3]| -> Value { names.iter().map(|name| json!({ "required": [name] })).collect() };
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Manifest of ring",
        "if": {
            "anyOf": requires(["image", "command", "runtime"]),
            "not": { "anyOf": requires(["deployments", "configs", "namespaces"]) }
        },
        "then": { "$ref": "#/$defs/deployment", "required": ["name"] },
        "else": { "$ref": "#/$defs/manifest" },
        "$defs": definitions
    })
}

/// The name of a section in links.
fn anchor(title: &str) -> String {
    title.to_lowercase().replace(' ', "-")
}

fn section_schema(section: &Section) -> Value {
    let properties: Map<_, _> = section.fields.iter().map(|field| (field.name.to_owned(), field_schema(field))).collect();
    let required: Vec<_> = section.fields.iter().filter(|field| field.default.is_empty()).map(|field| field.name).collect();
    let mut schema = json!({ "type": "object", "properties": properties, "additionalProperties": false });
    if !section.about.is_empty() {
        schema["description"] = without_links(section.about).into();
    }
    if !required.is_empty() {
        schema["required"] = required.into();
    }
    if EXTENSIBLE_SECTIONS.contains(&section.title) {
        schema["patternProperties"] = json!({ "^x-": true });
    }
    schema
}

fn field_schema(field: &Field) -> Value {
    let mut schema = type_schema(field.kind).unwrap_or_else(|| json!({}));
    let default = match field.default {
        "" | "none" => String::new(),
        text => format!("Default: {text}."),
    };
    let about = format!("{} {default}", without_links(field.about));
    if !about.trim().is_empty() {
        schema["description"] = about.trim().into();
    }
    schema
}

/// Replaces each Markdown link by its text.
fn without_links(text: &str) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some((before, link)) = rest.split_once('[') {
        let Some((label, target)) = link.split_once("](") else { break };
        out = out + before + label;
        rest = target.split_once(')').map_or("", |(_, after)| after);
    }
    out + rest
}

/// The schema of a type in the reference. `None` if the type is unknown.
fn type_schema(kind: &str) -> Option<Value> {
    any_of(kind.split(", or ").map(part_schema))
}

fn part_schema(part: &str) -> Option<Value> {
    if let Some(items) = part.strip_prefix("list of ") {
        return Some(json!({ "type": "array", "items": any_of(items.split(" or ").map(item_schema))? }));
    }
    let Some(items) = part.strip_prefix("map of ") else { return item_schema(part) };
    let (values, null) = match items.split_once(" to ") {
        // An empty value is an empty text.
        Some((_, values)) => (values, Some(Some(json!({ "type": "null" })))),
        None => (items, None),
    };
    Some(json!({ "type": "object", "additionalProperties": any_of(values.split(" or ").map(item_schema).chain(null))? }))
}

fn any_of(schemas: impl Iterator<Item = Option<Value>>) -> Option<Value> {
    let mut all = schemas.collect::<Option<Vec<_>>>()?;
    if all.len() == 1 { all.pop() } else { Some(json!({ "anyOf": all })) }
}

fn item_schema(item: &str) -> Option<Value> {
    if let Some((_, target)) = item.split_once("](#") {
        return Some(json!({ "$ref": format!("#/$defs/{}", target.trim_end_matches(')')) }));
    }
    if item.starts_with('`') {
        let words: Vec<_> = item.split('`').skip(1).step_by(2).collect();
        // These words are patterns, such as `NAME=value`.
        let schema = if item.contains('=') { json!({ "type": "string", "examples": words }) } else { json!({ "enum": words }) };
        return Some(or_variable(schema));
    }
    let (noun, examples) = item.split_once(" such as ").unwrap_or((item, ""));
    let mut schema = noun_schema(noun).or_else(|| range_schema(noun))?;
    if !examples.is_empty() {
        schema["examples"] = examples.split('`').skip(1).step_by(2).collect();
    }
    Some(schema)
}

fn noun_schema(noun: &str) -> Option<Value> {
    Some(match noun {
        "nothing" => json!({ "type": "null" }),
        "boolean" => or_variable(json!({ "type": "boolean" })),
        "whole number" => number_schema(0, u32::MAX),
        "integer" => json!({ "type": ["integer", "string"], "pattern": "^-?[0-9]+$|\\$" }),
        "duration" => json!({ "type": "string", "pattern": "^([0-9]+(ms|s|m|h|d))+$|\\$" }),
        "name" | "names" => json!({ "type": ["string", "number"], "pattern": "^[A-Za-z0-9][A-Za-z0-9._-]*$|\\$" }),
        "text" | "texts" | "a text" | "a label" | "amount" => json!({ "type": ["string", "number", "boolean"] }),
        "a JSON object as text" | "path" | "base64" | "URL" | "IP address" | "absolute path" => json!({ "type": "string" }),
        "content" => json!({ "type": ["string", "number", "boolean", "object", "array"] }),
        "one-key maps" => {
            json!({ "type": "object", "additionalProperties": { "type": ["string", "number", "boolean", "null"] } })
        }
        _ => return None,
    })
}

/// The schema of a range such as `1 to 65535`.
fn range_schema(noun: &str) -> Option<Value> {
    let (least, limit) = noun.split_once(" to ")?;
    Some(number_schema(least.parse().ok()?, limit.parse().ok()?))
}

/// A number can also be a text, because it can come from a variable.
fn number_schema(least: u32, limit: u32) -> Value {
    json!({ "type": ["integer", "string"], "minimum": least, "maximum": limit, "pattern": "^[0-9]+$|\\$" })
}

fn or_variable(schema: Value) -> Value {
    json!({ "anyOf": [schema, { "$ref": "#/$defs/variable" }] })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_type_of_the_reference_has_a_schema() {
        for field in SECTIONS.iter().flat_map(|section| section.fields) {
            assert!(type_schema(field.kind).is_some(), "{}: the type '{}' has no schema", field.name, field.kind);
        }
    }

    #[test]
    fn descriptions_have_no_links() {
        assert_eq!(without_links("A [b c](d.md#e) f [g](#h)."), "A b c f g.");
        assert_eq!(without_links("`[::1]:80`"), "`[::1]:80`");
    }
}
