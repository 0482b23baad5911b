//! The released types of a manifest keep their fields, and agree with the types that ring uses.

use ring_api::manifest::{DeploymentEntry, Manifest, Node, ParsedManifest};
use ring_api::model::DeploymentOptions;
use ring_types::{DeploymentSpec, Permission, Specification, Volume, VolumeDriver, VolumeKind};

const WORKER: &str = "
name: db
image: db:1
replicas: 2
gpus: 1
autoscale: {min: 3, max: 5, target_cpu: 50}
resources: {requests: {cpu: 1}}
environment: {B: {secretRef: b}, C: plain}
health_checks:
  - {type: tcp, port: 80}
  - {type: command, command: 'true', readiness: true}
volumes:
  - data:/data:ro
  - {type: secret, source: a, destination: /a}
  - {type: config, source: c, key: k, destination: /c}
";

#[test]
fn the_released_specification_gives_the_same_answers() {
    let tree = Node::from_yaml(WORKER).unwrap();
    let Manifest { namespaces: _, configs: _, mut deployments } = Manifest::from_tree(&tree).unwrap();
    let DeploymentEntry { label: _, spec, registry_password: _, warnings: _ } = deployments.remove(0);
    let current = ParsedManifest::from_tree(&tree).unwrap().deployments.remove(0).spec;

    assert_eq!(Specification::from(spec.clone()), current);
    assert_eq!(serde_json::json!(spec), serde_json::json!(current));
    assert_eq!((spec.wanted(), spec.most(), spec.gpus(), spec.attempts(), spec.is_gated()), (3, 5, 1, 1, true));
    assert_eq!(spec.native_check(), Some((1, &spec.health_checks[1])));
    assert_eq!((spec.secret_refs(), spec.config_refs()), (vec!["a", "b"], vec!["c"]));
    assert_eq!(spec.named_volumes().map(|(_, name)| name.to_string()).collect::<Vec<_>>(), ["data"]);
    assert_eq!(DeploymentOptions::from(&spec).gpus, Some(1));
}

#[test]
fn later_fields_are_validated_and_sent_but_not_returned() {
    let read = |shared: &str| {
        let mount = format!("{{type: bind, source: /a, destination: /b, shared: {shared}}}");
        Node::from_yaml(&format!("{{name: web, image: x, volumes: [{mount}]}}")).unwrap()
    };
    assert!(Manifest::from_tree(&read("sometimes")).is_err());
    assert_eq!(read("true").to_json()["volumes"][0]["shared"], true);

    let spec = Manifest::from_tree(&read("true")).unwrap().deployments.remove(0).spec;
    let mount = Volume {
        kind: VolumeKind::Bind,
        source: "/a".into(),
        destination: "/b".into(),
        key: None,
        driver: VolumeDriver::Local,
        permission: Permission::ReadWrite,
        rollout_on_change: false,
    };
    let defaults = DeploymentSpec::new(spec.namespace.clone(), spec.name.clone(), spec.kind, spec.runtime, "x");
    assert_eq!(spec, DeploymentSpec { volumes: vec![mount], ..defaults });
}
