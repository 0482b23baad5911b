//! The configuration of the dashboard on a control node.

use crate::key::key;
use crate::section::section;

section! {
    /// `[server.dashboard]`
    pub struct DashboardSection {
        enabled: bool = true => key("serve the [dashboard](monitoring.md#dashboard) at `/ui/`", "false").default("true");
        // Any text is accepted, because an invalid address must not prevent the start.
        listen_address: Option<String> =>
            key(
                "separate address for browsers, which also serves the REST API; `server.tls` and `server.limits` apply; use \
                 the same port on all control nodes; an unusable address is an error in the log",
                r#""0.0.0.0:8443""#,
            )
            .kind("`IP:PORT`")
            .default("address of the REST API");
    }
}
