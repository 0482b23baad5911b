//! Variables of manifests: unset ones, env files, and those of the deployment in its commands.

use ring_api::manifest::client_fields::replace_variables;
use ring_api::manifest::{Needed, Node, Variables};
use serde_json::{Value, json};

/// The manifest, or its errors.
fn replace(text: &str, needed: Needed) -> Result<Value, Vec<String>> {
    let workstation = Variables::from_pairs([("X", "local"), ("W", "w"), ("RING_NAMESPACE", "local")]);
    let read = |path: &str| Ok(if path == "own.env" { "X=file\nPW=pa$$word" } else { "CUT=pa$word\nCOPY=$CUT" }.to_owned());
    let mut tree = Node::from_yaml(text).unwrap();
    let violations = replace_variables(&mut tree, &workstation, &read, needed).map_or_else(|all| all, |found| found.1.violations);
    let errors: Vec<_> = violations.iter().map(|one| format!("{}: {}", one.property_path, one.message)).collect();
    if errors.is_empty() { Ok(tree.to_json()) } else { Err(errors) }
}

fn deployment(fields: &str) -> Result<Value, Vec<String>> {
    replace(&format!("deployments: {{a: {{image: i, {fields}}}}}"), Needed::Everything).map(|all| all["deployments"]["a"].clone())
}

const SECRET: &str = "environment: {X: {secretRef: x}}";

#[test]
fn a_script_keeps_the_variables_of_its_deployment() {
    for (fields, script, stored) in [
        (SECRET, "run $X ${X} $W $$W", "run $X ${X} w $W"),
        (SECRET, "run ${X:-$W} ${X%.txt} ${NONE:-$X} ${X:?no}", "run ${X:-w} ${X%.txt} $X ${X:?no}"),
        ("environment: {X: own}", "run $X", "run $X"),
        ("environment: [X=own]", "run $X", "run $X"),
        ("env_file: own.env", "run $X $PW", "run $X $PW"),
        ("kind: worker", "run $RING_NAMESPACE $RING_SLOT", "run $RING_NAMESPACE $RING_SLOT"),
        ("kind: job", "X=1; for W in *; do read y; run $X $W $y; done", "X=1; for W in *; do read y; run $X $W $y; done"),
        ("kind: job", "make X=$X", "make X=local"),
        ("environment: {X: $X}", "X=1; run $X", "X=1; run $X"),
        // The stored commands of existing deployments contain these values.
        ("environment: {X: $X}", "run $X", "run local"),
        ("environment: {PORT: '${PORT:-80}'}", "run ${PORT:-80}", "run 80"),
    ] {
        assert_eq!(deployment(&format!("command: [sh, -c, '{script}'], {fields}")).unwrap()["command"][2], stored, "{fields}");
    }
}

#[test]
fn each_form_of_a_script_keeps_a_secret() {
    for fields in [
        r#"command: "sh -c 'run $X'""#,
        "entrypoint: [/bin/bash, -ec, 'run $X']",
        "entrypoint: [sh, -c], command: ['run $X']",
        "health_checks: [{type: command, command: 'run $X'}]",
        "health_checks: [{type: command, command: [sh, -c, 'run $X']}]",
        "volumes: [{backup: {command: [sh, -c, 'run $X']}}]",
    ] {
        assert!(deployment(&format!("{fields}, {SECRET}")).unwrap().to_string().contains("run $X"), "{fields}");
    }
    let single = replace(&format!("{{image: i, command: [sh, -c, 'run $X'], {SECRET}}}"), Needed::Everything);
    assert_eq!(single.unwrap()["command"][2], "run $X");
    let shared = "x-job: &job {command: [sh, -c, 'run $Y'], environment: {Y: 1}}\ndeployments: {a: *job}";
    assert_eq!(replace(shared, Needed::Everything).unwrap()["deployments"]["a"]["command"][2], "run $Y");
}

#[test]
fn an_argument_gets_the_plain_value_of_its_deployment() {
    for (fields, command) in [
        ("command: [run, $X, $W, $$X], environment: {X: own}", json!(["run", "own", "w", "$X"])),
        ("command: [run, $X], environment: {X: $X}", json!(["run", "local"])),
        ("command: run $X, environment: {X: 80}", json!("run 80")),
        ("command: [run, $X, $PW], env_file: own.env", json!(["run", "file", "pa$word"])),
        ("command: [sh, -c, 'run $X', $X], environment: {X: own}", json!(["sh", "-c", "run $X", "own"])),
        ("command: [env, X=$X]", json!(["env", "X=local"])),
    ] {
        assert_eq!(deployment(fields).unwrap()["command"], command, "{fields}");
    }
}

#[test]
fn a_value_that_the_program_would_not_get_is_an_error() {
    for (fields, error) in [
        (
            "command: [run, $X]",
            "command[1]: variable 'X' is a secret, so only a shell in the instance can replace it: write [sh, -c, ",
        ),
        ("entrypoint: run $X", "entrypoint: variable 'X' is a secret"),
        ("command: sh -c run $X", "command: variable 'X' is a secret"),
        ("health_checks: [{command: [run, $X]}]", "health_checks[0].command[1]: variable 'X' is a secret"),
        ("volumes: [{backup: {command: run $X}}]", "volumes[0].backup.command: variable 'X' is a secret"),
        ("command: [run, $RING_NAMESPACE]", "command[1]: variable 'RING_NAMESPACE' is set by ring"),
        ("command: [sh, -c, 'W=$W run']", "command[2]: the script reads 'W' before it sets it: write $$W"),
        ("command: [sh, -c, 'run $GONE']", "command[2]: variable 'GONE' is not set"),
        ("labels: {a: $GONE}", "labels.a: variable 'GONE' is not set"),
    ] {
        let errors = deployment(&format!("{fields}, {SECRET}")).unwrap_err();
        assert!(errors.len() == 1 && errors[0].starts_with(&format!("deployments.a.{error}")), "{fields}: {errors:?}");
    }
}

#[test]
fn a_value_of_an_env_file_with_an_unset_variable_is_an_error() {
    let top = replace("env_file: cut.env\ndeployments: {}", Needed::Everything).unwrap_err();
    assert!(top[1].starts_with("env_file: 'cut.env': the value of CUT uses a variable that is not set"), "{top:?}");
    let own = deployment("env_file: cut.env, environment: {CUT: x}").unwrap_err();
    assert!(own.len() == 1 && own[0].contains("the value of COPY") && !own[0].contains("word"), "{own:?}");
}

#[test]
fn a_deletion_needs_only_the_variables_of_names() {
    let manifest = |fields: &str| replace(&format!("env_file: cut.env\ndeployments: {{a: {{{fields}}}}}"), Needed::Names);
    assert!(manifest(&format!("labels: {{a: $GONE, b: $CUT}}, command: [run, $X], env_file: cut.env, {SECRET}")).is_ok());
    assert!(manifest("namespace: $GONE").is_err());
    assert!(manifest("namespace: '${COPY:-other}'").is_err());
}
