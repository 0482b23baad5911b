//! Tests malformed manifests and request bodies. ring must reject each of them with a specific error, and with limited time and
//! memory. The command runs in a limited address space, so that it fails if it needs too much memory.

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use ring_testkit::command::{Outcome, run_within};
use ring_testkit::http::Response;
use ring_testkit::work::{Runtime, job, manifest};
use ring_testkit::{Cluster, RingCli};

/// The address space of one command, in bytes. The program itself needs a large part of it.
const MEMORY: u64 = 768 << 20;
/// The processor time for one command of a debug build. Unlike the elapsed time, it does not depend on other tests.
const CPU_SECONDS: u64 = 20;
/// Ends a command that waits forever.
const DEADLINE: Duration = Duration::from_mins(5);
/// The maximum length of an error message, for any length of the input.
const MAX_MESSAGE: usize = 64 << 10;

/// The start of a manifest. More fields of its deployment can follow.
const DEPLOYMENT: &str = "deployments:\n  a:\n    name: a\n    namespace: n\n    image: x\n";

fn dry_run(file: &Path) -> Outcome {
    let ring = RingCli::new().unwrap().env("BIG", "b".repeat(64 << 10)).env("SELF", "${SELF}");
    let ring = ring.env("RING_CONFIG_DIR", file.parent().unwrap().display().to_string());
    let wanted = ring.command(["apply", "--dry-run", "--offline", "-f", file.to_str().unwrap()]);
    let mut limited = Command::new("prlimit");
    limited.args([format!("--as={MEMORY}"), format!("--cpu={CPU_SECONDS}")]).arg(wanted.get_program()).args(wanted.get_args());
    for (name, value) in wanted.get_envs() {
        match value {
            Some(value) => limited.env(name, value),
            None => limited.env_remove(name),
        };
    }
    run_within(limited, DEADLINE).unwrap()
}

fn with_field(field: &str) -> String {
    format!("{DEPLOYMENT}    {field}\n")
}

fn in_environment(value: &str) -> String {
    with_field(&format!("environment: {{V: '{value}'}}"))
}

/// Returns nested lists. Each has ten aliases of the previous one.
fn nested_aliases(levels: usize) -> String {
    let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
    for level in 1..levels {
        let aliases = vec![format!("*a{}", level - 1); 10].join(", ");
        writeln!(text, "a{level}: &a{level} [{aliases}]").unwrap();
    }
    text
}

fn nested_merges(levels: usize) -> String {
    let mut text = "m0: &m0 {k: v}\n".to_owned();
    for level in 1..levels {
        let last = level - 1;
        writeln!(text, "m{level}: &m{level} {{<<: *m{last}, l{level}: *m{last}, r{level}: *m{last}}}").unwrap();
    }
    text
}

fn nested_maps(steps: usize) -> String {
    let mut text = String::new();
    for step in 0..steps {
        writeln!(text, "{}a:", " ".repeat(step)).unwrap();
    }
    text
}

fn many_deployments(count: usize, one: impl Fn(usize) -> String) -> String {
    let mut text = "deployments:\n".to_owned();
    for n in 0..count {
        writeln!(text, "  d{n}: {}", one(n)).unwrap();
    }
    text
}

/// The name, the content and the expected error of a malformed manifest.
type Case = (&'static str, Vec<u8>, &'static str);

fn text(name: &'static str, text: String, said: &'static str) -> Case {
    (name, text.into_bytes(), said)
}

fn cases() -> Vec<Case> {
    [structure_cases(), value_cases(), variable_cases()].concat()
}

