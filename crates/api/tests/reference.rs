//! Generates the manifest reference from the fields that the parser reads, and checks that it is up to date.

use std::path::PathBuf;

use ring_api::manifest::{Field, SECTIONS, Section, schema};

const OPENING: &str = "# Manifest

Generated with `RING_UPDATE_DOCS=1 cargo test -p ring-api reference::`. Do not edit.

`ring apply -f FILE` reads a manifest in YAML or JSON, in UTF-8 or UTF-16. `-f -` reads standard input. An unknown field is an error. The
message contains its line and the most similar field. ring reports all errors together, and applies nothing if there is an error.

Editors complete and check manifests with the [JSON schema](manifest.schema.json). `ring schema` prints it. For editors with the YAML
language server, write this line at the top of a manifest:

```yaml
# yaml-language-server: $schema=./manifest.schema.json
```

Numbers and booleans keep their spelling where a text is expected: `1.0`, `True`, `0755`.

## Variables

The command line replaces variables in every text, keys of maps included.

| form | result |
|---|---|
| `$VAR`, `${VAR}` | the value |
| `${VAR:-word}`, `${VAR-word}` | the value, or `word` without one |
| `${VAR:+word}`, `${VAR+word}` | `word` if there is a value, else nothing |
| `${VAR:?message}`, `${VAR?message}` | the value, or an error with the message |
| `$$` | a dollar sign |

With a colon, an empty value counts as none. Words can contain variables. Values come from the environment and from `--env-file`. The
environment has priority.

A variable without a value is an error in `name`, `namespace`, `image` and keys. Elsewhere it is an error with `--wait`, with
`--strict-env` and in CI (`CI` is set to anything but `false` or `0`). Otherwise the text stays as it is written, with a warning.
In a `command`, a variable stays as it is written if the deployment sets it in `environment`, or the script itself (`NAME=…`,
`for NAME in …`, `read NAME`): the shell of the instance replaces it. The same applies to `RING_INDEX` and `RING_COMPLETIONS` in
parallel jobs, and to `RING_SCHEDULED_TIME` in scheduled jobs.

An env file has the syntax of Compose: `NAME=value` lines, comments after white space, quoted values with several lines, and `${NAME}` in
values. Unlike in Compose, a `$` without a brace is a normal character.

Durations are numbers with `ms`, `s`, `m`, `h` or `d`: `500ms`, `1m30s`.";

fn page() -> String {
    let sections = SECTIONS.iter().map(|section| self::section(section));
    let parts: Vec<_> = std::iter::once(OPENING.to_owned()).chain(sections).chain([refused()]).collect();
    parts.join("\n\n") + "\n"
}

fn section(section: &Section) -> String {
    let rows: Vec<_> = section.fields.iter().map(row).collect();
    let about = if section.about.is_empty() { String::new() } else { format!("\n\n{}", section.about) };
    format!("## {}{about}\n\n| field | value | default | description |\n|---|---|---|---|\n{}", section.title, rows.join("\n"))
}

fn row(field: &Field) -> String {
    let default = if field.default.is_empty() { "required" } else { field.default };
    format!("| `{}` | {} | {default} | {} |", field.name, field.kind, field.about)
}

fn refused() -> String {
    let cases: Vec<serde_json::Value> = serde_json::from_str(include_str!("../testdata/rejected.json")).unwrap();
    let rows = cases.iter().map(|case| format!("| {} | `{}` |", case["name"].as_str().unwrap(), case["code"].as_str().unwrap()));
    let rows: Vec<_> = rows.collect();
    let head = "ring reports all violations together. Each has the path of the field and a stable code.\n\n| violation | code |\n|---|---|";
    format!("## Validation errors\n\n{head}\n{}", rows.join("\n"))
}

#[test]
fn the_manifest_reference_is_up_to_date() {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/manifest.md");
    if std::env::var_os("RING_UPDATE_DOCS").is_some() {
        std::fs::write(&path, page()).unwrap();
    }
    let kept = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(kept == page(), "docs/reference/manifest.md is stale: RING_UPDATE_DOCS=1 cargo test -p ring-api reference::");
}

#[test]
fn the_manifest_schema_is_up_to_date() {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/manifest.schema.json");
    let text = serde_json::to_string_pretty(&schema()).unwrap() + "\n";
    if std::env::var_os("RING_UPDATE_DOCS").is_some() {
        std::fs::write(&path, &text).unwrap();
    }
    let kept = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(kept == text, "manifest.schema.json is stale: RING_UPDATE_DOCS=1 cargo test -p ring-api reference::");
}

#[test]
fn section_links_have_targets() {
    let anchors: Vec<_> = SECTIONS.iter().map(|section| format!("#{}", section.title.to_lowercase().replace(' ', "-"))).collect();
    for field in SECTIONS.iter().flat_map(|section| section.fields) {
        for target in field.kind.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            assert!(anchors.iter().any(|anchor| anchor == target), "{} links to the unknown section {target}", field.name);
        }
    }
}
