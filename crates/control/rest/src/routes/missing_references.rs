//! Warns about referenced objects that do not exist yet.

use ring_api::manifest::{DeploymentEntry, Manifest};
use ring_api::model::{Warning, WarningKind, Warnings};
use ring_state::State;
use ring_types::{MountSpec, Name, Rule, Specification, Violation, VolumeDriver, VolumeKind};

/// Volume mounts whose driver differs from the driver of the volume.
pub(super) fn driver_mismatches(manifest: &Manifest, state: &State) -> Vec<Violation> {
    manifest.deployments.iter().flat_map(|entry| driver_mismatch(entry, state)).collect()
}

fn driver_mismatch(entry: &DeploymentEntry, state: &State) -> Vec<Violation> {
    let spec = &entry.spec;
    let wrong = |mount: &MountSpec| {
        let known = mount.object().and_then(|name| state.volume_named(&spec.namespace, &name));
        mount.driver == VolumeDriver::Nfs && known.is_some_and(|volume| volume.driver == VolumeDriver::Local)
    };
    let violation = |(i, mount): (usize, &MountSpec)| {
        let message = format!("volume '{}' has the driver local; omit the driver or use another volume", mount.source);
        let path = format!("deployments.{}.volumes[{i}].driver", entry.label);
        Violation::new(path, "deployment.volumes.driver", Rule::Mismatch, message)
    };
    spec.volumes.iter().enumerate().filter(|(_, mount)| wrong(mount)).map(violation).collect()
}

/// Warnings for missing secrets, configs, config keys and NFS volumes, and for `replicas` outside the range of autoscaling.
pub(super) fn missing(entry: &DeploymentEntry, manifest: &Manifest, state: &State) -> Warnings {
    let spec = &entry.spec;
    let namespace = &spec.namespace;
    let mut warnings = Warnings::default();
    if spec.autoscale.is_some() && spec.wanted() != spec.replicas {
        let (replicas, first) = (spec.replicas, spec.wanted());
        let text = format!("replicas: {replicas} is outside the range of autoscale; the deployment starts with {first}");
        warnings.push(Warning::new(WarningKind::Resources, text));
    }
    let found = |name: &str| Name::new(name).ok();
    for name in spec.secret_refs() {
        if found(name).and_then(|name| state.secret_named(namespace, &name)).is_none() {
            warnings.push(missing_secret(name, format!("secret '{name}' does not exist in namespace '{namespace}' yet")));
        }
    }
    for route in &spec.routes {
        for name in route.secrets().filter(|name| found(name).and_then(|name| state.secret_named(namespace, &name)).is_none()) {
            warnings.push(missing_secret(
                name,
                format!("route {}: secret '{name}' does not exist in namespace '{namespace}' yet", route.key()),
            ));
        }
    }
    for mount in spec.volumes.iter().filter(|mount| mount.kind == VolumeKind::Config) {
        warnings.add(WarningKind::MissingObject, config(spec, mount, manifest, state));
    }
    for (mount, volume) in state.mounted_volumes(spec) {
        if volume.is_none() && mount.driver == VolumeDriver::Nfs {
            let name = &mount.source;
            let text = format!("volume '{name}' with the driver nfs does not exist in namespace '{namespace}' yet");
            warnings.push(Warning::new(WarningKind::MissingObject, text));
        }
    }
    warnings
}

fn missing_secret(name: &str, text: String) -> Warning {
    Warning { kind: WarningKind::MissingSecret, subject: Some(name.to_owned()), text }
}

fn config(spec: &Specification, mount: &MountSpec, manifest: &Manifest, state: &State) -> Option<String> {
    let (namespace, name) = (&spec.namespace, Name::new(&mount.source).ok()?);
    let key = mount.key.as_deref().unwrap_or_default();
    let in_manifest = manifest.configs.iter().find(|config| config.namespace == *namespace && config.name == name);
    let has_key = match in_manifest {
        Some(config) => Some(config.data.contains_key(key) || config.binary.contains_key(key)),
        None => {
            state.config_named(namespace, &name).map(|config| config.data.contains_key(key) || config.binary.contains_key(key))
        }
    };
    match has_key {
        None => Some(format!("config '{name}' does not exist in namespace '{namespace}' yet")),
        Some(false) => Some(format!("config '{name}' in namespace '{namespace}' has no key '{key}' yet")),
        Some(true) => None,
    }
}
