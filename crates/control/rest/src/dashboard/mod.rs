//! The dashboard on one listener: its files, its cookie, and the addresses of the other dashboards.

mod cookie;
mod files;
mod peers;
mod sealed_token;

use std::net::SocketAddr;

pub(crate) use cookie::{CookieSession, has_header};
pub use files::DashboardFile;
pub(crate) use sealed_token::TokenSealer;

#[derive(Clone, Debug, Default)]
pub struct DashboardSettings {
    /// The files below `/ui/`. Without files, the dashboard is disabled.
    pub files: Vec<DashboardFile>,
    /// The unchecked address for browsers. `None`: they use the address of the REST API.
    pub listen_address: Option<String>,
}

impl DashboardSettings {
    /// The configured address, if the dashboard needs another listener than the REST API at `api`.
    pub fn separate_address(&self, api: SocketAddr) -> Option<&str> {
        self.listen_address.as_deref().filter(|text| !self.files.is_empty() && text.parse::<SocketAddr>() != Ok(api))
    }
}

/// The purpose of a listener.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ListenerRole {
    /// The address of the REST API.
    Api,
    /// The separate address of the dashboard.
    Dashboard,
}

/// The dashboard on one listener.
pub(crate) struct Dashboard {
    files: Vec<DashboardFile>,
    role: ListenerRole,
    listen: SocketAddr,
    has_tls: bool,
    /// Whether browsers may use this listener. Otherwise cookies do not count, and the files need a token.
    pub(crate) serves_browsers: bool,
}

impl Dashboard {
    pub(crate) fn new(settings: &DashboardSettings, role: ListenerRole, listen: SocketAddr, has_tls: bool) -> Self {
        let is_selected = role == ListenerRole::Dashboard || settings.separate_address(listen).is_none();
        Self { files: settings.files.clone(), role, listen, has_tls, serves_browsers: is_selected && !settings.files.is_empty() }
    }
}
