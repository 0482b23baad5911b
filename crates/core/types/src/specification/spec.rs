//! The specification of a deployment: a manifest in canonical form, as it is stored and replicated.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::ingress::RouteDefinition;
use crate::outcome::status::words;
use crate::{
    Autoscale, CheckSpec, Concurrency, ContainerOptions, DependencySpec, EnvValue, ImageConfig, LogPolicy, MountSpec, Name,
    Networks, OneOff, Parallel, Placement, Port, Probe, ProcessOptions, Resources, RestartOn, RestartPolicy, Schedule, Span,
    UpdatePolicy, VolumeKind,
};

/// Worker or job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// ring keeps it running.
    #[default]
    Worker,
    /// It runs once. Its exit status is the result.
    Job,
}

words!(Kind { Worker = "worker", Job = "job" });

/// The software that runs the instances.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RuntimeKind {
    /// A Docker engine.
    #[default]
    Docker,
    /// Podman, through its Docker-compatible socket.
    Podman,
    /// Cloud Hypervisor: each instance is a micro-VM.
    CloudHypervisor,
    /// The built-in process runtime: each instance is a supervised process on the host.
    Process,
}

words!(RuntimeKind { Docker = "docker", Podman = "podman", CloudHypervisor = "cloud-hypervisor", Process = "process" });

/// The network of an instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NetworkMode {
    /// A network for each namespace, with published ports.
    #[default]
    Bridge,
    /// The network of the host.
    Host,
    /// Only a loopback interface.
    None,
}

words!(NetworkMode { Bridge = "bridge", Host = "host", None = "none" });

/// The reaction when a node does not return within its grace period.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OnNodeLoss {
    /// ring starts a replacement on another node. The default for workers.
    Reschedule,
    /// ring waits for the node to return.
    Wait,
    /// The instance counts as failed. The default for jobs.
    Fail,
}

words!(OnNodeLoss { Reschedule = "reschedule", Wait = "wait", Fail = "fail" });

