//! Finds missing secrets, configs and volumes before the first instance starts.

use std::fmt;

use ring_state::{Deployment, State};
use ring_types::{EnvValue, Name, Specification, VolumeDriver, VolumeKind};

/// A missing object, with the field that references it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MissingReference {
    fault: Fault,
    /// The field of the specification.
    field: String,
    namespace: Name,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Fault {
    Secret(String),
    Config(String),
    /// The config exists, but not this key.
    Key(String, String),
    /// The volume does not exist. This applies mainly to NFS volumes, because local volumes are created with the deployment.
    Volume(String, VolumeDriver),
    /// The specification mounts a local volume with the driver `nfs`.
    LocalVolume(String),
}

impl fmt::Display for MissingReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { fault, field, namespace } = self;
        let of = format!("in namespace '{namespace}', named in {field}");
        match fault {
            Fault::Secret(name) => {
                write!(f, "secret '{name}' does not exist {of}: create it with `ring secret create {name} -n {namespace}`")
            }
            Fault::Config(name) => write!(f, "config '{name}' does not exist {of}: apply a manifest that defines it"),
            Fault::Key(name, key) => {
                write!(f, "config '{name}' has no key '{key}' {of}: add the key to the config, or mount another key")
            }
            Fault::Volume(name, VolumeDriver::Nfs) => write!(
                f,
                "volume '{name}' does not exist {of}: create it with `ring volume create {name} -n {namespace} --driver nfs \
                 --source SERVER:/PATH`"
            ),
            // An apply creates each local volume, so this one was deleted.
            Fault::Volume(name, VolumeDriver::Local) => write!(
                f,
                "volume '{name}' does not exist {of}: continue with its data with `ring volume create {name} -n {namespace} --node \
                 NODE`, or with a backup with `ring volume restore {namespace}/{name}`; without --node, it starts empty"
            ),
            Fault::LocalVolume(name) => {
                write!(f, "volume '{name}' is a local volume {of} with the driver nfs: remove the driver, or use another volume")
            }
        }
    }
}

/// Returns the first missing object.
pub(crate) fn find_missing(state: &State, deployment: &Deployment) -> Option<MissingReference> {
    let spec = &*deployment.spec;
    let found = missing_secret(state, spec).or_else(|| missing_config(state, deployment)).or_else(|| missing_volume(state, spec));
    found.map(|(fault, field)| MissingReference { fault, field, namespace: spec.namespace.clone() })
}

fn missing_secret(state: &State, spec: &Specification) -> Option<(Fault, String)> {
    let environment = spec.environment.iter().filter_map(|(variable, value)| match value {
        EnvValue::Secret(name) => Some((name, format!("environment.{variable}"))),
        EnvValue::Plain(_) => None,
    });
    let mounts = spec.volumes.iter().enumerate().filter(|(_, volume)| volume.kind == VolumeKind::Secret);
    let mounts = mounts.map(|(i, volume)| (&volume.source, format!("volumes[{i}].source")));
    let pull = spec.config.image_pull_secret.iter().map(|name| (name, "config.image_pull_secret".to_owned()));
    // A route without its secret answers with 503, so the update must not succeed.
    let routes = spec.routes.iter().enumerate();
    let routes =
        routes.flat_map(|(i, route)| route.required_secrets().map(move |(name, field)| (name, format!("routes[{i}].{field}"))));
    let exists = |name: &str| Name::new(name).is_ok_and(|name| state.secret_named(&spec.namespace, &name).is_some());
    let mut all = environment.chain(mounts).chain(pull).chain(routes);
    all.find(|(name, _)| !exists(name)).map(|(name, field)| (Fault::Secret(name.clone()), field))
}

fn missing_config(state: &State, deployment: &Deployment) -> Option<(Fault, String)> {
    let mut mounts = deployment.spec.volumes.iter().enumerate().filter(|(_, volume)| volume.kind == VolumeKind::Config);
    mounts.find_map(|(i, volume)| {
        let name = &volume.source;
        let found = state.mounted_config(deployment, name);
        let Some(config) = found else { return Some((Fault::Config(name.clone()), format!("volumes[{i}].source"))) };
        let key = volume.key.as_ref().filter(|key| !config.data.contains_key(*key) && !config.binary.contains_key(*key))?;
        Some((Fault::Key(name.clone(), key.clone()), format!("volumes[{i}].key")))
    })
}

fn missing_volume(state: &State, spec: &Specification) -> Option<(Fault, String)> {
    spec.volumes.iter().enumerate().find_map(|(i, mount)| {
        let name = mount.object()?;
        let field = format!("volumes[{i}].source");
        match state.volume_named(&spec.namespace, &name) {
            None => Some((Fault::Volume(name.to_string(), mount.driver), field)),
            Some(volume) if mount.driver == VolumeDriver::Nfs && volume.driver == VolumeDriver::Local => {
                Some((Fault::LocalVolume(name.to_string()), field))
            }
            Some(_) => None,
        }
    })
}
