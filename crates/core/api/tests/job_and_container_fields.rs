//! Tests of the fields for schedules, parallel jobs and containers: serialized forms, variables and error messages.

use ring_api::manifest::{Manifest, ManifestError, Node, Variables, interpolate};
use ring_types::Specification;
use serde_json::{Value, json};

fn tree(fields: &str) -> Node {
    Node::from_yaml(&format!("deployments: {{a: {{image: i, kind: job, {fields}}}}}")).unwrap()
}

fn spec(fields: &str) -> Specification {
    Manifest::from_tree(&tree(fields)).unwrap().deployments.remove(0).spec
}

fn from_json(manifest: &Value) -> Specification {
    Manifest::from_json(manifest.to_string().as_bytes()).unwrap().deployments.remove(0).spec
}

#[test]
fn serialized_fields_give_the_same_specification() {
    for fields in [
        "completions: 1, read_only: True",
        "schedule: {cron: '@daily', catch_up: 0s}, completions: 9, parallelism: 2, max_failed: 0, concurrency: g, gpus: 1, \
         devices: [/dev/fuse], cap_add: [chown], cap_drop: [all], ulimits: {core: -1}, shm_size: 1000001, \
         sysctls: {net.core.somaxconn: 9}, extra_hosts: ['a:::1'], tmpfs: [/run, '/tmp:size=1m,mode=1777']",
    ] {
        let spec = spec(fields);
        let mut sent =
            json!({ "name": "a", "image": "i", "kind": "job", "schedule": spec.schedule, "concurrency": spec.concurrency });
        for part in [json!(spec.parallel), json!(spec.container)] {
            sent.as_object_mut().unwrap().extend(part.as_object().unwrap().clone());
        }
        assert_eq!(from_json(&sent), spec);
        assert_eq!(from_json(&tree(fields).to_json()), spec);
    }
}

#[test]
fn default_options_change_nothing() {
    assert_eq!(spec("gpus: 0, devices: [], cap_add: [], ulimits: {}, tmpfs: {}, read_only: false").container, None);
}

#[test]
fn other_jobs_can_set_the_variables_of_ring() {
    assert_eq!(spec("environment: {RING_INDEX: 1, RING_SCHEDULED_TIME: x}").environment.len(), 2);
}

#[test]
fn commands_keep_the_variables_that_ring_sets() {
    for (fields, unset) in [("completions: 2, schedule: '@daily'", false), ("completions: 2", true), ("schedule: '@daily'", true)]
    {
        let mut written =
            tree(&format!("{fields}, command: [sh, -c, 'echo $RING_INDEX $RING_COMPLETIONS $RING_SCHEDULED_TIME']"));
        let found = interpolate(&mut written, &Variables::default()).violations;
        assert_eq!(!found.is_empty(), unset, "{fields}: {found:?}");
    }
}

#[test]
fn errors_name_the_next_step() {
    let long_list = format!("cap_add: [{}]", ["KILL"; 101].join(", "));
    for (fields, expected) in [
        ("cron: '@daily'", "write schedule"),
        ("periodic: {cron: '@daily'}", "write schedule"),
        ("schedule: {cron: '@daily', suspended: true}", "ring schedule suspend"),
        ("schedule: {timezone: UTC}", "cron is required"),
        ("schedule: {cron: '@daily', keep: 1001}", "from 1 to 1000"),
        ("schedule: '@daily', environment: {RING_SCHEDULED_TIME: x}", "remove the variable"),
        ("completions: many, parallelism: 2", "not a whole number"),
        ("completions: 0", "from 1 to 10000"),
        ("completions: 2, parallelism: 0", "from 1 to 10000"),
        ("max_failed: 1", "set completions"),
        ("concurrency: {group: g, limit: 0}", "from 1 to 10000"),
        ("gpus: all", "write a number"),
        ("gpus: [{count: all}]", "write a number"),
        ("devices: ['/dev/a:rr']", "letters r, w and m"),
        ("devices: [/dev/../a]", "without '..'"),
        ("devices: [/dev/a, '/dev/b:/dev/a']", "two devices"),
        ("devices: [{source: /a, destination: /b, target: /c}]", "remove target"),
        ("cap_add: [kill], cap_drop: [CAP_KILL]", "remove one"),
        (long_list.as_str(), "at most 100"),
        ("ulimits: {files: 1}", "nofile"),
        ("ulimits: {core: -2}", "-1 for no limit"),
        ("ulimits: {core: {soft: -1, hard: 1}}", "lower soft"),
        ("shm_size: 64", "such as 256Mi"),
        ("shm_size: big", "'big' is not an amount"),
        ("sysctls: [net.core.somaxconn]", "needs a value"),
        ("sysctls: [net./../vm/swappiness=1]", "not a sysctl of a container"),
        ("extra_hosts: ['a b=192.0.2.1']", "not a host name"),
        ("extra_hosts: [a=192.0.2.1, a=192.0.2.2]", "listed twice"),
        ("tmpfs: /", "a path below '/'"),
        ("tmpfs: '/run:size=1Mi'", "size=64m"),
        ("tmpfs: {'/run:dev': ''}", "value of the key"),
    ] {
        let Err(ManifestError::Invalid(found)) = Manifest::from_tree(&tree(fields)) else { panic!("{fields} is valid") };
        assert!(found.len() == 1 && found[0].message.contains(expected), "{fields}: {found:?}");
    }
}
