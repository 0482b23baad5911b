//! Generates the manifest reference from the fields that the parser reads, and checks that it is up to date.

use std::path::PathBuf;

use ring_api::manifest::{Field, SECTIONS, Section, schema};

const OPENING: &str = "# Manifest

Generated with `RING_UPDATE_DOCS=1 cargo test -p ring-api reference::`. Do not edit.

`ring apply -f FILE` reads a manifest in YAML or JSON, in UTF-8 or UTF-16. `-f -` reads standard input. An unknown field is an error. The
message contains its line and the most similar field. ring reports all errors together, and applies nothing if there is an error. A
field that has no effect beside the other fields is a warning.

Editors complete and check manifests with the [JSON schema](manifest.schema.json). `ring schema` prints it. The schema omits the
inner syntax of texts such as cron expressions and most rules for several fields, and it also checks the range of values that ring ignores,
so only `ring apply FILE --dry-run --offline` gives the final result. For editors with the YAML language server,
write this line at the top of a manifest:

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

A variable without a value is an error. In a command, the workstation never provides a variable of the deployment: one of `environment` or
`env_file`, one that ring sets, such as `RING_INDEX`, or one that the script sets (`NAME=…`, `for NAME in …`, `read NAME`). In a script,
it stays for the shell of the instance. Without a shell, a plain value is inserted, and any other is an error.

Each env file has the syntax of Compose: `NAME=value` lines, comments after a space, quoted values with several lines, and `$NAME`,
`${NAME}` and `$$` in values. Lines can end with LF, CR LF or CR. A variable without a value is an error there too. Single quotes keep
each `$`.

Durations are numbers with `ms`, `s`, `m`, `h` or `d`: `500ms`, `1m30s`.";

const CRON: &str = "## Cron expressions

An expression has five fields: minute (0 to 59), hour (0 to 23), day (1 to 31), month (1 to 12, or `JAN` to `DEC`) and weekday (0 to 7, or
`SUN` to `SAT`; 0 and 7 are Sunday). With six fields, the first one is the second.

| form | field | meaning |
|---|---|---|
| `*` | all | every value; `?` means the same in the day and the weekday |
| `1,15` and `9-17` | all | a list, and a range from the lower to the higher value |
| `*/15`, `10-40/15` | all | every 15th value of the field or range |
| `5/15` | all | every 15th value from 5 on; ring stores it as `5-59/15` in the minute |
| `L` | day | the last day of the month |
| `15W`, `LW` | day | the day from Monday to Friday that is nearest to the 15th, and the last such day of the month |
| `FRI#2` | weekday | the second Friday of the month |
| `FRIL`, `5#L` | weekday | the last Friday of the month |

**Steps** start again in each hour, day, month or year. So `*/90` in the minute matches only minute 0, and `*/45` matches 0 and 45. ring
warns about steps above half of the values. A step gives equal intervals only if it divides the number of values.

**Day and weekday.** If one of them is `*` or `?`, the other one decides. Otherwise a match of either one starts a run: `0 0 13 * FRI` runs
on each 13th and on each Friday. This also applies to a step such as `*/2`. With `+` before the weekday, both have to match:
`0 0 13 * +FRI` runs only on a Friday the 13th.

| name | expression |
|---|---|
| `@hourly` | `0 * * * *` |
| `@daily`, `@midnight` | `0 0 * * *` |
| `@weekly` | `0 0 * * SUN` |
| `@monthly` | `0 0 1 * *` |
| `@yearly`, `@annually` | `0 0 1 1 *` |

`@reboot` and `@every` are errors. [Schedules](jobs.md#daylight-saving-time) describes the changes of daylight saving time.";

fn page() -> String {
    let sections = SECTIONS.iter().map(|section| self::section(section));
    let parts: Vec<_> = std::iter::once(OPENING.to_owned()).chain(sections).chain([CRON.to_owned(), refused()]).collect();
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
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/manifest.md");
    if std::env::var_os("RING_UPDATE_DOCS").is_some() {
        std::fs::write(&path, page()).unwrap();
    }
    let kept = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(kept == page(), "docs/reference/manifest.md is stale: RING_UPDATE_DOCS=1 cargo test -p ring-api reference::");
}

#[test]
fn the_manifest_schema_is_up_to_date() {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/manifest.schema.json");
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