/// A deployment as requested, with all defaults filled in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(clippy::struct_excessive_bools, reason = "each is a field of the manifest")]
pub struct Specification {
    pub namespace: Name,
    /// Name. It is unique in the namespace, except for deployments that are being deleted.
    pub name: Name,
    /// Worker or job.
    pub kind: Kind,
    /// The runtime of its instances.
    pub runtime: RuntimeKind,
    /// Image reference. Empty if the runtime is `process`.
    pub image: String,
    /// Requested number of instances of a worker.
    pub replicas: u32,
    /// Program and arguments. Empty: the command of the image.
    pub command: Vec<String>,
    /// Environment variables.
    pub environment: BTreeMap<String, EnvValue>,
    /// Published ports.
    pub ports: Vec<Port>,
    /// Mounts.
    pub volumes: Vec<MountSpec>,
    pub labels: BTreeMap<String, String>,
    /// Requests and limits.
    pub resources: Resources,
    pub health_checks: Vec<CheckSpec>,
    /// The check that selects the instance for the name, the routes and commands. Only its probe, its times and its threshold count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary: Option<CheckSpec>,
    /// Image pull settings, and the user that runs the process.
    pub config: ImageConfig,
    pub network: NetworkMode,
    /// Autoscaling, for workers only.
    pub autoscale: Option<Autoscale>,
    /// Allowed nodes and spread.
    pub placement: Placement,
    /// Restart policy of workers.
    pub restart: RestartPolicy,
    /// Maximum run time of a job.
    pub timeout: Option<Span>,
    /// Retries of a job after its first attempt.
    pub retries: u32,
    /// Deployments that have to complete or run first.
    pub depends_on: Vec<DependencySpec>,
    /// The reaction to the loss of a node.
    pub on_node_loss: OnNodeLoss,
    /// The manifest of a worker names `on_node_loss: reschedule` itself, so a slot may start on another node without its host
    /// folders and anonymous volumes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reschedule_with_data: bool,
    /// Time between the stop signal and SIGKILL.
    pub stop_grace: Span,
    /// The agent stops an instance after this time without contact to a control node. A replacement starts only when that stop is
    /// certain. `None`: the instance continues to run.
    pub stop_on_disconnect: Option<Span>,
    /// The job creates a run at each of these times, and has no instances itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<Schedule>,
    /// The scheduled job after whose runs this one runs. It has no instances itself. The server derives it from `depends_on`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chain: Option<Name>,
    /// The folder whose files the cluster stores at the end of each attempt of a job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub artifacts: Option<String>,
    /// The job has several indexes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parallel: Option<Parallel>,
    /// The job waits for other jobs of its group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<Concurrency>,
    /// Options for Docker and Podman. `None` if all have their defaults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<Box<ContainerOptions>>,
    /// Other namespaces that may connect through the cluster network, or `*` for all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow_from: Vec<String>,
    /// Host names and ports that ingress nodes forward to the instances.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<RouteDefinition>,
    /// The pace of rolling updates. With it, a single replica also has them without health checks and routes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub update: Option<UpdatePolicy>,
    #[serde(default, skip_serializing_if = "LogPolicy::is_default")]
    pub logs: LogPolicy,
    #[serde(default, skip_serializing_if = "is_default")]
    pub process: ProcessOptions,
    /// More names of the deployment in its namespace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// The names answer with the virtual IP, and do not wait for readiness.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stable_name: bool,
    /// Each matching node runs one instance. `replicas` is then 1.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub every_node: bool,
    /// Deployments of a namespace with the same group run on one node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_group: Option<Name>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub restart_on: RestartOn,
    /// The anonymous volumes of a slot survive updates, and the deletion of the worker.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_anonymous: bool,
    /// A stable name answers with the addresses of the instances instead of the virtual IP.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub round_robin: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub one_off: Option<Box<OneOff>>,
    #[serde(default, skip_serializing_if = "Networks::is_default")]
    pub networks: Networks,
    /// The sorted names of the places with private values. See [`crate::ValuePlace`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub private: Vec<String>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Specification {
    /// A specification with these values and defaults for everything else.
    pub fn new(namespace: Name, name: Name, kind: Kind, runtime: RuntimeKind, image: &str) -> Self {
        Self {
            namespace,
            name,
            kind,
            runtime,
            image: image.to_owned(),
            replicas: 1,
            command: Vec::new(),
            environment: BTreeMap::new(),
            ports: Vec::new(),
            volumes: Vec::new(),
            labels: BTreeMap::new(),
            resources: Resources::default(),
            health_checks: Vec::new(),
            primary: None,
            config: ImageConfig::default(),
            network: NetworkMode::Bridge,
            autoscale: None,
            placement: Placement::default(),
            restart: RestartPolicy::default(),
            timeout: None,
            retries: 0,
            depends_on: Vec::new(),
            on_node_loss: match kind {
                Kind::Worker => OnNodeLoss::Reschedule,
                Kind::Job => OnNodeLoss::Fail,
            },
            reschedule_with_data: false,
            stop_grace: Span::seconds(10),
            stop_on_disconnect: None,
            schedule: None,
            chain: None,
            artifacts: None,
            parallel: None,
            concurrency: None,
            container: None,
            allow_from: Vec::new(),
            routes: Vec::new(),
            update: None,
            logs: LogPolicy::default(),
            process: ProcessOptions::default(),
            aliases: Vec::new(),
            stable_name: false,
            every_node: false,
            node_group: None,
            restart_on: RestartOn::Always,
            keep_anonymous: kind == Kind::Worker,
            round_robin: false,
            one_off: None,
            networks: Networks::default(),
            private: Vec::new(),
        }
    }

    /// A scheduled job, or a step of its chain. Each run copies it, and it has no instances itself.
    pub const fn is_template(&self) -> bool {
        self.schedule.is_some() || self.chain.is_some()
    }

    /// The scheduled job whose runs copy this template.
    pub fn schedule_name(&self) -> Option<&Name> {
        if self.schedule.is_some() { Some(&self.name) } else { self.chain.as_ref() }
    }

    /// The initial number of instances that run together. With autoscaling, the number is within the bounds.
    pub fn wanted(&self) -> u32 {
        match (self.kind, &self.autoscale) {
            (Kind::Worker, None) => self.replicas,
            (Kind::Worker, Some(bounds)) => bounds.within(self.replicas),
            (Kind::Job, _) if self.is_template() => 0,
            (Kind::Job, _) => self.parallel.map_or(1, |parallel| parallel.parallelism.min(parallel.completions)),
        }
    }

    /// The maximum number of replicas. The indexes of a job are not replicas.
    pub fn most(&self) -> u32 {
        match (self.kind, &self.autoscale) {
            (Kind::Worker, Some(bounds)) => bounds.max,
            (Kind::Worker, None) => self.replicas,
            (Kind::Job, _) => 1,
        }
    }

    /// The number of GPUs for each instance.
    pub fn gpus(&self) -> u32 {
        self.container.as_ref().map_or(0, |options| options.gpus)
    }

    /// The maximum number of attempts of a job.
    pub fn attempts(&self) -> u32 {
        self.retries.saturating_add(1)
    }

