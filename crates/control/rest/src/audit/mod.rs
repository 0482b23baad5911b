//! The audit log: names of actions, callers, and records of requests without a command.
//!
//! A command carries its audit record in its own log entry. This module records the rest: requests that were rejected early,
//! reads of output, and commands in instances.
//!
//! The control node that served a request also writes the record to its own log, with the target `ring::audit`. The cluster keeps
//! only the newest records. Use the log to keep all of them.

mod action;
mod recorder;

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::{ConnectInfo, MatchedPath};
use axum::http::request::Parts;
use axum::http::{Extensions, Method, Uri};
use ring_state::{AuditContext, AuditObject, AuditRecord, AuditRefusal};
use ring_types::Name;

use super::auth::Caller;

pub(crate) use action::action_name;
pub use recorder::AuditRecorder;

/// The request data for an audit record. The data is copied for each request, but only formatted if a record is needed.
pub(crate) struct RequestInfo {
    from: Option<SocketAddr>,
    route: Option<MatchedPath>,
    caller: Option<Caller>,
    method: Method,
    uri: Uri,
}

impl RequestInfo {
    /// Copies the data of a request, with the caller if it is already known.
    pub(crate) fn new(extensions: &Extensions, method: &Method, uri: &Uri) -> Self {
        Self {
            from: extensions.get::<ConnectInfo<SocketAddr>>().map(|from| from.0),
            route: extensions.get().cloned(),
            caller: extensions.get().cloned(),
            method: method.clone(),
            uri: uri.clone(),
        }
    }

    /// The caller, address and action of the request.
    pub(crate) fn note(&self, served_by: &str) -> AuditContext {
        let note = AuditContext {
            address: self.from.map_or_default(|from| from.ip().to_canonical().to_string()),
            action: action_name(&self.method, self.route.as_ref().map_or("", MatchedPath::as_str)),
            ..AuditContext::for_system("", "", served_by)
        };
        match &self.caller {
            Some(caller) => caller.attribute(note),
            None => note,
        }
    }

    /// The record of a request that was rejected before it proposed a command.
    pub(crate) fn rejection_record(&self, served_by: &str, rejection: RejectedRequest) -> AuditRecord {
        let note = self.note(served_by);
        let objects = self.object(&note).into_iter().collect();
        let user = if note.user_id.is_none() { rejection.login_user.unwrap_or_default() } else { note.user.clone() };
        let note = AuditContext { user, ..note };
        AuditRecord { note, namespace: rejection.namespace, objects, more: 0, refused: Some(rejection.refusal), count: 1 }
    }

    /// The object in the path, with the id or name from the request.
    fn object(&self, note: &AuditContext) -> Option<AuditObject> {
        let segments = self.route.as_ref()?.as_str().split('/').zip(self.uri.path().split('/'));
        let is_fixed = |(pattern, _): &(&str, &str)| !pattern.starts_with('{');
        // The name of a release has several consecutive segments.
        let named: Vec<_> =
            segments.skip_while(is_fixed).take_while(|segment| !is_fixed(segment)).map(|(_, text)| text).collect();
        if named.is_empty() {
            return None;
        }
        let kind = note.action.split('.').next().unwrap_or_default();
        Some(AuditObject {
            kind: kind.to_owned(),
            name: String::new(),
            id: named.join("/").chars().take(200).collect(),
            outcome: String::new(),
        })
    }
}

/// The audit note of a running request.
pub(crate) fn request_note(parts: &Parts, served_by: &str) -> Arc<AuditContext> {
    Arc::new(RequestInfo::new(&parts.extensions, &parts.method, &parts.uri).note(served_by))
}

/// The record of a permitted request that commits no other log entry.
pub(crate) fn allowed_record(note: &AuditContext, namespace: Option<&Name>, object: Option<AuditObject>) -> AuditRecord {
    let (note, namespace) = (note.clone(), namespace.cloned());
    AuditRecord { note, namespace, objects: object.into_iter().collect(), more: 0, refused: None, count: 1 }
}

/// The audit data of an error reply: code, message, and the namespace that the caller may not access.
#[derive(Clone, Debug)]
pub(crate) struct RejectedRequest {
    pub(crate) refusal: AuditRefusal,
    pub(crate) namespace: Option<Name>,
    /// The existing user name of a failed login.
    pub(crate) login_user: Option<String>,
}
