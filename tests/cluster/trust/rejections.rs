//! The ID tokens that a rule rejects, and the limits of those that it accepts.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use ring_testkit::authority::Authority;
use ring_testkit::issuer::{Issuer, Key, now, unsigned};
use serde_json::json;
use sha2::Sha256;

use super::{Scene, token_of};

#[test]
fn only_the_audit_log_has_the_reason_of_a_rejection() {
    let scene = Scene::start(1, 0, json!({}));
    let (with, claims) = (|changes| scene.id_token(changes), scene.issuer.claims(&scene.audience, json!({})));
    let symmetric = unsigned(&json!({ "alg": "HS256", "kid": "rsa" }), &claims);
    let public_key = scene.issuer.script().key.jwk().to_string();
    let mac = Hmac::<Sha256>::new_from_slice(public_key.as_bytes()).unwrap().chain_update(&symmetric).finalize().into_bytes();
    let (valid, other) = (with(json!({})), with(json!({ "repository_id": "75" })));
    let table = [
        (with(json!({ "iss": "https://other.test" })), "found https://other.test"),
        (with(json!({ "aud": "ring:other" })), "found ring:other"),
        (other.clone(), "repository_id: expected 74, found 75 (builder repository=acme/shop"),
        (with(json!({ "ref": "refs/heads/main-2" })), "found refs/heads/main-2"),
        (with(json!({ "ref": null })), "ref: expected refs/heads/main, found no such claim"),
        (with(json!({ "event_name": "pull_request", "ref": "refs/pull/7/merge" })), "found pull_request; ref:"),
        (with(json!({ "event_name": "pull_request_target" })), "found pull_request_target"),
        (with(json!({ "event_name": "workflow_run" })), "found workflow_run"),
        (with(json!({ "exp": now() - 61 })), "has expired"),
        (with(json!({ "exp": null })), "exp: expected after"),
        (with(json!({ "nbf": now() + 3600 })), "nbf: expected before"),
        (format!("{}.", unsigned(&json!({ "alg": "none" }), &claims)), "algorithm 'none'"),
        (format!("{symmetric}.{}", URL_SAFE_NO_PAD.encode(mac)), "algorithm 'HS256'"),
        (Key::ec().unwrap().sign(&claims).unwrap(), "signature: expected one by a key of the issuer, found ES256"),
        (format!("{}.{}", valid.rsplit_once('.').unwrap().0, other.rsplit_once('.').unwrap().1), "found RS256"),
        ("ring_pat_text".to_owned(), "no signed JSON Web Token"),
    ];
    for (token, reason) in &table {
        let reply = scene.exchange(0, "ci", token);
        assert_eq!(reply.status, 401, "{reason}: {}", reply.body);
        for expected in ["74", "refs/heads", "push", &scene.audience, &scene.issuer.url] {
            assert!(!reply.body.contains(expected), "{reason}: {}", reply.body);
        }
    }
    assert_eq!(scene.exchange(0, "cd", &valid).body.replace("'cd'", "'ci'"), scene.exchange(0, "ci", &other).body);
    for reason in table.iter().map(|(_, reason)| *reason).chain(["the rule does not exist"]) {
        scene.wait_reason(reason);
    }
    // Runners share their addresses, so the failures of others must not block a job.
    for token in [valid, with(json!({ "aud": ["other", scene.audience], "repository_id": 74, "nbf": now() + 30 }))] {
        token_of(&scene.exchange(0, "ci", &token));
    }
}

