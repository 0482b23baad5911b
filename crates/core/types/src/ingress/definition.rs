//! A route with all fields of the manifest.

use serde::{Deserialize, Serialize};

use super::{BackendTls, Route, RouteKey, RouteProtocol, RouteRules, RouteTls};
use crate::Span;

/// A route in a specification. [`Route`] is its released part, and describes the fields that both have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteDefinition {
    pub host: String,
    pub path: String,
    pub port: u16,
    pub protocol: RouteProtocol,
    pub listen: Option<u16>,
    pub tls: RouteTls,
    pub https_redirect: bool,
    pub redirect: Option<String>,
    pub strip_path: bool,
    pub proxy_protocol: bool,
    pub timeout: Span,
    #[serde(default, skip_serializing_if = "RouteRules::is_empty")]
    pub rules: RouteRules,
    /// The instances expect TLS. Without a server name, the ingress uses the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance_tls: Option<BackendTls>,
}

macro_rules! conversions {
    ($($field:ident),+) => {
        impl From<Route> for RouteDefinition {
            fn from(route: Route) -> Self {
                Self { $($field: route.$field,)+ rules: RouteRules::default(), instance_tls: None }
            }
        }

        impl From<RouteDefinition> for Route {
            fn from(route: RouteDefinition) -> Self {
                Self { $($field: route.$field),+ }
            }
        }
    };
}

conversions! { host, path, port, protocol, listen, tls, https_redirect, redirect, strip_path, proxy_protocol, timeout }

impl Default for RouteDefinition {
    fn default() -> Self {
        Route::default().into()
    }
}

impl RouteDefinition {
    /// The requests or connections that the route receives.
    pub fn key(&self) -> RouteKey {
        RouteKey::new(self.listen, &self.host, &self.path)
    }

    /// The secrets without which the route forwards no request, each with its field. The certificate is not among them.
    pub fn required_secrets(&self) -> impl Iterator<Item = (&String, &'static str)> {
        let authority = self.instance_tls.as_ref().and_then(|tls| tls.ca.as_ref());
        self.rules.basic_auth.iter().map(|name| (name, "basic_auth")).chain(authority.map(|name| (name, "instance_tls.ca")))
    }

    /// The names of all secrets of the route. Instances neither need nor receive them.
    pub fn secrets(&self) -> impl Iterator<Item = &String> {
        let certificate = if let RouteTls::Secret(name) = &self.tls { Some(name) } else { None };
        certificate.into_iter().chain(self.required_secrets().map(|(name, _)| name))
    }

    /// The TLS settings for the instances. A wildcard and an address are no server names.
    pub fn backend_tls(&self) -> Option<BackendTls> {
        let BackendTls { server_name, ca } = self.instance_tls.clone()?;
        let is_name = !self.host.starts_with('*') && self.host.parse::<std::net::IpAddr>().is_err();
        Some(BackendTls { server_name: server_name.or_else(|| is_name.then(|| self.host.clone())), ca })
    }
}
