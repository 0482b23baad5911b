//! Selects the namespaces of a list request.

use ring_api::query;
use ring_types::Name;

use crate::auth::Caller;

/// Selects the namespaces that the query requests and the caller may access.
pub(super) fn namespace_filter(caller: Caller, query: &str) -> impl Fn(&Name) -> bool + Send + use<> {
    let wanted = query::namespaces(query);
    move |name: &Name| caller.may_access_namespace(name) && (wanted.is_empty() || wanted.iter().any(|one| one == name.as_str()))
}
