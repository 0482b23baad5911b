//! Requests for the DNS zones of certificates.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use axum::extract::State as Shared;
use ring_api::model::{self, CreateDnsZone, ObjectReply, RevisionReply};
use ring_api::problem::Problem;
use ring_state::{Command, IngressCommand};
use ring_types::ingress::{DnsHook, DnsZone, normal_host};
use ring_types::{Name, Rule};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::auth::Caller;
use crate::body::{Body, Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::StateView;
use crate::{App, view};

const DNS_PORT: u16 = 53;

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_dns_zones, create_dns_zone), routes!(delete_dns_zone)]
}

/// The DNS zones that the visible namespaces may use.
#[utoipa::path(get, path = "/ingress/dns-zones", tag = "ingress", responses((status = 200, body = Vec<model::DnsZone>)))]
async fn list_dns_zones(caller: Caller, StateView { state, .. }: StateView) -> Json<Vec<model::DnsZone>> {
    let zones = state.dns_zones().iter().map(|zone| view::dns_zone(&state, zone, |name| caller.may_access_namespace(name)));
    Json(zones.filter(|zone| !zone.namespaces.is_empty()).collect())
}

/// Creates or replaces a DNS zone, and suspends the schedule of its hook. The leader tries its failed certificates again.
#[utoipa::path(post, path = "/ingress/dns-zones", tag = "ingress", request_body = CreateDnsZone,
    params(("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = model::DnsZone), (status = 409, body = Problem), (status = 422, body = Problem)))]
async fn create_dns_zone(
    Shared(app): Shared<App>,
    request: RequestContext,
    Body(body): Body<CreateDnsZone>,
) -> Result<Json<ObjectReply<model::DnsZone>>> {
    let zone = parse(&body)?;
    let command = IngressCommand::PutDnsZone { zone: zone.clone(), replace: body.replace };
    let (done, state) = app.commit_and_read(&request, Command::Ingress(command)).await?;
    Ok(Json(ObjectReply { object: view::dns_zone(&state, &zone, |_| true), revision: done.revision.0 }))
}

/// Deletes a DNS zone. Its certificates stay until they expire, and its hook stays.
#[utoipa::path(delete, path = "/ingress/dns-zones/{name}", tag = "ingress", params(("name" = String, Path)),
    responses((status = 200, body = RevisionReply), (status = 404, body = Problem)))]
async fn delete_dns_zone(Shared(app): Shared<App>, request: RequestContext, Id(name): Id<String>) -> Result<Json<RevisionReply>> {
    let done = app.commit(&request, Command::Ingress(IngressCommand::DeleteDnsZone { name: normal_host(&name) })).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}

fn parse(body: &CreateDnsZone) -> Result<DnsZone> {
    let hook = body
        .hook
        .split_once('/')
        .and_then(|(namespace, name)| Some(DnsHook { namespace: Name::new(namespace).ok()?, name: Name::new(name).ok()? }));
    let hook = hook.ok_or_else(|| invalid("hook", "write the job that changes the DNS records, as NAMESPACE/NAME"))?;
    let namespace = |text: &String| {
        Name::new(text).map_err(|error| invalid("namespaces", format!("a name {error}: write the name of each namespace")))
    };
    let namespaces = body.namespaces.iter().map(namespace).collect::<Result<BTreeSet<_>>>()?.into_iter().collect();
    let resolver = body.resolver.as_deref().map(|text| {
        let address = text.parse::<SocketAddr>().or_else(|_| text.parse::<IpAddr>().map(|ip| SocketAddr::new(ip, DNS_PORT)));
        address.map_err(|_| invalid("resolver", "write the address of a resolver, such as 192.0.2.53 or 192.0.2.53:5353"))
    });
    let zone = DnsZone { name: normal_host(&body.name), hook, namespaces, resolver: resolver.transpose()? };
    zone.check().map_err(|(field, message)| invalid(field, message))?;
    Ok(zone)
}

fn invalid(field: &str, message: impl Into<String>) -> ApiError {
    ApiError::violation(field, &format!("dns_zone.{field}"), Rule::Invalid, message)
}
