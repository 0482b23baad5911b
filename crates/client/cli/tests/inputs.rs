//! Tests of manifests, env files and secrets as common editors write them.

use std::io::Write;
use std::process::Stdio;

use crate::support::{Answer, Home, Ran, Stub, finish};

/// Checks a job whose label `V` has this value, without a server. `err` contains the manifest as it would be sent.
fn sent(home: &Home, value: &str, env_file: &[u8], variables: &[(&str, &str)]) -> Ran {
    std::fs::write(home.0.path().join("file.env"), env_file).unwrap();
    let manifest = format!("deployments: {{d: {{name: d, namespace: n, image: i, labels: {{V: \"{value}\"}}}}}}");
    let file = home.file("manifest.yaml", &manifest);
    let arguments = ["apply", "--dry-run", "--offline", "--verbose", "-f", &file, "--env-file", "file.env"];
    let mut command = home.command("127.0.0.1:1", &arguments);
    command.envs(variables.iter().copied());
    finish(command)
}

#[test]
fn env_files_of_every_editor_are_read() {
    let home = Home::new();
    let utf16: Vec<u8> = "\u{feff}A=1\r\nB=\"zwei ü\"\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (file, reference, value) in [
        (&b"# port\nB=5434 # the database\n"[..], "$B", "5434"),
        (b"\xef\xbb\xbfB=1\r\nA=2\r\n", "<$B>", "<1>"),
        (b"B=pa$$word\n", "$B", "pa$word"),
        (&utf16, "$B", "zwei ü"),
        (b"app.url=http://x/\nHOST=h.example\nB=http://${HOST}:8080/x\n", "$B", "http://h.example:8080/x"),
    ] {
        let ran = sent(&home, reference, file, &[]);
        assert_eq!(ran.code, 0, "{}", ran.err);
        let mut values = ran.err.lines().filter_map(|line| line.trim().strip_prefix("V: "));
        assert_eq!(values.next().map(|value| value.trim_matches(['"', '\''])), Some(value), "{}", ran.err);
    }
}

#[test]
fn an_env_file_that_cannot_be_read_is_named_with_its_line() {
    let home = Home::new();
    for (file, said) in
        [(&b"A=1\nB=\xfc\n"[..], "byte 7 (line 2) is not UTF-8"), (b"A=1\nB='x\n", "line 2: the value of 'B' has no closing '")]
    {
        let ran = sent(&home, "x", file, &[]);
        assert!(ran.code == 1 && ran.err.contains("file.env") && ran.err.contains(said), "{}", ran.err);
    }
}

#[test]
fn a_missing_variable_is_an_error() {
    let home = Home::new();
    let ran = sent(&home, "${DB_URL}", b"", &[]);
    let said = "deployments.d.labels.V: variable 'DB_URL' is not set: set it in the environment or with -e FILE";
    assert!(ran.code == 1 && ran.err.contains(said), "{}", ran.err);
    let ran = sent(&home, "$${DB_URL}", b"", &[("CI", "true")]);
    assert!(ran.code == 0 && ran.err.contains("${DB_URL}"), "{}", ran.err);
    let ran = sent(&home, "$B", b"B=pa$word", &[]);
    assert!(ran.code == 1 && ran.err.contains("the value of B uses a variable that is not set"), "{}", ran.err);
    let file = home.file("manifest.yaml", "deployments: {d: {name: d, namespace: n, image: i, command: [$GONE]}}");
    let ran = home.run("127.0.0.1:1", &["apply", "-f", &file]);
    assert!(ran.code == 1 && ran.err.contains("deployments.d.command[0]: variable 'GONE' is not set"), "{}", ran.err);
}

#[test]
fn a_command_that_needs_a_shell_is_rejected_with_the_list_for_it() {
    let home = Home::new();
    let manifest = "deployments: {d: {name: d, namespace: n, runtime: process, kind: job, command: \"echo migrate && exit 3\"}}";
    let file = home.file("manifest.yaml", manifest);
    let ran = finish(home.command("127.0.0.1:1", &["apply", "--dry-run", "--offline", "-f", &file]));
    assert!(ran.code == 1 && ran.err.contains(r#"[sh, -c, "echo migrate && exit 3"]"#), "{}", ran.err);
}

#[test]
fn a_manifest_in_utf16_is_read() {
    let home = Home::new();
    let text = "\u{feff}deployments:\r\n  d:\r\n    name: d\r\n    namespace: n\r\n    image: i\r\n---\r\n";
    std::fs::write(home.0.path().join("m.yaml"), text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>()).unwrap();
    let ran = finish(home.command("127.0.0.1:1", &["apply", "--dry-run", "--offline", "-f", "m.yaml"]));
    assert_eq!((ran.code, ran.out.trim_end()), (0, "deployment n/d valid (not sent)"), "{}", ran.err);
}

const SECRET: &str = r#"{"id": "00000000-0000-4000-8000-000000000001", "namespace": "n", "name": "s", "revision": 1}"#;

/// The request of `ring secret create` for bytes from a pipe.
fn piped(bytes: &[u8]) -> serde_json::Value {
    let server = Stub::start(|_| Answer::Json(200, SECRET.to_owned()));
    let home = Home::new();
    let mut command = home.command(&server.address, &["secret", "create", "s", "-n", "n"]);
    command.env("RING_TOKEN", "secret-token").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(bytes).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_str(&server.seen()[0].body).unwrap()
}

#[test]
fn a_secret_from_a_pipe_may_have_any_bytes_and_loses_one_line_ending() {
    let text = |value: &str| serde_json::json!({ "namespace": "n", "name": "s", "value": value });
    assert_eq!(piped(b"hush\r\n"), text("hush"));
    assert_eq!(piped(b"hush\n\n"), text("hush\n"));
    assert_eq!(piped(b"\xff\x00\n"), serde_json::json!({ "namespace": "n", "name": "s", "value_base64": "/wAK" }));
}