#[test]
fn a_token_has_the_rights_of_its_rule_and_cannot_extend_them() {
    let scene = Scene::start(1, 0, json!({}));
    scene.issuer.create_rule(&scene.cluster, "all", json!({ "scopes": ["admin"], "namespaces": [] })).unwrap();
    let id_token = scene.id_token(json!({}));
    let [limited, all] = ["ci", "all"].map(|rule| token_of(&scene.exchange(0, rule, &id_token)));
    let exit = |token: &str, line: &str| scene.cluster.cli().clone().env("RING_TOKEN", token).line(line).unwrap().code;
    for (token, line, expected) in [
        (&limited, "namespace prune test", 0),
        (&limited, "namespace prune default", 2),
        (&limited, "secret list", 2),
        (&all, "namespace security test baseline", 0),
        (&all, "trust list", 0),
        (&all, "trust delete ci", 2),
        (&all, "token create more -s admin", 2),
        (&all, "user create --username more --password long-enough-password", 2),
        (&all, "user update admin --password long-enough-password", 2),
    ] {
        assert_eq!(exit(token, line), Some(expected), "{line}");
    }
    assert_eq!(token_of(&scene.exchange(0, "ci", &id_token)), limited);
    assert_eq!(scene.audit("action=trust.login&user=ci:").len(), 1, "a repeated exchange writes nothing");

    scene.issuer.create_rule(&scene.cluster, "ci", json!({ "replace": true })).unwrap();
    let new = token_of(&scene.exchange(0, "ci", &id_token));
    assert_eq!([&limited, &new, &all].map(|token| exit(token, "ps")), [2, 0, 0].map(Some));
}

#[test]
fn the_command_line_explains_rules_and_tokens() {
    let scene = Scene::start(1, 0, json!({}));
    let ring = |line: &str| scene.cluster.cli().line(line).unwrap();
    let create = format!("trust create lab --gitlab {} -s deployments:write -n test", scene.issuer.url);
    assert!(ring(&format!("{create} --claim ref=main")).error().unwrap().contains("add an exact value for project_id"));
    let created = ring(&format!("{create} --claim project_id=12"));
    assert!(created.stdout.contains(&format!("aud: \"{}\"", scene.audience)) && created.stdout.contains("RING_TRUST: \"lab\""));
    assert!(created.stderr.contains("--ca-file") && created.stderr.contains("all branches"), "{created:?}");
    assert_eq!(ring("trust lines lab").stdout, created.stdout);
    assert_eq!(ring(&format!("{create} --claim project_id=12")).code, Some(5));

    let keys = scene.file("keys", format!("\u{feff}{}\r\n", json!({ "keys": [scene.issuer.script().key.jwk()] })));
    ring(&format!("{create} --claim project_id=12 --jwks-file {keys} --replace")).ok().unwrap();
    for (source, result, code) in [("push", "ok", 0), ("merge_request_event", "failed", 1)] {
        let file = scene.file("token", scene.id_token(json!({ "project_id": "12", "pipeline_source": source })) + "\n");
        let tested = ring(&format!("trust test lab --token-file {file}"));
        let rows = tested.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
        let row = format!("pipeline_source {result} push or web or schedule or api or trigger {source}");
        assert!(tested.code == Some(code) && rows.contains(&row) && rows.contains("actor ignored - builder"), "{tested:?}");
        assert_eq!(scene.job().env("RING_TRUST", "lab").env("RING_ID_TOKEN_FILE", file).line("ps").unwrap().code, Some(2 * code));
    }
    assert_eq!(scene.issuer.requests("/keys"), 0);
}

#[test]
fn an_issuer_can_have_the_self_signed_certificate_of_its_rule() {
    let (scene, dir) = (Scene::start(1, 0, json!({})), tempfile::tempdir().unwrap());
    let authority = Authority::new(dir.path()).unwrap();
    for (host, is_listed, status) in [("localhost", true, 200), ("localhost", false, 503), ("other.test", true, 503)] {
        let (pem, own) = authority.self_signed(host).unwrap();
        let issuer = Issuer::with_certificate(&pem, if is_listed { own } else { authority.root() }).unwrap();
        issuer.create_rule(&scene.cluster, "ci", json!({ "replace": true })).unwrap();
        assert_eq!(scene.exchange(0, "ci", &issuer.token(&scene.audience, json!({})).unwrap()).status, status, "{host}");
        let log = scene.cluster.control(0).tail();
        assert!(status != 200 || !log.contains("ERROR"), "{log}");
    }
}
