//! Generates the page `docs/reference/rest.md` from the OpenAPI document.

use serde_json::{Map, Value};

use super::{document, rules};

const OPENING: &str = "# REST interface

This page is generated (`RING_UPDATE_DOCS=1 cargo test -p ring-rest --test reference`). Every control node answers every request, and
describes the interface at `/openapi.json`.

Requests and replies are JSON. Times are RFC 3339 in UTC. Requests have the header `Authorization: Bearer TOKEN`, except for open routes.

- **Consistency.** Reads and writes are linearizable. `?consistency=stale` reads the local copy of the control node. The header
  `Ring-Stale-Age` contains the highest possible age in milliseconds.
- **Repeated requests.** ring executes a POST with the same `Idempotency-Key` only once.
- **Revisions.** `Ring-Revision` is the log index of a read. `revision` in a reply is the log index of the change.
- **Wait for a change.** Send `GET /deployments` or `GET /deployments/{id}` with `Prefer: wait=10`. The reply has an `ETag`. Send it in
  `If-None-Match` with the next request. The next reply arrives when the content changes, or has the status 304 after 10 seconds, the maximum.
- **Proxies.** A request for `GET /deployments` [delays the stop](workers.md#avoid-failed-requests) of old instances. The header
  `Ring-Sends-No-Traffic` prevents this.
- **Errors** are `application/problem+json` (RFC 9457) with a stable `code`; see [errors](errors.md). A 422 lists all invalid fields. A 429
  or 503 contains the time of the next attempt in `Retry-After`.
- **Common statuses.** Every route can return 400, 408, 500 and 503. Routes that need a token can return 401, 403, 404 and 429. Changes can
  return 409, 413 and 422.
- **Streams.** `follow=true` returns server-sent events. After a disconnect, send the same request with `Last-Event-ID` to any control
  node.";

/// The start of the names of the schemas that `manifest.md` describes.
const MANIFEST: &str = "Manifest";

/// Generates the page.
pub fn rest_reference() -> String {
    let document = document();
    let mut parts = vec![OPENING.to_owned()];
    let mut tags: Vec<(String, Vec<String>)> = Vec::new();
    for (path, item) in object(&document["paths"]) {
        for (method, operation) in object(item) {
            let tag = text(&operation["tags"][0]);
            let section = self::operation(&method.to_uppercase(), path, operation);
            match tags.iter_mut().find(|(known, _)| *known == tag) {
                Some((_, sections)) => sections.push(section),
                None => tags.push((tag, vec![section])),
            }
        }
    }
    for (tag, sections) in tags {
        parts.push(format!("## {}", capital(&tag)));
        parts.extend(sections);
    }
    parts.push("## Objects".to_owned());
    let objects = object(&document["components"]["schemas"]).filter(|(name, _)| !name.starts_with(MANIFEST));
    parts.extend(objects.map(|(name, schema)| self::schema(name, schema)));
    parts.join("\n\n") + "\n"
}

fn object(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flat_map(Map::iter)
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn capital(word: &str) -> String {
    let mut letters = word.chars();
    letters.next().map_or_default(|first| first.to_uppercase().chain(letters).collect())
}

fn operation(method: &str, path: &str, operation: &Value) -> String {
    let needs = match operation[rules::PERMISSION].as_str() {
        Some("nothing") | None => "Needs no token.".to_owned(),
        Some("account") => "Needs a valid token.".to_owned(),
        Some(permission) => format!("Needs `{permission}`."),
    };
    let about = [text(&operation["summary"]), text(&operation["description"])].join(" ");
    let mut lines = vec![format!("### `{method} {path}`"), format!("{} {needs}", about.trim())];
    let query = list(&operation["parameters"]).iter().filter(|p| p["in"] == "query");
    let query: Vec<_> = query.map(|p| format!("`{}` ({})", text(&p["name"]), kind(&p["schema"]))).collect();
    if !query.is_empty() {
        lines.push(format!("Query: {}.", query.join(", ")));
    }
    let body = &operation["requestBody"]["content"]["application/json"]["schema"];
    if !body.is_null() {
        lines.push(format!("Body: {}.", kind(body)));
    }
    lines.push(replies(&operation["responses"]));
    lines.join("\n\n")
}

fn replies(responses: &Value) -> String {
    let content = |response: &Value| object(&response["content"]).next().map(|(_, content)| kind(&content["schema"]));
    let successes =
        object(responses).filter(|(status, _)| status.as_str() < "400").map(|(status, response)| match content(response) {
            Some(kind) => format!("{status} {kind}"),
            None => status.clone(),
        });
    format!("Reply: {}.", successes.collect::<Vec<_>>().join(", "))
}

/// A short name of a type, with a link if the page describes it.
fn kind(schema: &Value) -> String {
    if let Some(name) = schema["$ref"].as_str().and_then(|link| link.rsplit('/').next()) {
        return match name.strip_prefix(MANIFEST) {
            Some("") => "[manifest](manifest.md)".to_owned(),
            Some(section) => format!("[{0}](manifest.md#{0})", section.to_lowercase()),
            None => format!("[{name}](#{})", name.to_lowercase()),
        };
    }
    if let Some(any) = schema["oneOf"].as_array().or_else(|| schema["anyOf"].as_array()) {
        let kinds: Vec<_> = any.iter().filter(|one| one["type"] != "null").map(kind).collect();
        return kinds.join(" or ");
    }
    if let Some(all) = schema["allOf"].as_array() {
        return all.iter().map(kind).collect::<Vec<_>>().join(" and ");
    }
    let types: Vec<_> = match &schema["type"] {
        Value::Array(types) => types.iter().filter_map(Value::as_str).filter(|t| *t != "null").collect(),
        other => other.as_str().into_iter().collect(),
    };
    match types.first() {
        Some(&"array") => format!("list of {}", kind(&schema["items"])),
        Some(&"object") if schema["additionalProperties"].is_object() => {
            format!("map to {}", kind(&schema["additionalProperties"]))
        }
        Some(&"object") if schema["properties"].is_object() => {
            let fields: Vec<_> =
                object(&schema["properties"]).map(|(name, field)| format!("`{name}`: {}", kind(field))).collect();
            format!("{{{}}}", fields.join(", "))
        }
        // The limits of the number type say nothing to a reader.
        Some(&"integer") if schema["maximum"].as_u64().is_some_and(|most| most <= u16::MAX.into()) => {
            format!("{} to {}", schema["minimum"], schema["maximum"])
        }
        Some(kind) => match schema["enum"].as_array() {
            Some(words) => words.iter().map(|word| format!("`{}`", text(word))).collect::<Vec<_>>().join(", "),
            None => (*kind).to_owned(),
        },
        None => "anything".to_owned(),
    }
}

fn schema(name: &str, schema: &Value) -> String {
    let about = text(&schema["description"]);
    let head = if about.is_empty() { format!("### {name}") } else { format!("### {name}\n\n{about}") };
    let parts: Vec<&Value> = match schema["allOf"].as_array() {
        Some(all) => all.iter().collect(),
        None => vec![schema],
    };
    let bases: Vec<_> =
        parts.iter().filter(|part| part["$ref"].is_string()).map(|part| format!("Everything of {}, and:", kind(part))).collect();
    let rows: Vec<_> = parts
        .iter()
        .flat_map(|part| {
            let required: Vec<_> = list(&part["required"]).iter().map(text).collect();
            object(&part["properties"])
                .map(move |(field, schema)| row(field, schema, required.contains(field)))
                .collect::<Vec<_>>()
        })
        .collect();
    if rows.is_empty() {
        return format!("{head}\n\n{}", kind(schema));
    }
    let table = format!("| field | type | | |\n|---|---|---|---|\n{}", rows.join("\n"));
    [vec![head], bases, vec![table]].concat().join("\n\n")
}

fn row(field: &str, schema: &Value, required: bool) -> String {
    // An optional reference has its description in the alternative that is not null.
    let described = list(&schema["oneOf"]).iter().find(|one| one["description"].is_string()).unwrap_or(schema);
    let about = text(&described["description"]).replace('\n', " ").replace('|', "\\|");
    let required = if required { "always" } else { "" };
    format!("| `{field}` | {} | {required} | {about} |", kind(schema))
}
