//! Reads the audit log of a namespace or of the cluster.

use ring_api::errors::ErrorCode;
use ring_api::model::{self, AuditOutcome};
use ring_api::query::AuditQuery;
use ring_state::{AuditEntry, State};
use ring_types::Name;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::auth::Caller;
use crate::body::{Id, Json};
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, view};

/// Number of records without `limit`.
const DEFAULT: u32 = 100;

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(get_namespace_audit), routes!(get_cluster_audit)]
}

/// Audit log of a namespace, oldest record first. The log remains after the namespace is deleted.
#[utoipa::path(get, path = "/namespaces/{name}/audit", tag = "namespaces",
    params(("name" = String, Path), ("limit" = Option<u32>, Query, minimum = 1, maximum = 1000),
        ("since" = Option<String>, Query), ("user" = Option<String>, Query),
        ("action" = Option<String>, Query), ("outcome" = Option<String>, Query)),
    responses((status = 200, body = Vec<model::AuditEntry>), (status = 404, body = ring_api::problem::Problem)))]
async fn get_namespace_audit(
    caller: Caller,
    view: StateView,
    Id(name): Id<Name>,
    Query(query): Query,
) -> Result<Json<Vec<model::AuditEntry>>> {
    caller.require_namespace(&name)?;
    let in_namespace = |entry: &AuditEntry| entry.record.namespace.as_ref() == Some(&name);
    let found = newest(&view.state, &caller, &AuditQuery::parse(&query)?, in_namespace);
    // The audit log can contain records of a deleted namespace.
    if found.is_empty() && view.state.namespace(&name).is_none() {
        return Err(ApiError::not_found(ErrorCode::NamespaceNotFound, &name));
    }
    Ok(Json(found))
}

/// Audit log of the cluster and of all visible namespaces, oldest record first.
#[utoipa::path(get, path = "/cluster/audit", tag = "cluster",
    params(("limit" = Option<u32>, Query, minimum = 1, maximum = 1000),
        ("since" = Option<String>, Query), ("user" = Option<String>, Query),
        ("action" = Option<String>, Query), ("outcome" = Option<String>, Query)),
    responses((status = 200, body = Vec<model::AuditEntry>)))]
async fn get_cluster_audit(caller: Caller, view: StateView, Query(query): Query) -> Result<Json<Vec<model::AuditEntry>>> {
    let is_visible = |entry: &AuditEntry| match &entry.record.namespace {
        Some(namespace) => caller.may_access_namespace(namespace),
        None => caller.token.namespaces.is_empty(),
    };
    Ok(Json(newest(&view.state, &caller, &AuditQuery::parse(&query)?, is_visible)))
}

/// The newest matching records, oldest first.
fn newest(state: &State, caller: &Caller, query: &AuditQuery, of: impl Fn(&AuditEntry) -> bool) -> Vec<model::AuditEntry> {
    let recent = state.audit().rev().take_while(|entry| query.since.is_none_or(|since| entry.at >= since));
    let selected = recent.filter(|entry| of(entry) && matches_query(entry, query));
    let limit = query.limit.unwrap_or(DEFAULT) as usize;
    let mut found: Vec<_> = selected.take(limit).map(|entry| view::audit(state, entry, caller)).collect();
    found.reverse();
    found
}

fn matches_query(entry: &AuditEntry, query: &AuditQuery) -> bool {
    let record = &entry.record;
    let refused = if record.refused.is_some() { AuditOutcome::Refused } else { AuditOutcome::Allowed };
    // `RULE:` selects all actors of a trust rule.
    let is_user = |user: &String| *user == record.note.user || (user.ends_with(':') && record.note.user.starts_with(user));
    query.user.as_ref().is_none_or(is_user)
        && query.action.as_ref().is_none_or(|pattern| matches(&record.note.action, pattern))
        && query.outcome.is_none_or(|outcome| outcome == refused)
}

/// `secret.delete` matches only this action. `secret` and `secret.*` match all actions for secrets.
fn matches(action: &str, pattern: &str) -> bool {
    let family = pattern.strip_suffix(".*").unwrap_or(pattern);
    action == pattern || action.strip_prefix(family).is_some_and(|rest| rest.starts_with('.'))
}

#[cfg(test)]
mod tests {
    use super::matches;

    #[test]
    fn an_action_filter_matches_by_name_or_prefix() {
        assert!(
            matches("secret.delete", "secret.delete") && matches("secret.delete", "secret") && matches("secret.put", "secret.*")
        );
        assert!(!matches("secret.delete", "secret.put") && !matches("secretary.x", "secret") && !matches("secret.delete", "sec"));
    }
}
