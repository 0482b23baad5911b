//! All keys of the Compose specification, each with its form or with the reason why ring does not translate it.

use Form::{Any, Flag, List, Named, Pairs, Scalar, Section, Short, Unsupported, Words};

use crate::manifest::compose::model::Rank::{self, Behaviour, Error, Security, Tuning};

/// Each row has keys, separated by spaces, and their form.
pub(super) type Keys = &'static [(&'static str, Form)];

#[derive(Clone, Copy)]
pub(super) enum Form {
    Scalar,
    Flag,
    /// A text, or a list of texts with another meaning.
    Words,
    /// A map, or a list of `NAME=value`.
    Pairs,
    /// A list, or one of its items.
    List(&'static Form),
    Section(Keys),
    /// A section, or only the value of the given key. With an empty key, the translation reads the short form.
    Short(&'static str, Keys),
    /// Sections by their names, or a list of the names.
    Named(Keys),
    /// The translation or the manifest checks the value.
    Any,
    /// The values that are also the behaviour of ring, and the finding for all others.
    Unsupported(&'static [&'static str], Rank, &'static str),
}

/// A key that does not change the behaviour of the application.
const HARMLESS: Form = Any;
const TEXTS: Form = List(&Scalar);

const fn lacks(rank: Rank, reason: &'static str) -> Form {
    Unsupported(&[], rank, reason)
}

pub(super) fn names(keys: Keys) -> impl Iterator<Item = (&'static str, Form)> {
    keys.iter().flat_map(|(names, form)| names.split_whitespace().map(|name| (name, *form)))
}

pub(super) fn form_of(keys: Keys, key: &str) -> Option<Form> {
    names(keys).find(|(name, _)| *name == key).map(|(_, form)| form)
}

pub(super) const TOP_LEVEL: Keys = &[
    ("name", Scalar),
    ("include", List(&Short("path", &[("path env_file", TEXTS), ("project_directory", Scalar)]))),
    ("services", Named(SERVICE)),
    ("volumes", Named(VOLUME)),
    ("networks", Named(NETWORK)),
    ("configs secrets", Named(CONTENT)),
    ("x-ring", Section(&[("release", Any)])),
    ("version models", HARMLESS),
];

const EXTERNAL: Form = Short("", &[("name", Scalar)]);

const VOLUME: Keys = &[
    ("name driver", Scalar),
    ("driver_opts", Pairs),
    ("external", EXTERNAL),
    ("x-ring", Section(&[("backup", Any)])),
    ("labels", HARMLESS),
];

const NETWORK: Keys = &[
    ("name driver", Scalar),
    ("internal enable_ipv6", Flag),
    ("external", EXTERNAL),
    ("ipam", Any),
    ("driver_opts enable_ipv4 attachable labels", HARMLESS),
];

const CONTENT: Keys =
    &[("name file environment content driver template_driver", Scalar), ("external", EXTERNAL), ("labels driver_opts", HARMLESS)];

const LIMITS: Form = lacks(Tuning, "ring ignores this, because it limits only cpus, memory and pids: remove it");
const MAC_ADDRESS: Form = lacks(Behaviour, "the runtime sets up the network interface, so ring ignores this: remove it");

pub(super) const SERVICE: Keys = &[
    ("image pull_policy platform runtime restart scale cpus mem_limit mem_reservation pids_limit shm_size", Scalar),
    ("container_name hostname network_mode user working_dir stop_signal stop_grace_period pid ipc", Scalar),
    ("init privileged read_only stdin_open tty", Flag),
    ("command entrypoint", Words),
    ("environment labels sysctls", Pairs),
    ("cap_add cap_drop extra_hosts group_add label_file links profiles security_opt tmpfs volumes_from", TEXTS),
    ("ulimits x-ring", Any),
    ("build", Short("context", BUILD)),
    ("configs secrets", List(&Short("source", FILE_MOUNT))),
    ("depends_on", Named(DEPENDENCY)),
    ("deploy", Section(DEPLOY)),
    ("devices", List(&Short("", &[("source target permissions", Scalar)]))),
    ("env_file", List(&Short("path", &[("path format", Scalar), ("required", Flag)]))),
    ("extends", Short("service", &[("service file", Scalar)])),
    ("gpus", GPUS),
    ("healthcheck", Section(HEALTH_CHECK)),
    ("logging", Section(&[("driver", Scalar), ("options", HARMLESS)])),
    ("networks", Named(ATTACHMENT)),
    ("ports", List(&Short("", &[("target published host_ip protocol", Scalar), ("name mode app_protocol", HARMLESS)]))),
    ("volumes", List(&Short("", MOUNT))),
    ("attach develop expose isolation pull_refresh_after", HARMLESS),
    ("blkio_config cgroup_parent cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares", LIMITS),
    ("cpuset mem_swappiness memswap_limit oom_kill_disable oom_score_adj storage_opt", LIMITS),
    ("mac_address", MAC_ADDRESS),
    ("annotations", lacks(Tuning, "ring passes no annotations to the runtime: write labels")),
    ("cgroup", Unsupported(&["private"], Behaviour, "the engine of the node selects the cgroup namespace: set it there")),
    ("dns dns_opt dns_search", lacks(Behaviour, "instances use the name servers of the cluster and its nodes: set them there")),
    ("domainname", lacks(Behaviour, "ring sets no domain name: write the complete name into hostname")),
    ("external_links", lacks(Behaviour, "these names do not resolve: use NAME.NAMESPACE of a deployment, or extra_hosts")),
    ("userns_mode", lacks(Security, "the engine of the node selects the user namespace: set it there")),
    ("uts", lacks(Behaviour, "the instance does not get the host name of its node: read RING_NODE_NAME")),
    ("credential_spec", lacks(Error, "ring runs no Windows containers: remove the key")),
    ("device_cgroup_rules", lacks(Error, "ring allows only single devices: write each one into devices")),
    ("models provider", lacks(Error, "ring runs no plugins of Compose: write a service with an image")),
    ("post_start pre_stop", lacks(Error, "ring runs no hooks: move the command into the entrypoint")),
    ("pre_start", lacks(Error, "ring runs no hooks: write a service, and wait for it with service_completed_successfully")),
    ("use_api_socket", lacks(Error, "ring passes no credentials of the engine: mount /var/run/docker.sock instead")),
];

const BUILD: Keys = &[
    ("context dockerfile dockerfile_inline target network shm_size", Scalar),
    ("args labels additional_contexts", Pairs),
    ("no_cache pull", Flag),
    ("cache_from cache_to extra_hosts ssh tags no_cache_filter", TEXTS),
    ("secrets", List(&Short("source", FILE_MOUNT))),
    ("isolation platforms provenance sbom", HARMLESS),
    ("ulimits", lacks(Tuning, "the build has the limits of the local engine: set them there")),
    ("entitlements privileged", lacks(Error, "ring builds without privileges: build the image, and use ring image push")),
];

const FILE_MOUNT: Keys = &[("source target uid gid mode", Scalar)];

const DEPENDENCY: Keys = &[("condition", Scalar), ("required", Flag), ("restart", Flag)];

const HEALTH_CHECK: Keys =
    &[("test", Words), ("interval timeout retries start_period start_interval", Scalar), ("disable", Flag)];

const ATTACHMENT: Keys = &[
    ("aliases", TEXTS),
    ("ipv4_address ipv6_address", Scalar),
    ("mac_address interface_name link_local_ips driver_opts", MAC_ADDRESS),
    ("priority gw_priority", HARMLESS),
];

const MOUNT: Keys = &[
    ("type source target", Scalar),
    ("read_only", Flag),
    ("bind", Section(BIND)),
    ("volume", Section(&[("nocopy", Flag), ("subpath", SUBPATH), ("labels", HARMLESS)])),
    ("tmpfs", Section(&[("size mode", Scalar)])),
    ("consistency image", HARMLESS),
];

const SUBPATH: Form = lacks(Error, "ring mounts the complete volume, not only its folder: use one volume for each folder");

const BIND: Keys = &[
    ("propagation selinux", Scalar),
    ("create_host_path", Flag),
    ("recursive", Unsupported(&["enabled"], Security, "the instance also gets the mounts below the path: mount a narrower one")),
];

const GPUS: Form = List(&Short("count", &[("count driver", Scalar), ("capabilities device_ids", TEXTS), ("options", HARMLESS)]));

const SWARM_UPDATE: Form = lacks(Tuning, "ring has its own pace for updates and rollbacks: write update or release in x-ring");

const DEPLOY: Keys = &[
    ("mode replicas endpoint_mode", Scalar),
    ("resources", Section(&[("limits", Section(&[("cpus memory pids", Scalar)])), ("reservations", Section(RESERVATIONS))])),
    ("restart_policy", Section(&[("condition delay max_attempts", Scalar), ("window", HARMLESS)])),
    ("placement", Section(PLACEMENT)),
    (
        "update_config",
        Section(&[("parallelism order", Scalar), ("delay failure_action monitor max_failure_ratio", SWARM_UPDATE)]),
    ),
    ("rollback_config", SWARM_UPDATE),
    ("labels", HARMLESS),
];

const RESERVATIONS: Keys = &[("cpus memory", Scalar), ("devices", GPUS), ("generic_resources", LIMITS)];

const PLACEMENT: Keys =
    &[("constraints", TEXTS), ("preferences", List(&Section(&[("spread", Scalar)]))), ("max_replicas_per_node", Scalar)];
