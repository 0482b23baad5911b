//! The clusters that a user can select.

use std::path::PathBuf;

use ring_api::API_PORT;
use ring_api::client::{BY_HOST, Hosts, Trust};
use ring_types::Name;

use crate::key::key;
use crate::section::{Nested, section};
use crate::values::port;

section! {
    /// `[contexts.NAME]`
    pub struct ContextSection {
        current: bool => key("whether this is the current context", "true").default("false");
        host: String =>
            key(
                "control nodes, comma separated; `RING_HOST` has priority; with `0.0.0.0`, the first `ring server start` \
                 listens on all addresses",
                r#""10.0.0.1,10.0.0.2""#,
            )
            .default("127.0.0.1")
            .warn_unless(is_host_list, "write HOST, HOST:PORT or a URL, and separate several with commas");
        namespace: Option<Name> =>
            key(
                "namespace of new objects that name none; `-n` has priority; `ring context set-namespace` sets this key",
                r#""shop""#,
            )
            .default("default");
        api: ApiSection => Nested;
    }
}

section! {
    /// The keys `api` of a context.
    pub struct ApiSection {
        scheme: String = BY_HOST.to_owned() =>
            key("scheme of addresses without a scheme; `auto` means `http` on loopback and `https` elsewhere", r#""https""#)
                .kind("`auto`, `http` or `https`")
                .default("auto")
                .warn_unless(|scheme| [BY_HOST, "http", "https"].contains(&scheme), "write auto, http or https");
        #[serde(deserialize_with = "port")]
        port: u16 = API_PORT => key("port of addresses without a port", "4040").default("3030");
        ca_fingerprint: Option<String> =>
            key(
                "SHA-256 fingerprints of the trusted certificate authorities, comma separated; `ring login` sets this key; \
                 `RING_CA_FINGERPRINT` has priority",
                r#""ab12ab12ab12ab12ab12ab12ab12ab12ab12ab12ab12ab12ab12ab12ab12ab12""#,
            )
            .warn_unless(|list| Trust::pinned(list).is_ok(), "copy the fingerprint that a control node prints at its start");
        ca_file: Option<PathBuf> =>
            key("PEM file with the trusted certificate authorities; `RING_CA_FILE` has priority", r#""/etc/ring/ca.pem""#);
    }
}

impl ContextSection {
    /// Creates a context for these control nodes.
    pub fn at(host: String, api: ApiSection) -> Self {
        Self { current: false, host, namespace: None, api }
    }
}

/// An empty text selects the default.
fn is_host_list(list: &str) -> bool {
    list.is_empty() || Hosts::parse(list, BY_HOST, API_PORT).is_ok()
}
