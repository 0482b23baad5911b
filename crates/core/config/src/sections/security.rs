//! Access of instances to this host.

use ring_types::SecurityLevel;

use crate::key::key;
use crate::section::section;

section! {
    /// `[server.security]`
    #[serde(deny_unknown_fields)]
    pub struct SecuritySection {
        default_level: Option<SecurityLevel> =>
            key(
                "[security level](security-model.md#security-levels) of namespaces without their own level; set it on all \
                 control nodes",
                r#""baseline""#,
            )
            .default("privileged for administrators, otherwise baseline");
        allowed_capabilities: Option<Vec<String>> =>
            key(
                "on nodes: if set, `cap_add` can contain only these capabilities, and privileged containers need `ALL`",
                r#"["NET_ADMIN"]"#,
            )
            .kind("list of capabilities");
        allowed_host_paths: Option<Vec<String>> =>
            key(
                "on control nodes: host paths, devices and NFS exports that every namespace may mount, regardless of its \
                 level; on nodes: if set, instances can mount only these host paths, and symbolic links cannot lead outside \
                 them",
                r#"["/srv/data"]"#,
            )
            .kind("list of `/path` and `server:/path`");
    }
}
