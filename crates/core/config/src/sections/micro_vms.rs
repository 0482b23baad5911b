//! The runtime for micro-VMs. Its driver checks the values, and an invalid one prevents the start of the agent.

use std::path::PathBuf;

use crate::key::key;
use crate::section::{Nested, section};
use crate::values::word_or_bool;

section! {
    /// `[server.runtime.cloud_hypervisor]`
    pub struct CloudHypervisorSection {
        enabled: Option<bool> => key("use Cloud Hypervisor", "true").default("if found");
        binary_path: Option<PathBuf> =>
            key("path of Cloud Hypervisor", r#""/usr/local/bin/cloud-hypervisor""#).default("from PATH");
        firmware_path: Option<PathBuf> => key("firmware that boots disk images", r#""/opt/ring/firmware.fd""#);
        kernel_path: Option<PathBuf> =>
            key("kernel for direct boot: for OCI images, and for disk images if there is no firmware", r#""/opt/ring/vmlinux""#).default("for OCI images, an installed kernel");
        kernel_cmdline: String => key("additional kernel arguments, at most 1,024 bytes", r#""mitigations=off""#);
        kernel_modules: Vec<PathBuf> =>
            key(
                "modules of `kernel_path`, in any order, that are loaded before an OCI image starts; a kernel in /boot needs no list",
                r#"["/opt/ring/virtiofs.ko"]"#,
            );
        virtiofsd_path: Option<PathBuf> =>
            key("path of `virtiofsd`, which shares volumes and bind mounts with guests", r#""/usr/libexec/virtiofsd""#)
                .default("from PATH, else the usual directories");
        socket_dir: Option<PathBuf> => key("directory for the VMM sockets", r#""/run/ring""#).default("in the data directory");
        #[serde(deserialize_with = "word_or_bool")]
        seccomp: Option<String> =>
            key("system call filter of the VMM", r#""log""#).kind("`true`, `false` or `log`").default("true");
        network: GuestNetworkSection => Nested;
        images: GuestImagesSection => Nested;
    }
}

section! {
    /// `[server.runtime.cloud_hypervisor.network]`
    #[serde(deny_unknown_fields)]
    pub struct GuestNetworkSection {
        enabled: Option<bool> =>
            key("give guests a network; without it, they cannot publish ports or open connections", "false").default("true");
        address_range: Option<String> =>
            key(
                "range of guest addresses, with four addresses for each guest; a change has no effect while there are \
                 instances",
                r#""10.99.0.0/16""#,
            )
            .kind("private IPv4 network, from /8 to /30")
            .default("the first unused one of a few private networks");
        dns: Option<Vec<String>> =>
            key("name servers of the guests", r#"["192.0.2.53"]"#)
                .kind("list of IPv4 addresses, at most 3")
                .default("name servers of the host that guests can reach");
    }
}

section! {
    /// `[server.runtime.cloud_hypervisor.images]`
    #[serde(deny_unknown_fields)]
    pub struct GuestImagesSection {
        engine: Option<String> =>
            key(
                "Docker engine whose images have priority over registries; with `none`, all images come from registries",
                r#""none""#,
            )
            .kind("address, or `none`")
            .default("server.runtime.docker.host");
        plain_http: Vec<String> =>
            key("registries without TLS, in addition to those on loopback", r#"["registry.lan:5000"]"#)
                .kind("list of `host:port`");
        max_size: Option<String> =>
            key("maximum total size of the files of one image", r#""8Gi""#).kind("bytes, or a size like `8Gi`").default("32Gi");
    }
}
