//! Common functions for configs, secrets and volumes. Access to them depends on their namespace.

use std::fmt::Display;
use std::sync::Arc;

use ring_api::errors::ErrorCode;
use ring_api::query;
use ring_state::{Config, Secret, State, Volume};
use ring_types::Name;

use crate::auth::{Caller, Resource, Verb};
use crate::error::{ApiError, Result};

/// An object with a name in a namespace.
pub(super) trait Namespaced {
    /// The error code for a missing object.
    const NOT_FOUND: ErrorCode;

    /// Namespace and name.
    fn full_name(&self) -> (&Name, &Name);
}

impl Namespaced for Config {
    const NOT_FOUND: ErrorCode = ErrorCode::ConfigNotFound;

    fn full_name(&self) -> (&Name, &Name) {
        (&self.namespace, &self.name)
    }
}

impl Namespaced for Secret {
    const NOT_FOUND: ErrorCode = ErrorCode::SecretNotFound;

    fn full_name(&self) -> (&Name, &Name) {
        (&self.namespace, &self.name)
    }
}

impl Namespaced for Volume {
    const NOT_FOUND: ErrorCode = ErrorCode::VolumeNotFound;

    fn full_name(&self) -> (&Name, &Name) {
        (&self.namespace, &self.name)
    }
}

/// The visible objects, sorted by namespace and name. The query can select namespaces.
pub(super) fn list<'a, T: Namespaced>(all: impl Iterator<Item = &'a Arc<T>>, caller: &Caller, query: &str) -> Vec<&'a T> {
    let is_selected = namespace_filter(caller.clone(), query);
    let is_visible = |object: &&'a T| is_selected(object.full_name().0);
    let mut found: Vec<&'a T> = all.map(AsRef::as_ref).filter(is_visible).collect();
    found.sort_by_key(|object| object.full_name());
    found
}

/// Returns the object if the caller may access it.
pub(super) fn find_visible<'a, T: Namespaced>(found: Option<&'a Arc<T>>, caller: &Caller, id: impl Display) -> Result<&'a T> {
    let missing = || ApiError::not_found(T::NOT_FOUND, &id);
    let found: &T = found.ok_or_else(missing)?;
    if caller.may_access_namespace(found.full_name().0) {
        Ok(found)
    } else {
        Err(missing().with_denied_namespace(found.full_name().0))
    }
}

/// Fails if the caller may not create objects in the namespace. A missing namespace is created too, which needs its own
/// permission.
pub(super) fn check_create(caller: &Caller, state: &State, namespace: &Name) -> Result<()> {
    caller.require_namespace(namespace)?;
    if state.namespace(namespace).is_some() { Ok(()) } else { caller.require(Verb::Write, Resource::Namespaces) }
}

/// Fails if the caller may not delete the object. A repeated request can find it already deleted, and must get its first reply
/// again. So a missing object is no error here, and the commit decides.
pub(super) fn check_delete<T: Namespaced>(found: Option<&Arc<T>>, caller: &Caller, id: impl Display) -> Result<()> {
    match found {
        Some(_) => find_visible(found, caller, id).map(drop),
        None if caller.token.namespaces.is_empty() => Ok(()),
        None => Err(ApiError::not_found(T::NOT_FOUND, id)),
    }
}

/// Selects the namespaces that the query requests and the caller may access.
pub(super) fn namespace_filter(caller: Caller, query: &str) -> impl Fn(&Name) -> bool + Send + use<> {
    let wanted = query::namespaces(query);
    move |name: &Name| caller.may_access_namespace(name) && (wanted.is_empty() || wanted.iter().any(|one| one == name.as_str()))
}
