//! The runtimes on this host.

use ring_types::Memory;

use super::micro_vms::CloudHypervisorSection;
use crate::key::key;
use crate::section::{Nested, section};
use crate::values::namespaced_names;

section! {
    /// `[server.runtime]`
    pub struct RuntimeSection {
        docker: DockerSection => Nested;
        podman: DockerSection => Nested;
        process: ProcessSection => Nested;
        cloud_hypervisor: CloudHypervisorSection => Nested;
    }
}

section! {
    /// `[server.runtime.docker]` and `[server.runtime.podman]`
    pub struct DockerSection {
        enabled: Option<bool> => key("use this engine", "true").default("if found");
        host: Option<String> =>
            key("address of the engine", r#""unix:///run/engine.sock""#)
                .default("unix:///var/run/docker.sock")
                .default_in("podman", "socket of the user, else of the system")
                .warn_unless(is_engine_address, "write unix:///PATH or tcp://HOST:PORT");
        log_max_size: Option<Memory> =>
            key("maximum size of one log file of a container; `0` uses the settings of the engine", r#""20Mi""#).default("10Mi");
        log_max_files: Option<u32> =>
            key("number of log files that a container keeps", "5")
                .kind("integer, 1 or more")
                .default("3")
                .warn_unless(|files| files != "0", "ring keeps one file; write 1 or more");
        #[serde(deserialize_with = "namespaced_names")]
        external_volumes: Vec<String> =>
            key(
                "volumes whose data is in the existing volume `NAME` of the engine; ring never creates or deletes these \
                 volumes",
                r#"["production/db-data"]"#,
            )
            .kind("list of `NAMESPACE/NAME`");
    }
}

section! {
    /// `[server.runtime.process]`
    #[derive(Copy)]
    #[serde(deny_unknown_fields)]
    pub struct ProcessSection {
        enabled: Option<bool> =>
            key("use the built-in process runtime; drain the node before you set `false`", "false").default("true");
    }
}

fn is_engine_address(address: &str) -> bool {
    ["unix://", "tcp://", "http://"].iter().any(|scheme| address.strip_prefix(scheme).is_some_and(|rest| !rest.is_empty()))
}