    /// All checks that the agent runs. The position of a check is its number in reports.
    pub fn checks(&self) -> impl Iterator<Item = &CheckSpec> {
        self.health_checks.iter().chain(&self.primary)
    }

    /// Each of [`Self::checks`] with its path in the manifest.
    pub(crate) fn checks_with_paths(&self) -> impl Iterator<Item = (String, &CheckSpec)> {
        let listed = self.health_checks.iter().enumerate().map(|(i, check)| (format!("health_checks[{i}]"), check));
        listed.chain(self.primary.iter().map(|check| ("primary".to_owned(), check)))
    }

    /// The health check that a runtime with built-in checks executes itself, with its index. It is the first readiness check with
    /// a script or with the timing of Compose: a container supports only one.
    pub fn native_check(&self) -> Option<(usize, &CheckSpec)> {
        let native = |check: &CheckSpec| match check.kind {
            Probe::Command { .. } => check.readiness,
            Probe::Exec { .. } | Probe::Image => check.readiness && check.has_compose_timing(),
            Probe::Tcp { .. } | Probe::Http { .. } => false,
        };
        self.health_checks.iter().enumerate().find(|(_, check)| native(check))
    }

    /// True if a health check decides about readiness.
    pub fn is_gated(&self) -> bool {
        self.health_checks.iter().any(|check| check.readiness)
    }

    /// An instance of this worker gets no requests before its checks have passed.
    pub fn waits_for_checks(&self) -> bool {
        self.kind == Kind::Worker && self.health_checks.iter().any(|check| check.readiness || check.implicit_readiness)
    }

    /// An instance of this worker passes its files outside of volumes on to the next one.
    pub const fn keeps_files(&self) -> bool {
        self.stable_name && self.is_container_worker()
    }

    /// This worker has no check of its own, so a listening socket is the best sign that an instance has started.
    pub fn is_judged_by_sockets(&self) -> bool {
        let has_own_check = self.health_checks.iter().any(|check| check.kind != Probe::Image);
        self.is_container_worker() && self.network != NetworkMode::Host && !has_own_check
    }

    const fn is_container_worker(&self) -> bool {
        matches!((self.kind, self.runtime), (Kind::Worker, RuntimeKind::Docker | RuntimeKind::Podman))
    }

    /// A worker with clients. It has no work that could end, so each exit is a failure.
    pub fn is_server(&self) -> bool {
        self.kind == Kind::Worker && !(self.ports.is_empty() && self.routes.is_empty())
    }

    /// A worker that can be a step such as a migration. Compose restarts no service by default, so a step looks like a server
    /// without ports. Each service has the check of its image, so that one is no sign of a server.
    pub fn may_be_step(&self) -> bool {
        let has_own_check = self.health_checks.iter().any(|check| check.kind != Probe::Image);
        self.kind == Kind::Worker && self.restart_on != RestartOn::Always && !self.is_server() && !has_own_check
    }

    /// Other contents of this config are a new version.
    pub fn rolls_for(&self, config: &str) -> bool {
        let rolls = |mount: &MountSpec| mount.kind == VolumeKind::Config && mount.rollout_on_change && mount.source == config;
        // Each run of a schedule reads the current contents.
        !self.is_template() && self.volumes.iter().any(rolls)
    }

    /// Whether an instance or a route reads this secret.
    pub fn uses_secret(&self, name: &str) -> bool {
        self.secret_refs().contains(&name) || self.routes.iter().flat_map(RouteDefinition::secrets).any(|secret| secret == name)
    }

    /// The names of all referenced secrets, sorted and without duplicates.
    pub fn secret_refs(&self) -> Vec<&str> {
        let env = self.environment.values().filter_map(|value| match value {
            EnvValue::Secret(name) => Some(name.as_str()),
            EnvValue::Plain(_) => None,
        });
        let mut names: Vec<_> =
            env.chain(self.mounts(VolumeKind::Secret)).chain(self.config.image_pull_secret.as_deref()).collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    /// The names of all mounted configs, sorted and without duplicates.
    pub fn config_refs(&self) -> Vec<&str> {
        let mut names: Vec<_> = self.mounts(VolumeKind::Config).collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    fn mounts(&self, kind: VolumeKind) -> impl Iterator<Item = &str> {
        self.volumes.iter().filter(move |volume| volume.kind == kind).map(|volume| volume.source.as_str())
    }

    /// The mounts of named volumes. Anonymous volumes and direct NFS exports have no name.
    pub fn named_volumes(&self) -> impl Iterator<Item = (&MountSpec, Name)> {
        self.volumes.iter().filter_map(|volume| volume.object().map(|name| (volume, name)))
    }
}
