//! The reasons why keys of Compose have no equivalent.

/// The reason for a top-level key.
pub(super) fn top_level(key: &str) -> String {
    match key {
        "networks" => "the instances of a namespace share one network, and there are no other networks".to_owned(),
        "include" => WRITE_ONE_FILE.to_owned(),
        _ => format!("ring has no equivalent of {key}"),
    }
}

const WRITE_ONE_FILE: &str = "ring reads only this file: write a complete one with docker compose config, and convert it";

/// The reason for a key of a service.
pub(super) fn service(key: &str) -> String {
    let reason = match key {
        "extends" => WRITE_ONE_FILE,
        "container_name" | "hostname" | "domainname" => "other instances on the same host find it by the name of its deployment",
        "expose" => "instances of a namespace reach all ports of each other on the same host, so this key is not needed",
        "networks" => "the instances of a namespace share one network, without aliases or fixed addresses",
        "links" | "external_links" => "instances of a namespace find each other by the name of the deployment on the same host",
        "logging" => "ring stores the output itself: read it with ring deployment logs NAME",
        "working_dir" => "ring uses the working directory of the image: write cd into the command, or change the image",
        "tty" | "stdin_open" | "attach" => "a terminal is only available for ring deployment exec -it NAME COMMAND",
        "develop" => "ring does not watch files: apply the manifest after a change",
        "platform" => "write placement.constraints with a label of the nodes",
        "stop_signal" => "ring always stops an instance with SIGTERM",
        "device_cgroup_rules" => "write each device into devices",
        "runtime" => "ring uses the default runtime of the engine: for GPUs, write gpus",
        "init" => "ring starts the program of the image directly: use an image with an init process",
        "volumes_from" => "write the volumes of the other service into this deployment",
        "annotations" => "write labels",
        _ => return format!("ring has no equivalent of {key}"),
    };
    reason.to_owned()
}

/// The reason for a key below `deploy`.
pub(super) fn deploy(key: &str) -> String {
    let reason = match key {
        "update_config" | "rollback_config" => {
            "ring updates one instance at a time unless you set update, and returns to the old version after a failure"
        }
        "labels" => "ring has only labels of the deployment: write them to labels",
        "endpoint_mode" => "ring has no virtual addresses: use the address of a node and a published port",
        _ => return format!("ring has no equivalent of {key}"),
    };
    reason.to_owned()
}
