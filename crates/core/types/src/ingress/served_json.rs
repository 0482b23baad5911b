//! The form of a route on the socket of an ingress process.
//!
//! An ingress process outlives the upgrade of its agent, and ignores unknown fields. So a route with rules or with TLS to instances
//! has its targets in the same field as its rules: a process that cannot read the rules answers with 503.

use serde::{Deserialize, Serialize};

use super::{Backend, Route, ServedAuthority, ServedCanary, ServedRoute, ServedRules};
use crate::Name;

#[derive(Serialize, Deserialize)]
pub(super) struct WrittenRoute {
    route: Route,
    namespace: Name,
    deployment: Name,
    backends: Vec<Backend>,
    #[serde(default)]
    canary: Option<ServedCanary>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    guarded: Option<Guarded>,
}

#[derive(Serialize, Deserialize)]
struct Guarded {
    redirect: Option<String>,
    backends: Vec<Backend>,
    canary: Option<ServedCanary>,
    authorities: Vec<ServedAuthority>,
    rules: ServedRules,
}

impl From<ServedRoute> for WrittenRoute {
    fn from(served: ServedRoute) -> Self {
        let is_guarded = served.is_guarded();
        let ServedRoute { mut route, namespace, deployment, backends, canary, authorities, rules } = served;
        if !is_guarded {
            return Self { route, namespace, deployment, backends, canary, guarded: None };
        }
        let guarded = Some(Guarded { redirect: route.redirect.take(), backends, canary, authorities, rules });
        Self { route, namespace, deployment, backends: Vec::new(), canary: None, guarded }
    }
}

impl From<WrittenRoute> for ServedRoute {
    fn from(WrittenRoute { route, namespace, deployment, backends, canary, guarded }: WrittenRoute) -> Self {
        match guarded {
            None => Self { backends, canary, ..Self::new(route, namespace, deployment) },
            Some(Guarded { redirect, backends, canary, authorities, rules }) => {
                Self { route: Route { redirect, ..route }, namespace, deployment, backends, canary, authorities, rules }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::InstanceId;
    use crate::ingress::{BackendTls, Logins, RouteProtocol};

    /// The fields without the rules.
    #[derive(Deserialize)]
    struct Unguarded {
        route: Route,
        backends: Vec<Backend>,
    }

    #[test]
    fn a_reader_that_ignores_the_rules_finds_no_target_of_a_guarded_route() {
        let name = Name::new("web").unwrap();
        let (instance, address) = (InstanceId(uuid::Uuid::nil()), "10.0.0.1:80".parse().unwrap());
        let backend =
            Backend { instance, address, protocol: RouteProtocol::Http, proxy_protocol: false, tls: None, is_primary: false };
        let route = Route { redirect: Some("https://a.test".into()), ..Route::default() };
        let public = ServedRoute { backends: vec![backend.clone()], ..ServedRoute::new(route, name.clone(), name.clone()) };
        let rules = ServedRules { logins: vec![Logins::none(name, "users".into())], ..ServedRules::default() };
        let protected = ServedRoute { rules, ..public.clone() };
        let encrypted = ServedRoute { backends: vec![Backend { tls: Some(BackendTls::default()), ..backend }], ..public.clone() };
        for (served, is_visible) in [(public, true), (protected, false), (encrypted, false)] {
            let text = serde_json::to_string(&served).unwrap();
            assert_eq!(serde_json::from_str::<ServedRoute>(&text).unwrap(), served);
            let old: Unguarded = serde_json::from_str(&text).unwrap();
            assert_eq!((old.route.redirect.is_some(), !old.backends.is_empty()), (is_visible, is_visible));
        }
    }
}
