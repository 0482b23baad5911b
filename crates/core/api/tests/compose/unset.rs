//! The fields that were made with a variable without a value.

use ring_api::manifest::compose::convert;

use super::support::{files, in_memory};

#[test]
fn each_field_with_an_unset_variable_is_named() {
    for (keys, fields) in [
        ("command: [redis-server, --requirepass, $GONE]", "command"),
        ("command: $GONE, entrypoint: 'run ${GONE}'", "command entrypoint"),
        ("healthcheck: {test: 'check $GONE'}", "health_checks"),
        ("environment: {A: $GONE, B: $SET, C: '${GONE:-}', D: ''}", "environment.A"),
        ("environment: [GONE, SET, A=x$GONE, B=$GONE]", "environment.A environment.B environment.GONE"),
        ("command: run $CUT, environment: [CUT, A=$CUT]", "command environment.A environment.CUT"),
        ("env_file: own.env", "environment.ALONE environment.FILE"),
        ("env_file: own.env, environment: {FILE: x, ALONE: y}", ""),
        ("command: run $GONE, x-ring: {command: [run], environment: {A: $GONE}}", "environment.A"),
        ("environment: [GONE], x-ring: {environment: {GONE: {secretRef: s}}}", ""),
        ("command: 'run $SET $$GONE ${GONE-x}'", ""),
    ] {
        let text = format!("services: {{a: {{image: x, {keys}}}, b: {{image: y}}}}");
        let all = [("compose.yaml", &*text), (".env", "SET=1\nCUT=a$GONE"), ("own.env", "FILE=$GONE\nALONE\nWHOLE=$SET")];
        let loaded = files(&all).loaded;
        let expected: Vec<_> = fields.split_whitespace().map(|field| ("a".to_owned(), field.to_owned())).collect();
        assert_eq!((loaded.errors, loaded.unset), (Vec::new(), expected), "{keys}");
    }
}

#[test]
fn a_warning_tells_whether_a_variable_is_unset() {
    for (keys, env, is_unset) in [
        ("command: run $GONE", "", true),
        ("command: run $A", "A=pa$word", true),
        ("command: run $HOME", "HOME=$GONE", false),
        ("environment: [GONE]", "", false),
    ] {
        let loaded = files(&[("compose.yaml", &format!("services: {{a: {{image: x, {keys}}}}}")), (".env", env)]).loaded;
        assert_eq!(loaded.warnings.iter().any(|warning| warning.has_unset_variable), is_unset, "{keys}");
    }
}

#[test]
fn a_conversion_reports_a_command_whose_variable_the_service_hides() {
    for (value, notes) in [("other", 1), ("$A", 0)] {
        let text = format!("services: {{a: {{image: x, command: [run, $A], environment: {{A: {value}}}}}}}");
        let conversion = in_memory(&[(".env", "A=1")], |project| convert(&text, &project)).unwrap();
        assert_eq!(conversion.notes.len(), notes, "{:?}", conversion.notes);
    }
}
