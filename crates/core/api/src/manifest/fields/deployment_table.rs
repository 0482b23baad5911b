//! The fields of a deployment.

use ring_types::ingress::MAX_ROUTES;
use ring_types::spec_limits::{MAX_CONTAINER_ENTRIES, MAX_DEPENDENCIES, MAX_GPUS, MAX_REPLICAS, MAX_RETRIES};
use ring_types::{ContainerOptions, Kind, Name, OnNodeLoss, Parallel, ProcessOptions, RuntimeKind, Specification};

use super::build::BUILD;
use super::client_only::{ClientOnly, ENV_FILES};
use super::command::read_command;
use super::container::{self, DEVICE, GPU_REQUEST, LIMIT, ULIMIT};
use super::environment::{ENVIRONMENT, LABELS};
use super::health_check::{HEALTH_CHECK, PRIMARY, read_primary, write_primary};
use super::image::{IMAGE_CONFIG, ImageFields};
use super::job::{CONCURRENCY, ParallelFields, SCHEDULE};
use super::lifecycle::{DEPENDENCY, RESTART, RestartFields, UPDATE};
use super::logs::LOGS;
use super::mount::MOUNT;
use super::network::{NETWORK, NetworkFields, PORT};
use super::placement::{AUTOSCALE, PLACEMENT, PlacementFields, RESOURCES, Replicas};
use super::process;
use super::route::ROUTE;
use crate::manifest::table::Shape::{Boolean, Either, Words};
use crate::manifest::table::shape::{
    ABSOLUTE_PATH, ASSIGNMENT, DURATION, NAME, PATH, SIZE, TEXT, TEXT_OR_EMPTY, integer, list, map,
};
use crate::manifest::table::{Shape, switch, table, unless_default};

/// The fields of a deployment as they are written.
pub(crate) struct DeploymentFields {
    pub(super) name: Option<Name>,
    pub(super) namespace: Option<Name>,
    pub(super) config: ImageFields,
    pub(super) network: NetworkFields,
    pub(super) replicas: Replicas,
    pub(super) placement: PlacementFields,
    pub(super) restart: RestartFields,
    pub(super) on_node_loss: Option<OnNodeLoss>,
    pub(super) parallel: ParallelFields,
    pub(super) container: ContainerOptions,
    client_only: ClientOnly,
    /// All other fields. It has a placeholder for the namespace and the name, so that an invalid name does not prevent the other
    /// checks.
    pub(super) replaces_anonymous: bool,
    pub(super) spec: Specification,
}

switch!(anonymous_volumes: "keep", "replace");
switch!(pid: "private", "host");

