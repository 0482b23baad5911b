//! Requests for the certificates of routes.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{Certificate, RevisionReply};
use ring_state::{Command, IngressCommand, IssuedCertificate};
use ring_types::{Span, Timestamp};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::namespaced::namespace_filter;
use crate::auth::{Caller, Resource, Verb};
use crate::body::{Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, clock, view};

/// The renewal of a younger certificate needs `cluster:write`, because all namespaces share the quota of the ACME account.
const MIN_RENEWAL_AGE: Span = Span::seconds(86_400);

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_certificates), routes!(renew_certificate)]
}

/// The certificates for the routes of the visible namespaces.
#[utoipa::path(get, path = "/certificates", tag = "ingress", params(("namespace[]" = Option<Vec<String>>, Query)),
    responses((status = 200, body = Vec<Certificate>)))]
async fn list_certificates(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    Query(query): Query,
) -> Result<Json<Vec<Certificate>>> {
    view::certificates(app.secret.clone(), view.state, namespace_filter(caller, &query)).await.map(Json)
}

/// Requests a new certificate from the ACME service. The reply does not wait for the order.
#[utoipa::path(post, path = "/certificates/{host}/renew", tag = "ingress", params(("host" = String, Path)),
    responses((status = 200, body = RevisionReply)))]
async fn renew_certificate(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    request: RequestContext,
    Id(host): Id<String>,
) -> Result<Json<RevisionReply>> {
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    let not_found =
        || ApiError::new(ErrorCode::ObjectNotFound, format!("certificate '{host}' not found")).hint("see: ring certificate list");
    let found = view.state.tls_host(&host).ok_or_else(not_found)?;
    if !caller.may_access_namespace(&found.namespace) {
        return Err(not_found().with_denied_namespace(&found.namespace));
    }
    let impossible = |reason: &str| ApiError::new(ErrorCode::ObjectState, format!("cannot renew certificate '{host}': {reason}"));
    if let Some(secret) = &found.secret {
        return Err(impossible("it comes from a secret").hint(&view::replace_certificate_step(&found.namespace, secret)));
    }
    if view.state.ingress_nodes().next().is_none() {
        return Err(impossible("no node has the ingress role").hint("run: ring ingress enable NODE"));
    }
    if let Err(problem) = view.state.certificate_zone(&host, &found.namespace) {
        return Err(impossible(&problem.message).hint(&problem.next_step));
    }
    let issued = view.state.certificate(&host).and_then(|stored| stored.issued.as_ref());
    if issued.is_some_and(|issued| is_fresh(issued, clock::now())) && !caller.has_permission(Verb::Write, Resource::Cluster) {
        let hint = "wait until it is one day old, or ask a user with the permission cluster:write";
        return Err(impossible("it is valid and less than one day old").hint(hint));
    }
    let done = app.commit(&request, Command::Ingress(IngressCommand::RenewCertificate { host: found.host })).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}

fn is_fresh(issued: &IssuedCertificate, now: Timestamp) -> bool {
    now < issued.not_after && now.since(issued.not_before) < MIN_RENEWAL_AGE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_fresh_for_one_day_or_until_its_expiry() {
        let hour = |hours: i64| Timestamp(hours * 3_600_000);
        for (end, now, expected) in [(2000, 9, true), (2000, 33, true), (2000, 34, false), (16, 15, true), (16, 16, false)] {
            let (chain, issuer, directory) = Default::default();
            let issued = IssuedCertificate { chain, issuer, directory, not_before: hour(10), not_after: hour(end) };
            assert_eq!(is_fresh(&issued, hour(now)), expected, "end {end}, now {now}");
        }
    }
}