/// Manifests with aliases, deep nesting, or too many values.
fn structure_cases() -> Vec<Case> {
    vec![
        text("billion laughs", nested_aliases(12), "with its aliases written out the manifest has more than 100000 values"),
        text(
            "merge keys in each other",
            nested_merges(30),
            "with its aliases written out the manifest has more than 100000 values",
        ),
        text(
            "one long text, many aliases",
            format!("s: &s {}\nl: [{}]\n", "x".repeat(1 << 20), vec!["*s"; 20_000].join(", ")),
            "more than 64 MiB of text at line 2",
        ),
        text("an alias of itself", "a: &a [*a]\n".into(), "an alias refers to a value that contains it at line 1"),
        text("an alias of nothing", "deployments: *nope\n".into(), "an alias refers to an unknown anchor at line 1"),
        text("lists in lists", "[".repeat(100_000), "nested deeper than 64 levels"),
        text("maps in maps", "{a: ".repeat(100_000), "nested deeper than 64 levels"),
        text("dashes in dashes", "- ".repeat(100_000), "nested deeper than 64 levels at line 1"),
        text("many levels of indentation", nested_maps(2000), "nested deeper than 64 levels"),
        text("too many values", format!("l: [{}]", "1, ".repeat(150_000)), "more than 100000 values at line 1"),
        text(
            "two documents with one label",
            format!("{DEPLOYMENT}---\n{DEPLOYMENT}"),
            "duplicate key 'a' in deployments: at line 2 and at line 8",
        ),
        text("very many documents", "---\na: 1\n".repeat(2000), "too many YAML documents"),
    ]
}

/// Manifests with invalid numbers and texts.
fn value_cases() -> Vec<Case> {
    vec![
        text(
            "more than a float",
            with_field("replicas: 1e400"),
            "a.replicas: '1e400' is not a whole number from 0 to 10000 (line 6)",
        ),
        text("infinity", with_field("replicas: .inf"), "a.replicas: '.inf' is not a whole number from 0 to 10000 (line 6)"),
        text(
            "10^40 replicas",
            with_field(&format!("replicas: 1{}", "0".repeat(40))),
            "a.replicas: '10000000000000000000000000000000000000000' is not a whole number from 0 to 10000 (line 6)",
        ),
        text(
            "a number of many digits",
            with_field(&format!("replicas: {}", "9".repeat(3_000_000))),
            "(3000000 bytes)' is not a whole number from 0 to 10000 (line 6)",
        ),
        text(
            "a number of replicas above the limit",
            with_field("replicas: 4294967295"),
            "replicas is 4294967295, at most 10000 are allowed (line 6)",
        ),
        text("a negative number", with_field("replicas: -1"), "'-1' is not a whole number from 0 to 10000 (line 6)"),
        text(
            "too much memory",
            with_field("resources: {limits: {memory: 99999999999Ti}}"),
            "a.resources.limits.memory: '99999999999Ti' is not an amount of memory",
        ),
        text(
            "a duration that is too long",
            with_field("stop_grace: 999999999999999999d"),
            "a.stop_grace: '999999999999999999d' is not a duration",
        ),
        text(
            "tabs",
            "deployments:\n\ta:\n\t\tname: a\n".into(),
            "tabs disallowed within this context (block indentation) at line 2, column 2",
        ),
        text("a key twice", with_field("image: y"), "duplicate key 'image' at line 6, column 5"),
        text(
            "a long key twice",
            format!("deployments: {{? {0}\n  : 1, ? {0}\n  : 2}}", "k".repeat(100_000)),
            " bytes)' at line 2",
        ),
        text(
            "a NUL escaped",
            with_field("command: [\"x\\0y\"]"),
            "a.command[0]: a text must not contain a NUL character (line 6)",
        ),
        (
            "a NUL",
            b"deployments:\n  a: {name: a, namespace: n, image: x\0y}\n".to_vec(),
            "unexpected character: `\\u{0}' at line 2, column 38",
        ),
        text(
            "an escape sequence",
            DEPLOYMENT.replace("image: x", "image: \"x\\e[2Jy\""),
            "image must not contain control characters (line 5)",
        ),
        (
            "no UTF-8",
            b"deployments:\n  a: {name: \xff\xfe, namespace: n, image: x}\n".to_vec(),
            "byte 26 (line 2) is not UTF-8: save it as UTF-8",
        ),
        ("100 MB", vec![b'#'; 100 << 20], "it has more than 4194304 bytes, which is the limit"),
    ]
}

