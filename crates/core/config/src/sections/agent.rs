//! The agent on this host.

use ring_types::{Memory, Span};

use crate::key::key;
use crate::section::section;
use crate::values::span;

section! {
    /// `[server.agent]`
    pub struct AgentSection {
        #[serde(deserialize_with = "span")]
        drain_on_stop: Option<Span> =>
            key("drain this node when its agent stops or its host shuts down; instances that remain after this time are stopped", r#""10m""#)
                .default("never");
        gpus: Option<Vec<String>> =>
            key(
                "[GPUs](runtimes.md#gpus-and-devices) that this node offers; without this key, the agent detects NVIDIA GPUs",
                r#"["/dev/dri/renderD128"]"#,
            )
            .kind("list of NVIDIA UUIDs or indexes, CDI names and device paths");
        kill_on_memory_stall: Option<bool> =>
            key("kill the instance that makes this host [stall for lack of memory](nodes.md#memory-pressure)", "false")
                .default("true");
        max_instances: Option<u32> =>
            key("highest number of instances on this node; further ones wait for another node", "110").default("no limit");
        min_free_disk: Option<Memory> =>
            key(
                "free space below which the node reports [disk pressure](nodes.md#disk-space); `\"0\"`: \
                 never",
                r#""20Gi""#,
            )
            .kind("size like `20Gi`")
            .default("5% of the disk, at most 5Gi");
    }
}
