//! Finds workers that still run with old config contents.

use ring_api::manifest::Manifest;
use ring_api::model::Outdated;
use ring_state::{Deployment, State};
use ring_types::{Kind, Name, VolumeKind};

/// Workers with instances that are older than a config they mount. Only workers of the manifest, and workers that mount a config
/// of it.
pub(super) fn outdated(manifest: &Manifest, state: &State) -> Vec<Outdated> {
    let concerned = |deployment: &Deployment, config: &Name| {
        let spec = &deployment.spec;
        let applied = manifest.deployments.iter().any(|d| d.spec.namespace == spec.namespace && d.spec.name == spec.name);
        applied || manifest.configs.iter().any(|c| c.namespace == spec.namespace && c.name == *config)
    };
    let namespaces = super::namespaces(manifest);
    let deployments = namespaces.into_iter().flat_map(|namespace| state.deployments_in(namespace));
    // A worker that is being replaced needs no restart.
    let stays = |deployment: &Deployment| !deployment.deleting && state.child_of(deployment).is_none();
    let workers = deployments.filter(|deployment| deployment.spec.kind == Kind::Worker && stays(deployment));
    let found = workers.filter_map(|deployment| {
        let changed = changed_configs(state, deployment).into_iter().filter(|config| concerned(deployment, config));
        let configs: Vec<_> = changed.map(|config| config.to_string()).collect();
        let (namespace, name) = (deployment.spec.namespace.to_string(), deployment.spec.name.to_string());
        (!configs.is_empty()).then_some(Outdated { namespace, deployment: name, configs })
    });
    found.collect()
}

/// Configs that changed after the oldest live instance was created. Mounts with `on_change: rollout` cause a restart
/// automatically.
fn changed_configs(state: &State, deployment: &Deployment) -> Vec<Name> {
    let spec = &deployment.spec;
    let Some(oldest) = state.instances_of(deployment.id).filter(|i| i.state.is_live()).map(|i| i.created_at).min() else {
        return Vec::new();
    };
    let mounts = spec.volumes.iter().filter(|mount| mount.kind == VolumeKind::Config && !mount.rollout_on_change);
    // The files that a release has fixed do not change with the config.
    let names = mounts.filter(|mount| deployment.follows_config(&mount.source)).filter_map(|mount| Name::new(&mount.source).ok());
    let mut changed: Vec<_> =
        names.filter(|name| state.config_named(&spec.namespace, name).is_some_and(|config| config.updated_at > oldest)).collect();
    changed.sort_unstable();
    changed.dedup();
    changed
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use ring_state::{Action, ApplyConfig, ApplyDeployment, Command, EnrolNode, Entry, Reply};
    use ring_types::{ConfigId, DeploymentId, InstanceId, NodeId, NodeInfo, RequestId, RuntimeKind, RuntimeReport, Timestamp};
    use uuid::Uuid;

    use super::*;

    fn run(state: &mut State, command: Command) {
        let revision = state.revision().next();
        let entry = Entry { at: Timestamp(1000 * i64::try_from(revision.0).unwrap()), request: RequestId::NONE, command };
        let reply = state.apply(revision, &entry).reply;
        assert!(!matches!(reply, Reply::Refused(_)), "{reply:?}");
    }

    fn manifest(content: &str) -> Manifest {
        let mount = serde_json::json!({ "type": "config", "source": "nginx", "key": "conf", "destination": "/conf", "on_change": "ignore" });
        let web = serde_json::json!({ "name": "web", "namespace": "shop", "image": "web:1", "volumes": [mount] });
        let config = serde_json::json!({ "name": "nginx", "namespace": "shop", "data": { "conf": content } });
        let text = serde_json::json!({ "configs": { "nginx": config }, "deployments": { "web": web } }).to_string();
        Manifest::from_json(text.as_bytes()).unwrap()
    }

    fn apply(manifest: &Manifest, id: u128) -> Command {
        let config = |entry: &ring_api::manifest::ConfigEntry| ApplyConfig {
            private: entry.private.clone(),
            id: ConfigId(Uuid::from_u128(id)),
            namespace: entry.namespace.clone(),
            name: entry.name.clone(),
            data: entry.data.clone(),
            binary: BTreeMap::new(),
            labels: BTreeMap::new(),
        };
        let deployment = |spec| ApplyDeployment::new(DeploymentId(Uuid::from_u128(id)), Arc::new(spec));
        Command::Apply {
            namespaces: Vec::new(),
            configs: manifest.configs.iter().map(config).collect(),
            deployments: manifest.deployments.iter().map(|entry| deployment(entry.spec.clone())).collect(),
            force: false,
            rollout_deadline: None,
            secrets: Vec::new(),
        }
    }

    /// A state with one instance of `web` on a node.
    fn serving() -> State {
        let mut state = State::default();
        let node = NodeId(Uuid::from_u128(1));
        let name = Name::new("host-1").unwrap();
        run(&mut state, Command::EnrolNode(EnrolNode { token: None, node, name, member: None, labels: BTreeMap::new() }));
        let runtimes = vec![RuntimeReport { kind: RuntimeKind::Docker, version: String::new(), problem: None }];
        let boot = RequestId(Uuid::from_u128(2));
        run(&mut state, Command::RegisterNode { node, boot, info: NodeInfo { runtimes, ..NodeInfo::default() } });
        run(&mut state, apply(&manifest("old"), 3));
        let (id, deployment) = (InstanceId(Uuid::from_u128(4)), DeploymentId(Uuid::from_u128(3)));
        let create = Action::CreateInstance { id, deployment, slot: 0, attempt: 1, node, restart: false, hold: false };
        run(&mut state, Command::Plan { actions: vec![create] });
        assert_eq!(state.instances_of(deployment).count(), 1);
        state
    }

    #[test]
    fn an_instance_older_than_its_config_has_the_former_content() {
        let mut state = serving();
        assert_eq!(outdated(&manifest("old"), &state), []);
        run(&mut state, apply(&manifest("new"), 5));
        let expected = Outdated { namespace: "shop".into(), deployment: "web".into(), configs: vec!["nginx".into()] };
        assert_eq!(outdated(&manifest("new"), &state), std::slice::from_ref(&expected));
        run(&mut state, apply(&manifest("new"), 6));
        assert_eq!(outdated(&manifest("new"), &state), [expected], "an apply without changes must report it too");
        let other = Manifest { deployments: Vec::new(), configs: Vec::new(), ..manifest("new") };
        assert_eq!(outdated(&other, &state), [], "a manifest with other objects must report nothing");
    }
}
