//! Tests of env files, secrets and file modes in manifests.

use serde_json::json;

use super::workstation::Workstation;

#[test]
fn wrong_fields_are_reported_with_path_and_line() {
    let station = Workstation::with(&[("Dockerfile", "FROM scratch"), ("wrong.env", "A='x")]);
    let upload = |value: &str| format!("    volumes: [{{type: volume, source: v, destination: /v, upload: {value}}}]");
    for (line, expected) in [
        ("    build: {contex: .}", "deployments.a.build.contex: unknown field 'contex'; did you mean 'context'?"),
        ("    build: [a]", "deployments.a.build: expected a text"),
        ("    build: ./missing", "deployments.a.build: context: "),
        ("    build: {dockerfile: a, dockerfile_inline: b}", "deployments.a.build.dockerfile_inline: "),
        ("    build: {secrets: [{id: a}]}", "deployments.a.build.secrets[0]: "),
        ("    build: {additional_contexts: {b: 'service:a'}}", "has no earlier build"),
        ("    env_file: [missing.env]", "deployments.a.env_file[0]: cannot read 'missing.env'"),
        ("    env_file: [{path: wrong.env, required: false}]", "'wrong.env', line 1"),
        (&upload("{changes: ignore}"), "deployments.a.volumes[0].upload.path: "),
        (&upload("{path: ., exclude: [../a]}"), "deployments.a.volumes[0].upload.exclude: "),
        ("env_file: missing.env", "env_file: cannot read"),
        ("secrets: {s: {file: a, environment: B}}", "secrets.s: a secret has one source"),
        ("secrets: {s: {file: missing}}", "secrets.s: cannot read 'missing'"),
        ("secrets: {s: {environment: UNSET}}", "secrets.s: variable 'UNSET' is not set"),
    ] {
        station.write("ring.yaml", &format!("deployments:\n  a:\n    image: i\n{line}"));
        let messages = station.fails("apply", expected).err;
        assert!(messages.contains("1 error") && messages.contains("(line 4)"), "{messages}");
    }
    assert!(station.server.seen().is_empty());
}

#[test]
fn later_sources_of_variables_have_priority() {
    let files = "[own.env, {path: missing.env, required: false}, {path: raw.env, format: raw}]";
    let manifest = format!("env_file: top.env\ndeployments: {{a: {{image: i, environment: ['X=$A$B$C'], env_file: {files}}}}}");
    let station = Workstation::with(&[
        ("ring.yaml", &manifest),
        ("top.env", "A=1\nB=1\nC=1"),
        ("first.env", "B=2\nC=2"),
        ("second.env", "C=${B}3"),
        ("own.env", "X=file\nY=$B\nZ=own"),
        ("raw.env", "Z='$B'"),
        ("wrong.env", "A=1\nB='x"),
    ]);
    assert_eq!(station.apply("-e first.env -e second.env").0["a"]["environment"], json!({ "X": "1223", "Y": "2", "Z": "'$B'" }));
    station.fails("apply -e first.env -e wrong.env", "wrong.env: line 2");
}

#[test]
fn a_value_that_an_env_file_cuts_at_a_dollar_sign_is_an_error() {
    let manifest = "env_file: top.env\ndeployments: {a: {image: i, environment: {OWN: x}, env_file: own.env}}";
    let own = "PW=pa$word\nQUOTED='pa$word'\nOWN=pa$word";
    let station = Workstation::with(&[("ring.yaml", manifest), ("top.env", "TOP=a${NOPE}"), ("own.env", own)]);
    station.fails("apply", "env_file: 'top.env': the value of TOP uses a variable that is not set");
    station.write("top.env", "TOP=a${NOPE:-}");
    let error = station.fails("apply", "deployments.a.env_file: 'own.env': the value of PW uses a variable that is not set").err;
    assert!(error.contains("1 error") && !error.contains("word"), "{error}");
}

const SECRET_USER: &str = "deployments: {a: {image: i, labels: [x=1], environment: {K: {secretRef: key}}}, b: {image: i}}";

#[test]
fn secrets_are_a_part_of_the_apply_and_never_printed() {
    let station = Workstation::with(&[
        ("deploy/a.yaml", SECRET_USER),
        ("deploy/b.yaml", "secrets: {key: {file: key.txt}}"),
        ("deploy/key.txt", "hush\n"),
    ]);
    let ((sent, messages), encoded) = (station.apply("--verbose deploy"), "aHVzaAo=");
    assert!(!messages.contains("hush") && !messages.contains(encoded), "{messages}");
    assert_eq!(sent["a"]["labels"], json!({ "x": "1" }));
    assert_eq!(station.cluster().secret_values, Some(json!({ "default/key": encoded })));
    assert_eq!(station.changes(), ["/deployments"]);
}

#[test]
fn secrets_that_exceed_the_request_precede_it_and_update_only_their_users() {
    let value = "x".repeat(256 << 10);
    let unused =
        (0..ring_api::MAX_BODY / value.len()).map(|i| format!(", unused-{i}: {{file: key.txt}}")).collect::<Vec<_>>().concat();
    let manifest = format!("{SECRET_USER}\nsecrets: {{key: {{file: key.txt}}{unused}}}");
    let station = Workstation::with(&[("ring.yaml", &manifest), ("key.txt", &value)]);
    let (repeated, messages) = station.repeated_by("");
    assert!(repeated.is_empty() && messages.contains("the secrets do not fit into the request"), "{messages}");
    assert!(station.changes().ends_with(&["/secrets".to_owned(), "/deployments".to_owned()]));
    assert_eq!(station.cluster().secret_values, None);
    assert_eq!(station.repeated_by("").0, "");
    station.cluster().secret_time = Some("2026-02-01T00:00:00.000Z");
    assert_eq!(station.repeated_by("").0, "a");
}

#[test]
fn a_script_is_executable_unless_this_breaks_an_earlier_deployment() {
    let manifest = "name: a\nimage: i\nvolumes: ['./start.sh:/start.sh:ro']";
    let station = Workstation::with(&[("ring.yaml", manifest), ("start.sh", "#!/bin/sh")]);
    station.apply("");
    station.make_executable("start.sh");
    let mode = || station.apply("").0["a"]["volumes"][0]["mode"].clone();
    assert!(mode().is_null(), "an unchanged worker that runs");
    station.cluster().status = Some("crash_loop_back_off");
    assert_eq!(mode(), "0755");
    station.cluster().status = None;
    assert_eq!(mode(), "0755");
}

#[test]
fn the_options_of_run_become_fields() {
    let station = Workstation::with(&[("dir/a", "1")]);
    let line = "run -d --name a --entrypoint= -w /x -v ./dir:/x:ro -v data:/y i echo $HOME";
    station.home.run(&station.server.address, &line.split(' ').collect::<Vec<_>>());
    let sent: serde_json::Value = serde_json::from_str(&station.server.seen().last().unwrap().body).unwrap();
    let job = &sent["deployments"]["a"];
    assert_eq!(
        json!([job["entrypoint"], job["working_dir"], job["command"][1], job["volumes"][1]["source"]]),
        json!(["", "/x", "$HOME", "data"])
    );
    assert!(job["volumes"][0]["upload"]["image"].as_str().unwrap().starts_with("ring.internal/upload/"));
}
