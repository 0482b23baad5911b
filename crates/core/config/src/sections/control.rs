//! The work of a control node: reconciliation, members, upgrades and webhooks.

use std::path::PathBuf;

use ring_types::Span;

use crate::key::key;
use crate::section::section;
use crate::values::span;

section! {
    /// `[server.scheduler]`
    #[derive(Copy)]
    pub struct SchedulerSection {
        #[serde(deserialize_with = "span")]
        interval: Option<Span> =>
            key("interval of full reconciliations", r#""10s""#)
                .default("30s")
                .warn_unless(is_not_zero, "ring uses the default; write a longer time, or remove the key");
    }
}

section! {
    /// `[server.members]`
    #[derive(Copy)]
    pub struct MembersSection {
        #[serde(deserialize_with = "span")]
        remove_dead_after: Option<Span> =>
            key(
                "time without contact to the leader after which a control node is removed from the cluster, if the others \
                 keep a quorum; set it on all control nodes",
                r#""24h""#,
            )
            .kind("duration, or seconds; 10 s or more")
            .default("never");
    }
}

section! {
    /// `[server.upgrade]`
    #[derive(Copy)]
    pub struct UpgradeSection {
        hold: bool =>
            key(
                "refuse to start a program with a new data format, so that the way back to the previous one stays open; set it \
                 on all control nodes",
                "true",
            )
            .default("false");
    }
}

section! {
    /// `[server.webhooks]`
    pub struct WebhooksSection {
        allow_local: bool =>
            key("allow webhooks to loopback addresses of the control node; set it on all control nodes", "true").default("false");
        ca_file: Option<PathBuf> =>
            key(
                "PEM file with certificate authorities that HTTPS webhooks trust in addition to those of the host; set it \
                 on all control nodes",
                r#""/etc/ring/ca.pem""#,
            );
    }
}

fn is_not_zero(time: &str) -> bool {
    time != "0" && time.parse::<Span>().ok() != Some(Span::ZERO)
}
