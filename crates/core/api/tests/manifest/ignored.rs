//! Tests of input that is valid, but does not do what it suggests.

use ring_api::manifest::{Node, Variables, interpolate};

use super::{deployment, read};

#[test]
fn a_field_without_an_effect_is_a_warning_with_the_next_step() {
    for (written, warning) in [
        ("volumes: [{type: secret, source: a, key: k, destination: /b}]", "the file contains the whole secret: remove key"),
        ("volumes: [{type: bind, source: /a, key: k, destination: /b}]", "the whole source is mounted: remove key"),
        ("volumes: [{type: bind, source: /a, driver: nfs, destination: /b}]", "driver: nfs is ignored: remove it"),
        ("config: {server: r.example}", "config.server is ignored without username"),
        ("config: {server: r.example, use_host_auth: true}", "config.server is ignored without username"),
        ("runtime: cloud-hypervisor, config: {user: {privileged: true}}", "config.user.privileged is ignored"),
        ("runtime: process, command: [x]", "image is ignored"),
        ("kind: job, restart: always", "restart is ignored: remove it, and write retries"),
        ("kind: job, restart: {max: 3}", "restart.max is ignored"),
        ("restart: {backoff: 2m}", "raise max_backoff"),
        ("replicas: 9, autoscale: {min: 1, max: 3, target_cpu: 50}", "replicas: 9 is ignored"),
        ("kind: job, schedule: '*/90 * * * *'", "'*/90' does not run every 90 minutes"),
        ("kind: job, schedule: '0/90 * * * *'", "does not run every 90 minutes"),
    ] {
        let warnings = deployment(written).warnings;
        assert!(warnings.len() == 1 && warnings[0].contains(warning), "{written}: {warnings:?}");
    }
}

#[test]
fn a_process_has_no_image_settings_and_no_forwarded_ports() {
    let warnings =
        |fields: &str| read(&format!("{{name: a, runtime: process, command: [x], {fields}}}")).deployments.remove(0).warnings;
    for (written, field) in [
        ("config: {image_pull_policy: Never}", "config.image_pull_policy"),
        ("config: {username: u, password: p}", "config.username"),
        ("config: {use_host_auth: true}", "config.use_host_auth"),
        ("config: {image_pull_secret: s}", "config.image_pull_secret"),
        ("ports: ['81:81', '8080:80']", "ports[1].target"),
    ] {
        assert!(matches!(&warnings(written)[..], [only] if only.contains(&format!("{field} is ignored"))), "{written}");
    }
    assert_eq!(warnings("ports: ['80:80'], config: {user: {id: 1}}").texts(), [""; 0]);
}

#[test]
fn fields_with_an_effect_are_no_warning() {
    for written in [
        "kind: job, restart: no",
        "kind: job, retries: 2, restart: {backoff: 5s}",
        "autoscale: {min: 2, max: 3, target_cpu: 50}",
        "replicas: 3, autoscale: {min: 2, max: 3, target_cpu: 50}",
        "config: {server: r.example, image_pull_secret: s, user: {privileged: true}}",
        "volumes: [{type: bind, source: /a, driver: local, destination: /b}]",
    ] {
        assert_eq!(deployment(written).warnings.texts(), [""; 0], "{written}");
    }
}

#[test]
fn interpolate_without_a_boolean_is_a_warning() {
    for (value, count) in [("no", 1), ("[]", 1), ("False", 0), ("true", 0), ("null", 0)] {
        let mut tree = Node::from_yaml(&format!("configs: {{c: {{data: {{a: b}}, interpolate: {value}}}}}")).unwrap();
        let warnings = interpolate(&mut tree, &Variables::default()).warnings;
        assert_eq!(
            warnings,
            vec!["configs.c: interpolate is not a boolean, so it is ignored: write true or false (line 1)"; count]
        );
    }
}

/// A stored schedule has no open step, such as `0/15`.
#[test]
fn an_open_cron_step_is_sent_and_stored_as_a_range() {
    for (schedule, sent) in [("'0/15 * * * *'", "/schedule"), ("{cron: '0/15 * * * *'}", "/schedule/cron")] {
        let entry = deployment(&format!("kind: job, schedule: {schedule}"));
        assert_eq!((entry.spec.schedule.unwrap().cron.as_str(), entry.warnings.len()), ("0-59/15 * * * *", 0));
        let json = Node::from_yaml(&format!("{{name: a, image: i, kind: job, schedule: {schedule}}}")).unwrap().to_json();
        assert_eq!(json.pointer(sent).unwrap(), "0-59/15 * * * *");
    }
}

#[test]
fn errors_are_the_same_with_all_line_ends() {
    for text in ["deployments:\n  a:\n\timage: x\n", "# a\njob \"docs\" {\n}\n", "{\n\"a\": 1 // b\n}\n"] {
        let errors = ["\n", "\r\n", "\r"].map(|end| Node::from_yaml(&text.replace('\n', end)).unwrap_err());
        assert_eq!([&errors[1], &errors[2]], [&errors[0]; 2], "{text}");
    }
}
