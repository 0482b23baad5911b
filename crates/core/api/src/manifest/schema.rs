//! The JSON schemas of a manifest, from the shapes of its fields.

use serde_json::{Map, Value, json};

use super::fields::{DEPLOYMENT, LAYOUTS, MANIFEST};
use super::schema_forms;
use super::table::{EXTENSIBLE_SECTIONS, Field, Layout, REQUIRED, Row, Shape};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Target {
    /// A file in an editor. Any value can be a text with a variable.
    File,
    /// The body of a request in the OpenAPI document. The client has replaced the variables.
    Request,
}

/// The JSON schema of a manifest file, draft 2020-12. Editors use it for completion and checks.
pub fn schema() -> Value {
    let mut definitions = Target::File.definitions();
    let variable = json!({ "type": "string", "pattern": "\\$", "description": "A text with a variable, such as $NAME." });
    definitions.insert("variable".to_owned(), variable);
    let requires = |names: &[&str]| -> Value { names.iter().map(|name| json!({ "required": [name] })).collect() };
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Manifest of ring",
        "if": {
            "anyOf": requires(&["image", "build", "command", "runtime"]),
            "not": { "anyOf": requires(&["deployments", "configs", "namespaces"]) }
        },
        "then": { "$ref": "#/$defs/deployment", "required": ["name"] },
        "else": { "$ref": "#/$defs/manifest" },
        "$defs": definitions
    })
}

/// The schemas of the body of `POST /deployments`, as components of an OpenAPI document. `ApplyRequest` is the body. The other
/// names start with `Manifest`, except `HealthCheck`, which is for replies.
pub fn request_schemas() -> Map<String, Value> {
    let mut all = Target::Request.definitions();
    let forms = [MANIFEST.shape(), DEPLOYMENT.shape()].map(|shape| Target::Request.value(shape));
    all.insert("ApplyRequest".to_owned(), json!({ "description": "A manifest, or a single deployment.", "anyOf": forms }));
    all.insert("HealthCheck".to_owned(), reply_check(all["ManifestHealthCheck"].clone()));
    all
}

/// A health check in a reply. Its `command` is always a text.
fn reply_check(mut schema: Value) -> Value {
    schema["description"] = "A health check with the fields of a manifest, except that `command` is always a text.".into();
    schema["properties"]["command"] = json!({ "type": "string", "description": "The command, as a shell would read it." });
    schema["properties"]["program"] = json!({
        "type": "array",
        "items": { "type": "string" },
        "description": "The words of `command`, if it runs without a shell."
    });
    schema
}

impl Target {
    fn definitions(self) -> Map<String, Value> {
        LAYOUTS.iter().map(|layout| (self.name(layout), self.section(layout))).collect()
    }

    fn name(self, layout: &Layout) -> String {
        let title = layout.section.title;
        match self {
            Self::File => title.to_lowercase().replace(' ', "-"),
            Self::Request => {
                let words = title.split(' ').filter(|word| *word != "Manifest");
                words.fold("Manifest".to_owned(), |name, word| name + &word[..1].to_uppercase() + &word[1..].to_lowercase())
            }
        }
    }

    fn section(self, layout: &Layout) -> Value {
        let section = &layout.section;
        let properties: Map<_, _> = layout.fields().map(|(field, row)| (field.name.to_owned(), self.field(field, row))).collect();
        let required: Vec<_> = section.fields.iter().filter(|field| field.default == REQUIRED).map(|field| field.name).collect();
        let mut schema =
            json!({ "title": section.title, "type": "object", "properties": properties, "additionalProperties": false });
        if !section.about.is_empty() {
            schema["description"] = without_links(section.about).into();
        }
        if !required.is_empty() {
            schema["required"] = required.into();
        }
        // Clients remove these fields before they send a manifest.
        if self == Self::File && EXTENSIBLE_SECTIONS.contains(&section.title) {
            schema["patternProperties"] = json!({ "^x-": true });
        }
        if self == Self::File {
            schema_forms::complete(section.title, &mut schema);
        }
        schema
    }

