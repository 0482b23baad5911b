//! The specification and the mount in their released shape, which programs that use `ring-api` can construct and match.
//!
//! ring itself uses [`Specification`] and [`MountSpec`], because they gain a field with each new field of the manifest.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::ingress::Route;
use crate::specification::mount::on_change;
use crate::{
    Autoscale, Concurrency, ContainerOptions, Dependency, EnvValue, HealthCheck, ImageConfig, Kind, MountSpec, Name, NetworkMode,
    OnNodeLoss, Parallel, Permission, Placement, Port, Resources, RestartPolicy, RuntimeKind, Schedule, Span, Specification,
    VolumeDriver, VolumeKind, is_export,
};

/// A deployment as requested, with all defaults filled in. It has the manifest fields up to cluster version 4.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeploymentSpec {
    pub namespace: Name,
    pub name: Name,
    pub kind: Kind,
    pub runtime: RuntimeKind,
    pub image: String,
    pub replicas: u32,
    pub command: Vec<String>,
    pub environment: BTreeMap<String, EnvValue>,
    pub ports: Vec<Port>,
    pub volumes: Vec<Volume>,
    pub labels: BTreeMap<String, String>,
    pub resources: Resources,
    pub health_checks: Vec<HealthCheck>,
    pub config: ImageConfig,
    pub network: NetworkMode,
    pub autoscale: Option<Autoscale>,
    pub placement: Placement,
    pub restart: RestartPolicy,
    pub timeout: Option<Span>,
    pub retries: u32,
    pub depends_on: Vec<Dependency>,
    pub on_node_loss: OnNodeLoss,
    pub stop_grace: Span,
    pub stop_on_disconnect: Option<Span>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<Schedule>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parallel: Option<Parallel>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<Concurrency>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<Box<ContainerOptions>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow_from: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route>,
}

/// Converts in both directions. Later fields are dropped in one direction, and get their defaults in the other.
macro_rules! conversions {
    ($($list:ident),+; $($field:ident),+ $(,)?) => {
        impl From<Specification> for DeploymentSpec {
            fn from(spec: Specification) -> Self {
                Self { $($list: convert(spec.$list),)+ $($field: spec.$field),+ }
            }
        }

        impl From<DeploymentSpec> for Specification {
            fn from(spec: DeploymentSpec) -> Self {
                let defaults = Self::new(spec.namespace.clone(), spec.name.clone(), spec.kind, spec.runtime, "");
                Self { $($list: convert(spec.$list),)+ $($field: spec.$field,)+ ..defaults }
            }
        }
    };
}

fn convert<A, B: From<A>>(list: Vec<A>) -> Vec<B> {
    list.into_iter().map(B::from).collect()
}

conversions! {
    volumes, health_checks, depends_on, routes;
    namespace, name, kind, runtime, image, replicas, command, environment, ports, labels, resources, config, network,
    autoscale, placement, restart, timeout, retries, on_node_loss, stop_grace, stop_on_disconnect, schedule, parallel,
    concurrency, container, allow_from,
}

impl DeploymentSpec {
    /// A specification with these values and defaults for everything else.
    pub fn new(namespace: Name, name: Name, kind: Kind, runtime: RuntimeKind, image: &str) -> Self {
        Specification::new(namespace, name, kind, runtime, image).into()
    }

    fn current(&self) -> Specification {
        self.clone().into()
    }

    /// The initial number of instances that run together. With autoscaling, the number is within the bounds.
    pub fn wanted(&self) -> u32 {
        self.current().wanted()
    }

    /// The maximum number of replicas. The indexes of a job are not replicas.
    pub fn most(&self) -> u32 {
        self.current().most()
    }

    /// The number of GPUs for each instance.
    pub fn gpus(&self) -> u32 {
        self.current().gpus()
    }

    /// The maximum number of attempts of a job.
    pub fn attempts(&self) -> u32 {
        self.current().attempts()
    }

    /// The health check that a runtime with built-in checks executes itself, with its index.
    pub fn native_check(&self) -> Option<(usize, &HealthCheck)> {
        let (index, _) = self.current().native_check()?;
        Some((index, self.health_checks.get(index)?))
    }

    /// True if a health check decides about readiness.
    pub fn is_gated(&self) -> bool {
        self.current().is_gated()
    }

    /// The names of all referenced secrets, sorted and without duplicates.
    pub fn secret_refs(&self) -> Vec<&str> {
        let env = self.environment.values().filter_map(|value| match value {
            EnvValue::Secret(name) => Some(name.as_str()),
            EnvValue::Plain(_) => None,
        });
        self.sources(VolumeKind::Secret, env.chain(self.config.image_pull_secret.as_deref()).collect())
    }

    /// The names of all mounted configs, sorted and without duplicates.
    pub fn config_refs(&self) -> Vec<&str> {
        self.sources(VolumeKind::Config, Vec::new())
    }

    fn sources<'a>(&'a self, kind: VolumeKind, mut names: Vec<&'a str>) -> Vec<&'a str> {
        names.extend(self.volumes.iter().filter(|volume| volume.kind == kind).map(|volume| volume.source.as_str()));
        names.sort_unstable();
        names.dedup();
        names
    }

    /// The mounts of named volumes. Anonymous volumes and direct NFS exports have no name.
    pub fn named_volumes(&self) -> impl Iterator<Item = (&Volume, Name)> {
        self.volumes.iter().filter_map(|volume| volume.object().map(|name| (volume, name)))
    }
}

/// A mount.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = Mount)]
pub struct Volume {
    /// Source type.
    #[serde(rename = "type")]
    pub kind: VolumeKind,
    /// Path, or name of the volume, config or secret. Empty for an anonymous volume.
    pub source: String,
    /// Absolute path in the instance.
    pub destination: String,
    /// The mounted key of a config.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Storage of a named volume.
    pub driver: VolumeDriver,
    /// Read-write or read-only.
    pub permission: Permission,
    /// With `on_change: rollout`, the deployment restarts when the mounted config changes.
    #[serde(default, rename = "on_change", skip_serializing_if = "std::ops::Not::not", with = "on_change")]
    #[schema(value_type = on_change::OnChange)]
    pub rollout_on_change: bool,
}

impl From<MountSpec> for Volume {
    fn from(mount: MountSpec) -> Self {
        let MountSpec { kind, source, destination, key, driver, permission, rollout_on_change, .. } = mount;
        Self { kind, source, destination, key, driver, permission, rollout_on_change }
    }
}

impl From<Volume> for MountSpec {
    fn from(mount: Volume) -> Self {
        let Volume { kind, source, destination, key, driver, permission, rollout_on_change } = mount;
        Self {
            kind,
            source,
            destination,
            key,
            driver,
            permission,
            rollout_on_change,
            shared: false,
            per_replica: false,
            mode: None,
            upload: None,
            create: false,
            backup: None,
        }
    }
}

impl Volume {
    /// The NFS export `server:/path` if the mount names one directly.
    pub fn export(&self) -> Option<&str> {
        let direct = self.kind == VolumeKind::Volume && self.driver == VolumeDriver::Nfs && is_export(&self.source);
        direct.then_some(self.source.as_str())
    }

    /// The name of the mounted volume. `None` for an anonymous volume, an NFS export and other mounts.
    pub fn object(&self) -> Option<Name> {
        MountSpec::from(self.clone()).object()
    }
}