table! {
    DEPLOYMENT: DeploymentFields = DeploymentFields {
        name, namespace, config, network, replicas, placement, restart, on_node_loss, replaces_anonymous, client_only,
        parallel: ParallelFields { completions, parallelism, max_failed },
        container: ContainerOptions {
            gpus, devices, cap_add, cap_drop, ulimits, shm_size, sysctls, extra_hosts, tmpfs, read_only,
        },
        spec: Specification {
            image, runtime, kind, command, environment, ports, routes, volumes, labels, resources, health_checks, primary,
            autoscale, timeout, retries, depends_on, stop_grace, stop_on_disconnect, schedule, artifacts, concurrency,
            update, logs, private, keep_anonymous: _,
            process: ProcessOptions {
                entrypoint, working_dir, stop_signal, init, hostname, user, group_add, tty, stdin_open, host_pid, pids_limit,
                security_opt,
            },
            // The bindings above stand for these fields. Add no other field to this list.
            name: _, namespace: _, config: _, network: _, allow_from: _, on_node_loss: _, reschedule_with_data: _,
            parallel: _, container: _, replicas: _, every_node: _, placement: _, node_group: _, restart: _, restart_on: _,
            aliases: _, stable_name: _, round_robin: _, networks: _,
            // Only the server sets these.
            one_off: _, chain: _,
        },
    },
    "Deployment",
    "A worker or a job. The fields from `gpus` to `security_opt` require the runtime `docker` or `podman`.";
    "name": NAME, "the key", "Unique in its namespace. Required without `deployments:`.", name;
    "namespace": NAME, "`default`",
        "Created if it does not exist. This requires the permission `namespaces:write`. `ring apply` takes the default from \
         `-n` or the context.", namespace;
    "image": TEXT, "required, except with `build` or `process`",
        "Image reference. `ring.internal/NAME:TAG` is an image that the cluster [stores](images.md#stored-images) for the \
         namespace. The runtime `process` uses none.", image, write unless_default;
    "build": Either(&[BUILD.shape(), PATH]), "none",
        "Only for the command line. With this field, `image` is the tag of the result in the local engine.", client_only;
    "runtime": Words(RuntimeKind::WORDS), "`docker`",
        "The software that runs the instances. With `process`, each instance is a process on the node.", runtime;
    "kind": Words(Kind::WORDS), "`worker`", "ring keeps a worker running. A job runs once.", kind;
    "replicas": Either(&[integer(0, MAX_REPLICAS), Words(&["all"])]), "1",
        "Number of instances. `all` runs one on each matching node. Jobs use `completions` instead.",
        replicas;
    "command": Either(&[list(&[TEXT]), TEXT]), "the image's own",
        "A text is split at spaces outside of quotes. Shell operators, comments and line breaks are errors. Required by the \
         runtime `process`.", command, read read_command;
    "entrypoint": Either(&[list(&[TEXT]), TEXT]), "the image's own",
        "The program that receives `command` as its arguments. It also discards the command of the image. `[]` keeps it. \
         Not for `process`.", entrypoint, read process::entrypoint, write process::write_entrypoint;
    "working_dir": ABSOLUTE_PATH, "the image's own", "", working_dir;
    "user": TEXT.such_as(&["postgres", "1000:1000"]), "the image's own",
        "User and optional group, as names or numbers. Not together with the ids in `config.user`.", user;
    "hostname": TEXT, "the runtime's own",
        "The name that the instance sees. In the cluster network, it also acts as an alias. Not for `process`.",
        hostname;
    "init": Boolean, "`false`",
        "An init process forwards signals and reaps orphans. Not for `process`.", init, write unless_default;
    "pid": pid::SHAPE, "`private`",
        "With `host`, the instance sees the processes of the node, as a `process` always does. Not for micro-VMs.",
        host_pid, read pid::read, write pid::write;
    "environment": ENVIRONMENT, "none", "Names cannot contain `=` or NUL. Numbers and booleans keep their spelling.", environment;
    "env_file": ENV_FILES, "none", "Only for the command line. Further variables; `environment` has priority.", client_only;
    "private": list(&[TEXT.such_as(&["command"])]), "none",
        "Fields with [private values](secrets.md#private-values), such as `environment.DSN` or `command[2]`. The command line adds \
         those from variables and env files.", private;
    "ports": list(&[PORT.shape(), TEXT.such_as(&["8080:80"])]), "none", "", ports;
    "routes": list(&[ROUTE.shape()]).at_most(MAX_ROUTES), "none", "Only for workers.", routes;
    "volumes": list(&[MOUNT.shape(), TEXT.such_as(&["/srv/app:/app:ro"])]), "none", "", volumes;
    "anonymous_volumes": anonymous_volumes::SHAPE, "`keep`",
        "Only for workers. With `keep`, anonymous volumes and those of the image survive updates and deletion. With `replace`, \
         each update starts with empty ones.",
        replaces_anonymous, read anonymous_volumes::read, write anonymous_volumes::write;
    "labels": LABELS, "none", "Also set on containers. `ring deployment list -l` filters by them.", labels;
    "resources": RESOURCES.shape(), "none", "", resources;
    "health_checks": list(&[HEALTH_CHECK.shape()]), "none", "", health_checks;
    "primary": PRIMARY.shape(), "none", "Only for workers.", primary, read read_primary, write write_primary;
    "config": IMAGE_CONFIG.shape(), "none", "", config;
    "network": NETWORK.shape(), "`bridge`", "", network;
    "autoscale": AUTOSCALE.shape(), "none", "Only for workers.", autoscale;
    "placement": PLACEMENT.shape(), "spread over nodes", "", placement;
    "restart": Either(&[RESTART.shape(), Words(&["always", "unless-stopped", "no"])]), "no limit, with growing delays",
        "A job uses only the delays, between the attempts that `retries` allows.", restart;
    "update": UPDATE.shape(), "none",
        "Only for workers. With this field, a worker also has rolling updates without health checks.", update;
    "logs": LOGS.shape(), "archive and export", "", logs, write unless_default;
    "timeout": DURATION, "none", "Only for jobs. ring stops a job after this time, and the job has failed.", timeout;
    "retries": integer(0, MAX_RETRIES), "0", "Only for jobs. Number of further attempts after a failure.", retries;
    "artifacts": ABSOLUTE_PATH, "none",
        "Only for jobs. The cluster keeps the files of this folder as [artifacts](jobs.md#artifacts).", artifacts;
    "depends_on": list(&[DEPENDENCY.shape()]).at_most(MAX_DEPENDENCIES), "none",
        "Deployments that have to complete or run first. They must not form a cycle.", depends_on;
    "on_node_loss": Words(OnNodeLoss::WORDS), "workers `reschedule`, jobs `fail`",
        "Reaction when a node or its runtime does not return within the grace period. A slot with data waits for its node. If \
         you write `reschedule` yourself, it starts elsewhere without its host folders and anonymous volumes.",
        on_node_loss;
    "stop_grace": DURATION, "`10s`", "Time between the stop signal and SIGKILL.", stop_grace;
    "stop_signal": TEXT.such_as(&["SIGQUIT"]), "the image's own, or `SIGTERM`",
        "Name or number of the signal that asks an instance to stop.", stop_signal, read process::stop_signal;
    "stop_on_disconnect": DURATION, "none",
        "A disconnected node [stops its instances](nodes.md#stop-instances-on-disconnect) after this time. At least \
         `10s`.", stop_on_disconnect;
    "schedule": Either(&[SCHEDULE.shape(), TEXT.such_as(&["30 2 * * *"])]), "none",
        "Only for jobs. ring creates a run at each scheduled time. The name of the job has at most 60 characters.",
        schedule;
    "completions": integer(1, Parallel::MAX_COMPLETIONS), "none",
        "Only for jobs. Number of indexes. Each instance gets `RING_INDEX`, from 0, and `RING_COMPLETIONS`.",
        completions;
    "parallelism": integer(1, Parallel::MAX_COMPLETIONS), "1",
        "Maximum number of active indexes. Requires `completions`.", parallelism;
    "max_failed": integer(0, Parallel::MAX_COMPLETIONS), "no limit",
        "No further index starts when more than this number have failed. Requires `completions`.", max_failed;
    "concurrency": Either(&[CONCURRENCY.shape(), NAME]), "none",
        "Only for jobs. The job waits for earlier jobs of its group.", concurrency;
    "gpus": Either(&[integer(0, MAX_GPUS), list(&[GPU_REQUEST.shape()])]), "0",
        "Number of GPUs that each instance uses exclusively.",
        gpus, read container::gpus, write unless_default;
    "devices": list(&[DEVICE.shape(), TEXT.such_as(&["/dev/fuse"])]).at_most(MAX_CONTAINER_ENTRIES), "none",
        "", devices;
    "cap_add": list(&[TEXT.such_as(&["NET_ADMIN", "ALL"])]).at_most(MAX_CONTAINER_ENTRIES), "none",
        "Additional capabilities. Lower case and the prefix `CAP_` are also valid.",
        cap_add, read container::capabilities;
    "cap_drop": list(&[TEXT.such_as(&["NET_RAW", "ALL"])]).at_most(MAX_CONTAINER_ENTRIES), "none",
        "Removed capabilities.", cap_drop, read container::capabilities;
    "ulimits": map("name", &[LIMIT, ULIMIT.shape()]).at_most(MAX_CONTAINER_ENTRIES), "none",
        "Resource limits, such as `nofile`. A number sets the soft and the hard limit.",
        ulimits, read container::ulimits;
    "shm_size": SIZE.such_as(&["256Mi", "1gb"]), "the runtime's own",
        "Size of `/dev/shm`, from `64Ki` to `1024Ti`. All units are powers of 1024, as in Compose.",
        shm_size, read container::shm_size;
    "sysctls": Either(&[TEXT_MAP, list(&[ASSIGNMENT]).at_most(MAX_CONTAINER_ENTRIES)]), "none",
        "Kernel parameters of the container, such as `net.*`, `fs.mqueue.*` and `kernel.shm*`. Network mode `host` allows no \
         `net.*`.", sysctls, read container::assignments;
    "extra_hosts": Either(&[TEXT_MAP, list(&[HOST]).at_most(MAX_CONTAINER_ENTRIES)]), "none",
        "Entries for `/etc/hosts`. Each name has one IP address, or `host-gateway` for the node.",
        extra_hosts, read container::extra_hosts;
    "tmpfs": Either(&[TMPFS_MAP, list(&[TMPFS]).at_most(MAX_CONTAINER_ENTRIES), ABSOLUTE_PATH]), "none",
        "File systems in memory. Mount options can follow each absolute path.",
        tmpfs, read container::tmpfs, write container::write_tmpfs;
    "read_only": Boolean, "`false`",
        "The root file system is read-only.", read_only, write unless_default;
    "group_add": list(&[TEXT]).at_most(MAX_CONTAINER_ENTRIES), "none",
        "Additional groups of the user, as names or numbers.", group_add;
    "tty": Boolean, "`false`",
        "The process gets a terminal, so all its output is standard output.", tty, write unless_default;
    "stdin_open": Boolean, "`false`",
        "Standard input stays open, for programs that exit at its end.", stdin_open, write unless_default;
    "pids_limit": integer(1, u32::MAX), "the runtime's own", "Maximum number of processes and threads.", pids_limit;
    "security_opt": list(&[TEXT.such_as(&["no-new-privileges"])]).at_most(MAX_CONTAINER_ENTRIES), "none",
        "Also `seccomp=unconfined`, `systempaths=unconfined`, `apparmor=PROFILE` and `label=VALUE`, which need the security \
         level `privileged`.", security_opt, read process::security_options;
}