/// Manifests with variables, and manifests with many mistakes.
fn variable_cases() -> Vec<Case> {
    vec![
        text(
            "defaults in defaults",
            in_environment(&format!("{}x{}", "${A:-".repeat(50_000), "}".repeat(50_000))),
            "defaults in defaults are nested deeper than 16 levels (line 6)",
        ),
        text(
            "a value that is repeated",
            in_environment(&"${BIG}".repeat(1000)),
            "with its variables replaced the manifest is larger than 4194304 bytes (line 6)",
        ),
        text(
            "values of many places",
            with_field(&format!("command: [{}]", "$BIG, ".repeat(1000))),
            "with its variables replaced the manifest is larger than 4194304 bytes (line 6)",
        ),
        text(
            "a default that uses its own variable",
            DEPLOYMENT.replace("name: a", "name: '${A:-${A}}'"),
            "variable 'A' is not set: set it",
        ),
        text("unclosed braces", in_environment(&"${".repeat(100_000)), "has no closing brace"),
        text("a repeated unset variable", in_environment(&"$NOPE ".repeat(100_000)), "variable 'NOPE' is not set"),
        text(
            "many unset variables",
            with_field(&format!("command: [{}]", "'$NOPE', ".repeat(5000))),
            "4900 more mistakes and warnings are not listed",
        ),
        text("an invalid merge key", format!("{DEPLOYMENT}    <<: 1\n"), "line 6"),
        text(
            "many mistakes",
            many_deployments(20_000, |n| format!("{{nope{n}: 1}}")),
            "20000 deployments in one manifest, at most 1000",
        ),
        text("many mistakes in few", many_deployments(900, |n| format!("{{nope{n}: 1}}")), "1700 more mistakes are not listed"),
        text(
            "a long dependency cycle",
            many_deployments(1000, |n| {
                format!("{{name: d{n}, namespace: n, image: x, depends_on: [{{deployment: d{}}}]}}", (n + 1) % 1000)
            }),
            "'d0' depends on itself, directly or through other deployments",
        ),
        text(
            "an unclosed quote",
            with_field(&format!("command: \"'{}\"", "x".repeat(1 << 20))),
            "has an unclosed quote (line 6)",
        ),
        text(
            "bytes as text",
            format!("deployments: !!binary {}\n", "A".repeat(4_000_000)),
            "deployments: expected a map, but found a text (line 1)",
        ),
    ]
}

