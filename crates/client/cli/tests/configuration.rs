//! Tests of invalid values in `config.toml`.

use crate::support::{Answer, Home, Ran, Stub, finish};

/// Runs a command with the control nodes of this context, instead of `RING_HOST`.
fn run_with(context: &str, args: &[&str]) -> (Ran, String) {
    let home = Home::new();
    let path = home.file("config.toml", &format!("[contexts.a]\n{context}\n"));
    let mut command = home.command("", args);
    command.env("RING_TOKEN", "x");
    (finish(command), path)
}

fn cluster() -> Stub {
    Stub::start(|_| Answer::Json(200, "[]".to_owned()))
}

#[test]
fn a_value_that_prevents_the_connection_is_one_error_with_file_and_key() {
    let stub = cluster();
    let host = format!("host = '{}'", stub.address);
    for (context, expected) in [
        (format!("{host}\napi.scheme = 'https.'"), "api.scheme: \"https.\" is invalid: write auto, http or https"),
        (format!("{host}\napi.scheme = 'ftp'"), "api.scheme: \"ftp\" is invalid: write auto, http or https"),
        (format!("{host}\napi.ca_fingerprint = 'ab'"), "api.ca_fingerprint: \"ab\" is invalid: copy the fingerprint"),
        (format!("{host}\napi.port = true"), "api.port: not a port: write a number"),
        ("host = 'a b'".to_owned(), "host: \"a b\" is invalid: write HOST"),
    ] {
        for args in [&["namespace", "list"][..], &["login", "-u", "admin", "-p", "x"]] {
            let (ran, path) = run_with(&context, args);
            assert!(ran.err.starts_with(&format!("error: {path}: contexts.a.{expected}")), "{ran:?}");
            assert_eq!((ran.code, ran.err.lines().count()), (1, 2), "a message and a hint: {ran:?}");
        }
    }
    assert!(stub.seen().is_empty());
}

#[test]
fn a_value_without_effect_is_one_warning() {
    let stub = cluster();
    let context = format!("host = 'http://{}'\napi.scheme = 'https.'\n[contexts.other]\nhost = 'a b'", stub.address);
    let (ran, path) = run_with(&context, &["namespace", "list"]);
    let warning = format!("warning: {path}: contexts.a.api.scheme: \"https.\" is invalid: write auto, http or https\n");
    assert_eq!((ran.code, ran.err), (0, warning));
}