    fn field(self, field: &Field, row: &Row) -> Value {
        let mut schema = self.value(row.shape);
        if self == Self::File && field.default != REQUIRED {
            schema_forms::allow_null(&mut schema);
        }
        let default = match field.default {
            REQUIRED | "none" => String::new(),
            text => format!("Default: {text}."),
        };
        let about = format!("{} {default}", without_links(field.about));
        if !about.trim().is_empty() {
            schema["description"] = about.trim().into();
        }
        schema
    }

    fn value(self, shape: Shape) -> Value {
        match shape {
            Shape::Nothing => json!({ "type": "null" }),
            Shape::Boolean if self == Self::Request => json!({ "type": "boolean" }),
            Shape::Boolean => json!({ "type": ["boolean", "string"], "pattern": "^(true|True|TRUE|false|False|FALSE)$|\\$" }),
            Shape::Words(words) => self.or_variable(json!({ "type": "string", "enum": words })),
            Shape::Integer(least, most) if self == Self::Request => {
                json!({ "type": "integer", "minimum": least, "maximum": most })
            }
            Shape::Integer(least, most) => {
                let digits = if least < 0 { r"^\s*[+-]?[0-9]+\s*$|\$" } else { r"^\s*\+?[0-9]+\s*$|\$" };
                json!({ "type": ["integer", "string"], "minimum": least, "maximum": most, "pattern": digits })
            }
            Shape::Text(format, examples) => {
                let mut schema =
                    if let [only] = format.types { json!({ "type": only }) } else { json!({ "type": format.types }) };
                if let Some(pattern) = format.file_pattern.filter(|_| self == Self::File).or(format.pattern) {
                    schema["pattern"] = format!("{pattern}{}", if self == Self::File { "|\\$" } else { "" }).into();
                }
                if !examples.is_empty() {
                    schema["examples"] = examples.into();
                }
                schema
            }
            Shape::Content => json!({ "description": "Any value." }),
            Shape::List(items, limit) => {
                limited(json!({ "type": "array", "items": self.value(Shape::any_of(items)) }), "maxItems", limit)
            }
            Shape::Map(_, values, limit) => {
                let schema = json!({ "type": "object", "additionalProperties": self.value(Shape::any_of(values)) });
                limited(schema, "maxProperties", limit)
            }
            Shape::Object(layout) => {
                let folder = if self == Self::File { "#/$defs" } else { "#/components/schemas" };
                json!({ "$ref": format!("{folder}/{}", self.name(layout)) })
            }
            Shape::Either(shapes) => json!({ "anyOf": shapes.iter().map(|shape| self.value(*shape)).collect::<Value>() }),
        }
    }

    fn or_variable(self, schema: Value) -> Value {
        if self == Self::File { json!({ "anyOf": [schema, { "$ref": "#/$defs/variable" }] }) } else { schema }
    }
}

fn limited(mut schema: Value, keyword: &str, limit: Option<usize>) -> Value {
    if let Some(limit) = limit {
        schema[keyword] = limit.into();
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_type_of_the_reference_has_a_schema() {
        let (file, request) = (schema(), Value::from(request_schemas()));
        for (all, definitions) in [(&file, &file["$defs"]), (&request, &request)] {
            for reference in all.to_string().split("\"$ref\":\"").skip(1) {
                let name = reference.split('"').next().unwrap().rsplit('/').next().unwrap();
                assert!(definitions[name].is_object(), "add the table of {name} to LAYOUTS");
            }
        }
        for layout in LAYOUTS {
            for (field, _) in layout.fields() {
                let schema = &file["$defs"][Target::File.name(layout)]["properties"][field.name];
                assert!(["type", "anyOf", "$ref"].iter().any(|key| !schema[key].is_null()), "{} has no type", field.name);
            }
        }
    }

    #[test]
    fn descriptions_have_no_links() {
        assert_eq!(without_links("A [b c](d.md#e) f [g](#h)."), "A b c f g.");
        assert_eq!(without_links("`[::1]:80`"), "`[::1]:80`");
    }
}