#[test]
fn every_malformed_manifest_is_rejected_with_a_reason() {
    let dir = tempfile::tempdir().unwrap();
    let mut wrong = Vec::new();
    for (name, written, said) in cases() {
        let file = dir.path().join("hostile.yaml");
        std::fs::write(&file, written).unwrap();
        let out = dry_run(&file);
        if out.code != Some(1) || !out.stderr.contains(said) || out.stderr.len() > MAX_MESSAGE {
            let shown: String = out.stderr.chars().take(600).collect();
            wrong.push(format!("{name}: {:?}, {} bytes, expected '{said}', found:\n{shown}", out.code, out.stderr.len()));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

#[test]
fn unusual_valid_manifests_are_accepted() {
    let dir = tempfile::tempdir().unwrap();
    let merged = "a: &a {name: a}\n";
    for written in [
        in_environment("${SELF}"),
        many_deployments(1000, |n| format!("{{name: d{n}, namespace: n, image: x}}")),
        format!("configs: {{c: &c {{name: c, namespace: n, data: {{k: v}}}}, d: {{<<: *c, name: d}}}}\n{DEPLOYMENT}"),
    ] {
        let file = dir.path().join("odd.yaml");
        std::fs::write(&file, written).unwrap();
        let out = dry_run(&file);
        assert!(out.success() && out.stderr.len() < MAX_MESSAGE, "{:.2000}", out.stderr);
    }
    let file = dir.path().join("merged.yaml");
    std::fs::write(&file, format!("{merged}deployments: {{a: {{<<: *a, namespace: n, image: x}}}}\n")).unwrap();
    assert!(dry_run(&file).stderr.contains("a: unknown field 'a'"), "a field that only defines an anchor must be rejected");
}

#[test]
fn endless_input_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let out = dry_run(Path::new("/dev/zero"));
    assert!(out.code == Some(1) && out.stderr.contains("more than 4194304 bytes"), "{}", out.stderr);
    let file = dir.path().join("takes-in.yaml");
    std::fs::write(&file, format!("configs: {{c: {{namespace: n, name: c, files: {{k: /dev/zero}}}}}}\n{DEPLOYMENT}")).unwrap();
    let out = dry_run(&file);
    assert!(out.code == Some(1) && out.stderr.contains("cannot include '/dev/zero': it has more than"), "{}", out.stderr);
}

/// Returns the resident memory of the control node, in bytes.
fn resident_memory(cluster: &Cluster) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", cluster.control(0).pid().unwrap())).unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() << 10
}

fn send(cluster: &Cluster, method: &str, path: &str, body: &str) -> Response {
    let request = cluster.control(0).http(method, path).bearer(cluster.token()).header("Content-Type", "application/json");
    request.body(body.to_owned()).timeout(DEADLINE).send().unwrap()
}

#[test]
fn hostile_bodies_are_refused_at_the_rest_interface() {
    let cluster = Cluster::loopback(1, 0).unwrap();
    let before = resident_memory(&cluster);
    let one = |field: &str| format!(r#"{{"name": "a", "namespace": "n", "image": "x", {field}}}"#);
    let many = |count: usize| {
        format!(r#"{{"deployments": {{"a": {{{}}}}}}}"#, (0..count).map(|n| format!("\"f{n}\": 1")).collect::<Vec<_>>().join(","))
    };
    let cases = [
        ("/deployments", "[".repeat(100_000), 400, "nested deeper than 64 levels"),
        ("/deployments", format!("{}1{}", r#"{"a":"#.repeat(2000), "}".repeat(2000)), 400, "nested deeper than 64 levels"),
        ("/deployments", format!("[{}1]", "1,".repeat(1_900_000)), 400, "more than 100000 values"),
        ("/deployments", one(r#""replicas": 1e400"#), 422, "'1e400' is not a whole number"),
        ("/deployments", one(&format!(r#""replicas": 1{}"#, "0".repeat(40))), 422, "is not a whole number from 0 to 10000"),
        ("/deployments", one(r#""image": "y""#), 400, "duplicate key 'image'"),
        ("/deployments", one(r#""command": ["a\u0000b"]"#), 422, "a text must not contain a NUL character"),
        ("/deployments", many(45_000), 422, "more mistakes are not listed"),
        (
            "/deployments",
            format!(r#"{{"deployments": {{"{}": {{"a": 1, "b": 2}}}}}}"#, "k".repeat(2 << 20)),
            422,
            "unknown field 'a'",
        ),
        ("/deployments", one(&format!(r#""{}": 1"#, "k".repeat(2 << 20))), 422, "unknown field 'kkkk"),
        ("/deployments", "x".repeat((4 << 20) + 1), 413, "more than 4194304 bytes"),
        ("/secrets", "[".repeat(1 << 20), 400, "the request body is invalid"),
        ("/users", format!(r#"{{"username": {}"#, r#"{"a":"#.repeat(100_000)), 400, "the request body is invalid"),
        ("/configs", "x".repeat((4 << 20) + 1), 413, "more than 4194304 bytes"),
        ("/login", "[".repeat(1 << 20), 400, "the request body is invalid"),
    ];
    for (path, body, status, said) in cases {
        let answer = send(&cluster, "POST", path, &body);
        let shown: String = answer.body.chars().take(300).collect();
        assert_eq!(answer.status, status, "POST {path} of {body:.60}: {shown}");
        assert!(answer.body.contains(said) && answer.body.len() < MAX_MESSAGE, "{said}: {} bytes: {shown}", answer.body.len());
    }
    let grown = resident_memory(&cluster).saturating_sub(before);
    assert!(grown < 256 << 20, "the control node grew by {grown} bytes");
    let fine = manifest([job("fine", Runtime::Process, "true")]);
    let answer = send(&cluster, "POST", "/deployments", &fine.to_string());
    assert_eq!(answer.status, 200, "{}", answer.body);
}
