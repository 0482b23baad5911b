//! Requests for the certificates of routes.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{Certificate, RevisionReply};
use ring_state::{Command, IngressCommand};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::namespaced::namespace_filter;
use crate::auth::Caller;
use crate::body::{Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, view};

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
    let done = app.commit(&request, Command::Ingress(IngressCommand::RenewCertificate { host: found.host })).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}
