//! All fields of a manifest: one row for each. The parser, the reference and the JSON schema use these rows.

use ring_types::{
    Autoscale, Concurrency, Dependency, Name, Placement, Port, ResourceAmounts, Resources, RestartPolicy, Schedule, Ulimit,
    UserConfig,
};

use super::config::{self, ConfigFields};
use super::container::{self, DeviceFields, GpuFields};
use super::deployment::{self, DeploymentFields};
use super::health_check::CheckFields;
use super::mount::{self, MountFields};
use super::parts::{self, ImageFields, NetworkFields};
use super::table::{Field, FromNode, Section, Table, tables};
use super::{Manifest, command};
use crate::model::RouteSpec;

tables! {
    MANIFEST(manifest: Manifest) "Manifest"
    "The keys of the maps are labels for the reader. An object is identified by its namespace and name. A single deployment without \
     `deployments:` is also valid. Several YAML documents are merged. In the manifest, namespaces, configs and deployments, fields that \
     start with `x-` are ignored." {
        "namespaces", "map of [namespaces](#namespace) or nothing", "none", "Created first. Existing namespaces do not change.", manifest.namespaces, config::namespaces;
        "configs", "map of [configs](#config)", "none", "Created or updated before the deployments.", manifest.configs, config::configs;
        "deployments", "map of [deployments](#deployment)", "none", "At most 1,000.", manifest.deployments, deployment::deployments;
    }
    NAMESPACE(name: Option<Name>) "Namespace"
    "Without fields, the key is the name. Missing namespaces of deployments and configs are created even if they are not listed here." {
        "name", "name", "the key", "1 to 100 letters, digits, `-`, `_` and `.`. The first character is a letter or digit.", *name;
    }
    CONFIG(config: ConfigFields) "Config"
    "Contents that deployments mount as files. A config needs `data`, `files` or `binary`. Each key can be in only one of them." {
        "namespace", "name", "`default`", "`ring apply` takes the default from `-n` or the context.", config.namespace;
        "name", "name", "the key", "", config.name;
        "data", "map of key to content, or a JSON object as text", "none", "Keys with their contents. A map or list as content is converted to JSON.", config.data, config::data;
        "files", "map of key to path", "none", "Files that the command line reads. Paths are relative to the manifest. The contents can be binary.", config.ignored, config::reject_files;
        "binary", "map of key to base64", "none", "Contents that are not UTF-8 text.", config.binary, config::binary;
        "interpolate", "boolean", "`data` yes, `files` no", "`true` also replaces variables in `files`. `false` replaces none, not even in `data`.", config.ignored, config::ignore;
        "labels", "map of name to text, or list of `NAME=value` or one-key maps", "none", "", config.labels;
    }
    DEPLOYMENT(deployment: DeploymentFields) "Deployment" "A worker or a job. The fields from `gpus` to `read_only` require the runtime `docker` or `podman`. Each of them has at most 100 entries." {
        "name", "name", "the key", "Unique in its namespace. Required without `deployments:`.", deployment.name;
        "namespace", "name", "`default`", "Created if it does not exist. This requires the permission `namespaces:write`. `ring apply` takes the default from `-n` or the context.", deployment.namespace;
        "image", "text", "required", "Image reference. Not required by the runtime `process`.", deployment.spec.image;
        "runtime", "`docker`, `podman`, `cloud-hypervisor`, `process`", "`docker`", "The software that runs the instances. With `process`, each instance is a process on the node.", deployment.spec.runtime;
        "kind", "`worker`, `job`", "`worker`", "ring keeps a worker running. A job runs once.", deployment.spec.kind;
        "replicas", "whole number", "1", "Number of instances, at most 10,000. Jobs use `completions` instead.", deployment.spec.replicas;
        "command", "list of texts, or a text", "the image's own", "A text is split at spaces outside of quotes. Shell operators, comments and line breaks are errors. Required by the runtime `process`.", deployment.spec.command, command::command;
        "environment", "map of name to text or [secret reference](#secret-reference), or list of `NAME=value`", "none", "Names cannot contain `=` or NUL. Numbers and booleans keep their spelling.", deployment.spec.environment;
        "ports", "list of [ports](#port) or texts such as `8080:80`", "none", "", deployment.spec.ports;
        "routes", "list of [routes](#route)", "none", "Only for workers. At most 100.", deployment.spec.routes;
        "volumes", "list of [mounts](#mount) or texts such as `/srv/app:/app:ro`", "none", "", deployment.spec.volumes;
        "labels", "map of name to text, or list of `NAME=value` or one-key maps", "none", "Also set on containers. `ring deployment list -l` filters by them.", deployment.spec.labels;
        "resources", "[resources](#resources)", "none", "", deployment.spec.resources;
        "health_checks", "list of [health checks](#health-check)", "none", "", deployment.spec.health_checks;
        "config", "[image and user](#image-and-user)", "none", "", deployment.image;
        "network", "[network](#network)", "`bridge`", "", (deployment.spec.network, deployment.spec.allow_from), parts::network;
        "autoscale", "[autoscale](#autoscale)", "none", "Only for workers.", deployment.spec.autoscale;
        "placement", "[placement](#placement)", "spread over nodes", "", deployment.spec.placement;
        "restart", "[restart](#restart), or `always`, `unless-stopped`, `no`", "no limit, with growing delays", "Only for workers.", deployment.spec.restart;
        "timeout", "duration", "none", "Only for jobs. ring stops a job after this time, and the job has failed.", deployment.spec.timeout;
        "retries", "whole number", "0", "Only for jobs. Number of further attempts after a failure.", deployment.spec.retries;
        "depends_on", "list of [dependencies](#dependency)", "none", "Deployments that have to complete or run first. They must not form a cycle.", deployment.spec.depends_on;
        "on_node_loss", "`reschedule`, `wait`, `fail`", "workers `reschedule`, jobs `fail`", "Reaction when a node or its runtime does not return within the grace period. A slot with data waits for its node. If you write `reschedule` yourself, it starts elsewhere without its host folders and anonymous volumes.", deployment.on_node_loss;
        "stop_grace", "duration", "`10s`", "Time between SIGTERM and SIGKILL.", deployment.spec.stop_grace;
        "stop_on_disconnect", "duration", "none", "A disconnected node [stops its instances](../how-to/nodes.md#stop-instances-on-disconnect) after this time. At least `10s`.", deployment.spec.stop_on_disconnect;
        "schedule", "[schedule](#schedule), or a text such as `30 2 * * *`", "none", "Only for jobs. ring creates a run at each scheduled time. The name of the job has at most 60 characters.", deployment.spec.schedule;
        "completions", "1 to 10000", "none", "Only for jobs. Number of indexes. Each instance gets `RING_INDEX`, from 0, and `RING_COMPLETIONS`.", deployment.parallel.completions;
        "parallelism", "1 to 10000", "1", "Maximum number of active indexes. Requires `completions`.", deployment.parallel.parallelism;
        "max_failed", "0 to 10000", "no limit", "No further index starts when more than this number have failed. Requires `completions`.", deployment.parallel.max_failed;
        "concurrency", "[concurrency](#concurrency), or name", "none", "Only for jobs. The job waits for earlier jobs of its group.", deployment.spec.concurrency;
        "gpus", "0 to 64, or list of [GPU requests](#gpu-request)", "0", "Number of GPUs that each instance uses exclusively.", deployment.container.gpus, container::gpus;
        "devices", "list of [devices](#device) or texts such as `/dev/fuse`", "none", "", deployment.container.devices;
        "cap_add", "list of texts such as `NET_ADMIN`, `ALL`", "none", "Additional capabilities. Lower case and the prefix `CAP_` are also valid.", deployment.container.cap_add, container::capabilities;
        "cap_drop", "list of texts such as `NET_RAW`, `ALL`", "none", "Removed capabilities.", deployment.container.cap_drop, container::capabilities;
        "ulimits", "map of name to integer or [ulimit](#ulimit)", "none", "Resource limits, such as `nofile`. A number sets the soft and the hard limit.", deployment.container.ulimits, container::ulimits;
        "shm_size", "amount such as `256Mi`, `1gb`", "the runtime's own", "Size of `/dev/shm`. All units are powers of 1024, as in Compose.", deployment.container.shm_size, container::shm_size;
        "sysctls", "map of name to text, or list of `NAME=value`", "none", "Kernel parameters of the container, such as `net.*`, `fs.mqueue.*` and `kernel.shm*`. Network mode `host` allows no `net.*`.", deployment.container.sysctls, container::sysctls;
        "extra_hosts", "map of name to text, or list of `NAME=address`, `NAME:address`", "none", "Entries for `/etc/hosts`. Each name has one IP address, or `host-gateway` for the node.", deployment.container.extra_hosts, container::extra_hosts;
        "tmpfs", "map of path to text, or list of texts such as `/run:size=64m,mode=1777`, or a text", "none", "File systems in memory. Mount options can follow each absolute path.", deployment.container.tmpfs, container::tmpfs;
        "read_only", "boolean", "`false`", "The root file system is read-only.", deployment.container.read_only;
    }
    SECRET_REF(secret: String) "Secret reference" "Sets an environment variable to the value of a secret in the same namespace." {
        "secretRef", "name", "", "Name of the secret. The deployment has the status `config_error` until the secret exists.", *secret;
    }
    PORT(port: Port) "Port"
    "A port of the node that is forwarded to the instance. The short form is `PUBLISHED:TARGET`. An address can precede it, and `/udp` can \
     follow it: `127.0.0.1:8080:80/udp`." {
        "published", "1 to 65535", "", "Port on the node.", port.published;
        "target", "1 to 65535", "", "Port in the instance.", port.target;
        "host_ip", "IP address", "`0.0.0.0`", "Address of the node on which the port is published.", port.host_ip;
        "protocol", "`tcp`, `udp`", "`tcp`", "", port.protocol;
    }
    ROUTE(route: RouteSpec) "Route"
    "[Publishes a port](../how-to/publish-a-service.md) on all ingress nodes. With protocol `tcp`, only `port`, `listen` and \
     `proxy_protocol` apply. A redirect has no `port`, `protocol`, `strip_path` and `timeout`." {
        "host", "text such as `shop.example.com`, `*.example.com`", "required, except for `tcp`", "DNS name. Upper case, a final dot and international names are valid. A wildcard matches one part, and needs `certificate` or `tls: false`.", route.host;
        "path", "absolute path", "`/`", "Prefix of whole segments. The longest one wins. No percent-encoding, patterns or dot segments.", route.path;
        "port", "1 to 65535", "required, except with `redirect`", "Port of the instances. It needs no entry in `ports`.", route.port;
        "protocol", "`http`, `h2c`, `grpc`, `tcp`", "`http`", "Protocol of the instances. `h2c` and `grpc` both mean HTTP/2 without TLS.", route.protocol;
        "listen", "1 to 65535", "required for `tcp`", "Port of the ingress nodes; by default from 1024. Not 80, 443 or 3029 to 3031.", route.listen;
        "tls", "boolean", "`true`", "The host gets a certificate. Without `certificate`, ring orders it from the ACME service.", route.tls;
        "certificate", "name", "none", "Secret with the chain and the private key as PEM.", route.certificate;
        "https_redirect", "boolean", "`true`", "Requests without TLS get a redirect to HTTPS. Not with `tls: false`.", route.https_redirect;
        "redirect", "URL", "none", "Target of a permanent redirect. ring appends the rest of the path and the query.", route.redirect;
        "strip_path", "boolean", "`false`", "Instances receive the path without the prefix.", route.strip_path;
        "proxy_protocol", "boolean", "`false`", "Connections start with a header of the PROXY protocol, version 2. Only for `tcp`.", route.proxy_protocol;
        "timeout", "duration", "`5m`", "Maximum time between the end of a request and the start of its response. At most `24h`.", route.timeout;
    }
    MOUNT(mount: MountFields) "Mount"
    "A file or directory in the instance. Each mount of a deployment needs its own destination. The short form is `SOURCE:DESTINATION`, \
     with `:ro` for read-only access. An absolute source is a path of the node. `ring apply` uploads a relative, read-only source \
     as a config: `./conf:/etc/app:ro`. Other sources are volumes: `data:/data`." {
        "type", "`bind`, `volume`, `config`, `secret`", "", "A path of the node, a volume, a key of a config, or a secret.", mount.kind;
        "source", "text", "none", "Path, or name of the volume, config or secret. A `volume` without a source is anonymous: it survives restarts of its slot, but an update starts with an empty one. With driver `nfs`, `server:/path` is also valid.", mount.source;
        "destination", "absolute path", "", "Path in the instance. For `config` and `secret`, this is the path of the file.", mount.destination;
        "key", "text", "none", "Key of the `config`. Required by this type.", mount.key;
        "driver", "`local`, `nfs`", "`local`", "Only for `volume`. With `local`, the instances run on the node with the data. With `nfs`, they can run on any node.", mount.driver;
        "permission", "`rw`, `ro`", "`rw`", "`config` and `secret` are always read-only.", mount.permission;
        "on_change", "`ignore`, `rollout`", "`ignore`", "Only for `config`. `rollout` restarts the deployment when the config changes.", mount.on_change, mount::on_change;
        "shared", "boolean", "`false`", "Only for `bind`. All nodes share this folder, and several versions may write to it. Otherwise a slot with a writable folder stays on its node, and an update stops its old instance first.", mount.shared;
    }
    RESOURCES(resources: Resources) "Resources" "CPU and memory of an instance. The planner reserves the requests on the node, or the limits if there are no requests." {
        "limits", "[amounts](#amounts)", "none", "Maximum usage. The runtime enforces it.", resources.limits;
        "requests", "[amounts](#amounts)", "the limits", "Amounts that are reserved on the node.", resources.requests;
    }
    AMOUNTS(amounts: ResourceAmounts) "Amounts" "" {
        "cpu", "amount such as `500m`, `1`, `0.5`", "none", "Number of processors, or thousandths of a processor with `m`. A limit is at least `10m`.", amounts.cpu;
        "memory", "amount such as `512Mi`, `0.5Gi`", "none", "A number with `Ki`, `Mi`, `Gi`, `K`, `M` or `G`, or whole bytes. A limit is at least `6Mi`.", amounts.memory;
    }
    HEALTH_CHECK(check: CheckFields) "Health check" "Each type has its own field: `port`, `url` or `command`. The other two are not allowed." {
        "type", "`tcp`, `http`, `command`", "", "", check.kind;
        "port", "1 to 65535", "required by its type", "For `tcp`. A connection to this port has to succeed.", check.port;
        "url", "URL", "required by its type", "For `http`. The reply needs a 2xx status; redirects are not followed. `localhost` means the instance.", check.url;
        "command", "text", "required by its type", "For `command`. It runs in the instance and has to return 0.", check.command;
        "interval", "duration", "`10s`", "Time between two probes.", check.check.interval;
        "timeout", "duration", "`5s`", "Maximum time of a probe.", check.check.timeout;
        "threshold", "whole number", "3", "Number of failures in a row after which the check has failed.", check.check.threshold;
        "on_failure", "`restart`, `stop`, `alert`", "`restart`", "Replace the instance, stop it, or only record an event.", check.check.on_failure;
        "readiness", "boolean", "`false`", "The check decides about the readiness of the instance. Not for jobs.", check.check.readiness;
        "min_healthy_time", "duration", "`10s`", "Time for which the check has to pass before the instance is ready.", check.check.min_healthy_time;
        "start_period", "duration", "`0s`", "Failures within this time after the start do not count.", check.check.start_period;
    }
    IMAGE_CONFIG(image: ImageFields) "Image and user" "Use at most one source of registry credentials: `username` with `password`, `use_host_auth`, or `image_pull_secret`." {
        "image_pull_policy", "`Always`, `IfNotPresent`, `Never`", "`Always`", "When the node pulls the image.", image.config.image_pull_policy;
        "server", "text", "the registry in the image name", "Registry for which the credentials are valid.", image.config.server;
        "username", "text", "none", "Requires `password`.", image.config.username;
        "password", "text", "none", "Stored encrypted and never returned. Take it from a variable: `password: $REGISTRY_PASSWORD`.", image.password;
        "use_host_auth", "boolean", "`false`", "Use the registry credentials of the Docker client on the node.", image.config.use_host_auth;
        "image_pull_secret", "name", "none", "A secret with `{\"username\": …, \"password\": …}` or a Docker `config.json`.", image.config.image_pull_secret;
        "user", "[user](#user)", "the image's own", "", image.config.user;
    }
    USER(user: UserConfig) "User" "The user that runs the process." {
        "id", "whole number", "the image's own", "User id.", user.id;
        "group", "whole number", "the image's own", "Group id.", user.group;
        "privileged", "boolean", "`false`", "Access to all capabilities and devices of the node.", user.privileged;
    }
    NETWORK(network: NetworkFields) "Network" "" {
        "mode", "`bridge`, `host`", "`bridge`", "`host` uses the network of the node. It allows no `ports` and only one replica.", network.mode;
        "allow_from", "list of texts such as `shop`, `*`", "none", "Other namespaces that may connect through the cluster network. `\"*\"` allows all. At most 100 entries. Not with mode `host`.", network.allow_from;
    }
    AUTOSCALE(autoscale: Autoscale) "Autoscale" "Changes the number of instances with their processor load." {
        "min", "whole number", "", "Minimum number of instances, at least 1.", autoscale.min;
        "max", "whole number", "", "Maximum number of instances, at least `min`.", autoscale.max;
        "target_cpu", "1 to 99", "", "Target load, in percent of the requested CPU.", autoscale.target_cpu;
    }
    PLACEMENT(placement: Placement) "Placement" "" {
        "nodes", "list of names", "any", "Allowed nodes.", placement.nodes;
        "constraints", "list of `label==value`, `label!=value`", "none", "Conditions on node labels. A node has to satisfy all of them.", placement.constraints;
        "spread", "`node`, or a label", "`node`", "Spread the instances evenly over nodes, or over the values of this label.", placement.spread;
        "max_per_node", "whole number", "none", "Maximum number of instances on one node. Both versions of a rolling update count.", placement.max_per_node;
    }
    RESTART(restart: RestartPolicy) "Restart"
    "The texts `always` and `unless-stopped` mean the defaults. `no` means `max: 0`." {
        "max", "whole number", "no limit", "Maximum number of restarts of one replica without a healthy period. Then it stays stopped.", restart.max;
        "backoff", "duration", "`1s`", "First delay. It doubles with each restart.", restart.backoff;
        "max_backoff", "duration", "`1m`", "Maximum delay.", restart.max_backoff;
    }
    DEPENDENCY(dependency: Dependency) "Dependency" "" {
        "deployment", "name", "", "Name of a deployment in the same namespace.", dependency.deployment, parts::name_as_text;
        "condition", "`completed`, `running`", "`completed`", "Required state: a completed job, or a running worker.", dependency.condition;
    }
    SCHEDULE(schedule: Schedule) "Schedule" "The short form is the value of `cron`. Write it in quotes. Each run gets its time in `RING_SCHEDULED_TIME`." {
        "cron", "text such as `30 2 * * *`, `@daily`", "", "Minute, hour, day, month and weekday. With six fields, the first one is the second.", schedule.cron;
        "timezone", "text such as `Europe/Paris`", "`UTC`", "IANA name of the time zone.", schedule.timezone;
        "overlap", "`skip`, `allow`, `replace`, `queue`", "`skip`", "Reaction to an earlier run that has not ended: skip the new run, run both, stop the earlier run, or wait.", schedule.overlap;
        "catch_up", "duration", "`1h`", "After an outage, the latest missed run starts if it is not older than this.", schedule.catch_up;
        "keep", "1 to 1000", "10", "Number of finished runs to keep.", schedule.keep;
    }
    CONCURRENCY(concurrency: Concurrency) "Concurrency" "The short form is the name of the group." {
        "group", "name", "", "Each namespace has its own groups.", concurrency.group;
        "limit", "1 to 10000", "1", "Maximum number of jobs of the group that run together.", concurrency.limit;
    }
    GPU_REQUEST(request: GpuFields) "GPU request" "The form of Compose. ring adds the counts of all requests." {
        "count", "0 to 64", "", "Number of GPUs.", request.count, container::gpu_count;
        "driver", "`nvidia`", "none", "Has no effect.", request.driver;
    }
    DEVICE(device: DeviceFields) "Device" "A device of the node. The short form is `SOURCE:DESTINATION:PERMISSIONS`. Only the source is required." {
        "source", "absolute path", "", "Path on the node.", device.source;
        "destination", "absolute path", "the source", "Path in the instance.", device.destination;
        "target", "absolute path", "none", "The name of `destination` in Compose.", device.target;
        "permissions", "text", "`rwm`", "Allowed access: `r` (read), `w` (write) and `m` (create device files).", device.permissions;
    }
    ULIMIT(ulimit: Ulimit) "Ulimit" "-1 means no limit." {
        "soft", "integer", "", "Initial limit, at most `hard`.", ulimit.soft, container::limit;
        "hard", "integer", "", "Highest limit that the process can set.", ulimit.hard, container::limit;
    }
}
