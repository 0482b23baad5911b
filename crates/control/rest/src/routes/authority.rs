//! Rotation of the certificate authority.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{AuthorityPhase, AuthorityRotation, RevisionReply};
use ring_api::query;
use ring_ca::pki::{Authority, PkiError, TrustStore};
use ring_state::{CaPhase, CaStep, Command, NewCa, State};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::App;
use crate::body::Json;
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::Query;

/// Highest number of missing hosts in a reply.
const NAMED: usize = 100;

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(rotate_certificate_authority)]
}

/// Rotates the certificate authority. Every host first trusts the new authority, then gets a new certificate, and then the old
/// authority is removed. With `force`, the current phase of a running rotation ends without the missing hosts. These hosts must
/// join again.
#[utoipa::path(post, path = "/cluster/ca/rotate", tag = "cluster", params(("force" = Option<bool>, Query)),
    responses((status = 200, body = RevisionReply), (status = 409, body = ring_api::problem::Problem)))]
async fn rotate_certificate_authority(
    Shared(app): Shared<App>,
    request: RequestContext,
    Query(query): Query,
) -> Result<Json<RevisionReply>> {
    let command = if query::flag(&query, "force")? {
        // The local copy can be outdated, so the phase comes from the current state.
        let state = app.store.read().await?;
        let rotation = state
            .ca_rotation()
            .ok_or_else(|| ApiError::new(ErrorCode::ObjectConflict, "no rotation of the certificate authority is running"))?;
        Command::StepCa(CaStep { rotation: rotation.id, phase: rotation.phase, force: true })
    } else {
        let next = Authority::create(app.cluster).map_err(ApiError::internal)?;
        let key_sealed = next.seal_key(&app.secret).map_err(ApiError::internal)?;
        Command::RotateCa(NewCa { certificate: next.certificate_pem().to_owned(), key_sealed })
    };
    let done = app.commit(&request, command).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}

/// The fingerprint of the signing authority, and the state of a running rotation.
pub(super) fn rotation_status(state: &State) -> Result<(String, Option<AuthorityRotation>)> {
    let fingerprint = |pem: &str| Ok::<_, PkiError>(TrustStore::from_pem(pem)?.fingerprints()[0].to_string());
    let signing = state.signing_authority().map(|(certificate, _)| fingerprint(certificate)).transpose();
    let signing = signing.map_err(ApiError::internal)?.unwrap_or_default();
    let Some(rotation) = state.ca_rotation() else { return Ok((signing, None)) };
    let (members, nodes) = state.unconfirmed_hosts();
    let members = members.iter().filter_map(|id| state.member(*id)).map(|member| member.name.to_string());
    let nodes = nodes.iter().filter_map(|id| state.node(*id)).map(|node| node.name.to_string());
    let missing: Vec<_> = members.chain(nodes).collect();
    let rotation_view = AuthorityRotation {
        phase: match rotation.phase {
            CaPhase::Trust => AuthorityPhase::Trust,
            CaPhase::Renew => AuthorityPhase::Renew,
        },
        next: fingerprint(&rotation.certificate).map_err(ApiError::internal)?,
        started_at: rotation.started_at,
        missing_count: missing.len() as u64,
        missing: missing.into_iter().take(NAMED).collect(),
    };
    Ok((signing, Some(rotation_view)))
}
