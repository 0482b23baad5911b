//! Errors and warnings.

use proptest::prelude::*;

use super::support::{apply, file, in_memory, options, service};

#[test]
fn a_key_that_cannot_work_gives_one_error_with_the_edit() {
    for (keys, edit) in [
        ("port: [80]", "write ports"),
        ("healthcheck: {retry: 1}", "unknown key 'retry'"),
        ("healthcheck: {test: [curl, x]}", "start it with CMD"),
        ("healthcheck: {interval: 5}", "such as 30s"),
        ("environment: [{A: b}]", "list of NAME=value"),
        ("environment: {A: '${A:?see the manual}'}", "see the manual"),
        ("command: 'echo \"a'", "open quote"),
        ("network_mode: 'service:b'", "connect by the service name"),
        ("networks: [none]", "top-level networks"),
        ("networks: {default: {ipv4_address: 10.1.0.5}}, command: ping 10.1.0.5", "replace 10.1.0.5 with the name a"),
        ("post_start: [{command: x}]", "into the entrypoint"),
        ("runtime: runsc", "default on the nodes"),
        ("ports: ['1-3:1-2']", "same size"),
        ("volumes: ['data:/d']", "top-level volumes"),
        ("volumes: ['$DATA:/d']", "set its variable"),
        ("volumes: ['C:\\data:/d']", "paths of Linux"),
        ("volumes: [{type: volume, target: /d, volume: {subpath: x}}]", "one volume for each folder"),
        ("volumes: ['./c:/c'], deploy: {mode: global}", "add :ro"),
        ("volumes_from: [b]", "named volume in both"),
        ("depends_on: [c]", "'c' does not exist"),
        ("extends: a", "remove one extends"),
        ("secrets: [s]", "top-level secrets"),
        ("security_opt: ['seccomp:./profile.json']", "needs a file"),
        ("x-ring: {rutes: []}", "routes"),
        ("x-ring: {mounts: {/d: {}}}", "mounts nothing at /d"),
        ("deploy: {x-ring: {}}", "write it in a service"),
    ] {
        let loaded = service(keys).loaded;
        let [error] = &loaded.errors[..] else { panic!("{keys}: {:?}", loaded.errors) };
        assert!(error.reason.contains(edit) && error.line == 2 && error.path.starts_with("services.a."), "{keys}: {error}");
        assert_eq!(loaded.services, ["a", "b"]);
    }
}

#[test]
fn a_declared_volume_cannot_take_the_data_of_a_path() {
    let text = "{services: {a: {image: x, volumes: ['./db:/a', 'local-db:/b']}}, volumes: {local-db: {}}}";
    assert!(file(text).loaded.errors[0].reason.contains("rename this volume"));
}

#[test]
fn two_volumes_do_not_become_one() {
    let text = "{services: {a: {image: x, volumes: ['one:/a', 'two:/b']}}, volumes: {one: {name: two}, two: }}";
    assert!(file(text).loaded.errors[0].reason.contains("rename that entry"));
}

#[test]
fn a_volume_that_compose_reads_as_a_drive_is_reported() {
    assert!(file("{services: {a: {image: x, volumes: ['d:/d']}}, volumes: {d: }}").warnings()[0].contains("Windows drive"));
}

#[test]
fn warnings_are_merged_and_start_with_data() {
    let applied = file(
        "services:
          a: {image: x, cpu_shares: 2, expose: [80], logging: {driver: json-file}, command: $A, x-note: 1}
          b: {image: x, cpu_shares: 4, volumes: ['./data:/d'], command: $B}",
    );
    let paths: Vec<_> = applied.loaded.warnings.iter().map(|warning| &*warning.path).collect();
    assert_eq!(paths, ["services.b.volumes", "services.{a,b}.command", "services.{a,b}.cpu_shares"]);
    assert!(applied.warnings()[1].contains("set A, B in .env"));
}

#[test]
fn the_ports_of_a_service_without_a_way_out_are_reported() {
    for (setting, is_reported) in [("networks: [back]", true), ("network_mode: none", true), ("networks: [back, default]", false)]
    {
        let project =
            format!("services: {{a: {{image: x, ports: ['80:80'], {setting}}}}}\nnetworks: {{back: {{internal: true}}}}");
        let warnings = file(&project).warnings();
        assert_eq!(warnings.len(), usize::from(is_reported), "{warnings:?}");
        assert!(warnings.iter().all(|warning| warning.contains("publishes no port")), "{warnings:?}");
    }
}

#[test]
fn an_alias_takes_no_request_from_a_service_of_another_network() {
    for (networks_of_api, is_refused) in [
        ("{front: {aliases: [store]}, back: {}}", true),
        ("{front: {aliases: [store]}}", false),
        ("{back: {aliases: [store]}}", false),
    ] {
        let project = format!(
            "services:\n  api: {{image: x, networks: {networks_of_api}}}\n  db: {{image: x, networks: {{back: {{aliases: [store]}}}}}}\n  \
             worker: {{image: x, networks: [back]}}\nnetworks: {{front: {{}}, back: {{}}}}"
        );
        let errors = file(&project).loaded.errors;
        assert_eq!(errors.iter().any(|error| error.reason.contains("'store' names db")), is_refused, "{errors:?}");
    }
}

proptest! {
    #[test]
    fn each_finding_about_a_strange_value_has_a_place(
        key in "command|volumes|ports|environment|env_file|links|volumes_from|user|restart|tmpfs|build|secrets|extends|mem_limit",
        value in r#"(\$A|\$\{B:-|\$E|[aä1:/.~=$"'\\ }-]){0,8}"#,
        is_list: bool,
        keep_variables: bool,
    ) {
        let value = if is_list { serde_json::json!([value]) } else { value.into() };
        let mut options = options();
        options.keep_variables = keep_variables;
        let all = [("compose.yaml", &*format!("services: {{a: {{image: x, {key}: {value}}}}}")), (".env", "A=ö:b =c\nE=")];
        let loaded = in_memory(&all, |project| apply(&project, &options)).unwrap().loaded;
        for finding in loaded.errors.iter().chain(&loaded.warnings) {
            prop_assert_eq!((&*finding.file, finding.line), ("compose.yaml", 1), "{}", finding);
        }
    }
}

#[test]
fn one_line_moves_a_service_into_a_micro_vm() {
    let moved = service("runtime: cloud-hypervisor, volumes: ['/srv/a:/a'], ports: ['80:80']");
    assert_eq!(moved.spec("a").runtime, ring_types::RuntimeKind::CloudHypervisor);
    assert!(moved.spec("a").volumes[0].create);
}