const TEXT_MAP: Shape = map("name", &[TEXT]).at_most(MAX_CONTAINER_ENTRIES);
const HOST: Shape = TEXT.such_as(&["NAME=address", "NAME:address"]);
const TMPFS_MAP: Shape = map("path", &[TEXT_OR_EMPTY]).at_most(MAX_CONTAINER_ENTRIES);
const TMPFS: Shape = TEXT.such_as(&["/run:size=64m,mode=1777"]);

impl DeploymentFields {
    /// The fields before any is read. `spec` provides the defaults.
    pub(super) fn new(spec: Specification) -> Self {
        Self {
            name: None,
            namespace: None,
            config: ImageFields::default(),
            network: NetworkFields::default(),
            replicas: Replicas::Count(spec.replicas),
            placement: PlacementFields::default(),
            restart: RestartFields::default(),
            on_node_loss: None,
            replaces_anonymous: false,
            parallel: ParallelFields::default(),
            container: ContainerOptions::default(),
            client_only: ClientOnly,
            spec,
        }
    }
}

impl From<&Specification> for DeploymentFields {
    fn from(spec: &Specification) -> Self {
        // A written `reschedule` lets a worker start without its data, so the default must stay unwritten.
        let is_default = spec.kind == Kind::Worker && spec.on_node_loss == OnNodeLoss::Reschedule && !spec.reschedule_with_data;
        Self {
            name: Some(spec.name.clone()),
            namespace: Some(spec.namespace.clone()),
            config: ImageFields { config: spec.config.clone(), password: None },
            network: NetworkFields {
                mode: spec.network,
                allow_from: spec.allow_from.clone(),
                aliases: spec.aliases.clone(),
                stable_name: spec.stable_name,
                round_robin: spec.round_robin,
                networks: spec.networks.clone(),
            },
            replicas: if spec.every_node { Replicas::All } else { Replicas::Count(spec.replicas) },
            placement: PlacementFields { rules: spec.placement.clone(), group: spec.node_group.clone() },
            restart: RestartFields { on: spec.restart_on, policy: spec.restart },
            on_node_loss: (!is_default).then_some(spec.on_node_loss),
            replaces_anonymous: spec.kind == Kind::Worker && !spec.keep_anonymous,
            parallel: spec.parallel.map_or_default(ParallelFields::from),
            container: spec.container.as_deref().cloned().unwrap_or_default(),
            client_only: ClientOnly,
            spec: spec.clone(),
        }
    }
}
