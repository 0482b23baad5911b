//! Requests for the ingress role, the ingress settings and the list of routes.

use std::net::IpAddr;

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{self, ConfigureIngress, ObjectReply, SetIngressRole};
use ring_ca::route_secrets;
use ring_state::{Command, IngressCommand, ListedRoute};
use ring_types::ingress::{IngressSettings, IngressStatus, IpNet, PortSet};
use ring_types::{NodeId, Rule};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::namespaced::namespace_filter;
use crate::auth::{Caller, hide_foreign_names};
use crate::body::{Body, Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::ingress_reports::IngressReport;
use crate::state_view::{Query, StateView};
use crate::{App, ingress_reports, view};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(get_ingress, configure_ingress), routes!(set_ingress_role), routes!(list_routes)]
}

/// The ingress settings and the current state of all ingress nodes.
#[utoipa::path(get, path = "/ingress", tag = "ingress", responses((status = 200, body = model::Ingress)))]
async fn get_ingress(Shared(app): Shared<App>, caller: Caller, view: StateView) -> Json<model::Ingress> {
    let reports = ingress_reports::collect(&app, &view.state).await;
    let mut nodes: Vec<_> = reports.into_iter().map(view::ingress_node).collect();
    let mut settings = view::ingress_settings(&view.state);
    // These texts can name secrets and hosts of other namespaces.
    if !caller.token.namespaces.is_empty() {
        settings.acme_eab_secret = None;
        for node in nodes.iter_mut().filter(|node| node.answered && !node.problems.is_empty()) {
            node.problems = vec!["the node reports a problem; to read it, use a token for all namespaces".to_owned()];
        }
    }
    Json(model::Ingress { settings, nodes })
}

/// Changes the given ingress settings. After a change, the leader tries failed certificates again.
#[utoipa::path(put, path = "/ingress", tag = "ingress", request_body = ConfigureIngress,
    responses((status = 200, body = model::IngressSettings)))]
async fn configure_ingress(
    Shared(app): Shared<App>,
    request: RequestContext,
    Body(body): Body<ConfigureIngress>,
) -> Result<Json<ObjectReply<model::IngressSettings>>> {
    let settings = merged(app.store.read().await?.ingress_settings(), body)?;
    let (done, state) = app.commit_and_read(&request, Command::Ingress(IngressCommand::Configure(settings))).await?;
    Ok(Json(ObjectReply { object: view::ingress_settings(&state), revision: done.revision.0 }))
}

/// Completes the request with the current values, and checks the result.
fn merged(current: IngressSettings, body: ConfigureIngress) -> Result<IngressSettings> {
    let text = |new: Option<String>, old: Option<String>| new.or(old).filter(|text| !text.is_empty());
    let settings = IngressSettings {
        acme_directory: text(body.acme_directory, current.acme_directory),
        acme_email: text(body.acme_email, current.acme_email),
        acme_ca: text(body.acme_ca, current.acme_ca),
        acme_eab_key_id: text(body.acme_eab_key_id, current.acme_eab_key_id),
        acme_eab_secret: text(body.acme_eab_secret, current.acme_eab_secret),
        skip_dns_check: body.dns_check.map_or(current.skip_dns_check, |check| !check),
        trusted_proxies: match body.trusted_proxies {
            Some(texts) => texts.iter().map(|text| trusted_proxy(text)).collect::<Result<_>>()?,
            None => current.trusted_proxies,
        },
        proxy_protocol: body.proxy_protocol.unwrap_or(current.proxy_protocol),
        trusted_headers: body
            .trusted_headers
            .map_or(current.trusted_headers, |names| names.iter().map(|name| name.to_ascii_lowercase()).collect()),
        tcp_ports: ports("tcp_ports", body.tcp_ports.as_deref(), current.tcp_ports)?,
        takeover_ports: ports("takeover_ports", body.takeover_ports.as_deref(), current.takeover_ports)?,
    };
    settings.check().map_err(|(field, message)| invalid(field, message))?;
    Ok(settings)
}

fn ports(field: &str, new: Option<&str>, old: Option<PortSet>) -> Result<Option<PortSet>> {
    match new {
        None => Ok(old),
        Some("") => Ok(None),
        Some(text) => text.parse::<PortSet>().map(Some).map_err(|message| invalid(field, message)),
    }
}

fn trusted_proxy(text: &str) -> Result<IpNet> {
    let network = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    network.map(|network| network.trunc()).map_err(|_| {
        invalid("trusted_proxies", format!("'{text}' is invalid: write an address, or a network such as 10.0.0.0/24"))
    })
}

fn invalid(field: &str, message: impl Into<String>) -> ApiError {
    ApiError::violation(field, &format!("ingress.{field}"), Rule::Invalid, message)
}

/// Gives a node the ingress role, or removes the role. Ingress nodes receive the private keys of all routes.
#[utoipa::path(put, path = "/nodes/{id}/ingress", tag = "ingress", params(("id" = String, Path)),
    request_body = SetIngressRole, responses((status = 200, body = model::Node)))]
async fn set_ingress_role(
    Shared(app): Shared<App>,
    view: StateView,
    request: RequestContext,
    Id(id): Id<NodeId>,
    Body(body): Body<SetIngressRole>,
) -> Result<Json<ObjectReply<model::Node>>> {
    let not_found = || ApiError::not_found(ErrorCode::NodeNotFound, id);
    view.state.node(id).ok_or_else(not_found)?;
    let command = Command::Ingress(IngressCommand::SetRole { node: id, enabled: body.enabled });
    let (done, state) = app.commit_and_read(&request, command).await?;
    let node = state.node(id).ok_or_else(not_found)?;
    Ok(Json(ObjectReply { object: view::node(&state, node), revision: done.revision.0 }))
}

/// The routes of the visible namespaces.
#[utoipa::path(get, path = "/routes", tag = "ingress", params(("namespace[]" = Option<Vec<String>>, Query)),
    responses((status = 200, body = Vec<model::ListedRoute>)))]
async fn list_routes(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    Query(query): Query,
) -> Json<Vec<model::ListedRoute>> {
    let is_visible = namespace_filter(caller.clone(), &query);
    let visible = view.state.route_list().into_iter().filter(|route| is_visible(&route.namespace));
    let unusable_secret = |listed: &ListedRoute| {
        let (field, problem) = route_secrets::problem(&app.secret, &view.state, &listed.namespace, listed.route.as_ref()?)?;
        Some(format!("{field}: {problem}"))
    };
    let checked = visible.map(|listed| ListedRoute { problem: unusable_secret(&listed).or(listed.problem), ..listed });
    let mut routes: Vec<_> = checked.map(view::listed_route).collect();
    let has_tcp = routes.iter().any(|route| route.listen.is_some());
    let reports = if has_tcp { ingress_reports::collect(&app, &view.state).await } else { Vec::new() };
    for route in &mut routes {
        let problem = route.problem.as_ref().map(|problem| hide_foreign_names(&caller, problem, None));
        route.problem = problem.or_else(|| closed_port(&reports, route.listen?));
    }
    Json(routes)
}

/// Names a node that cannot open the port of a TCP route. A node without a problem may not have received the route yet.
fn closed_port(reports: &[IngressReport], port: u16) -> Option<String> {
    let is_closed = |status: &IngressStatus| !status.problems.is_empty() && status.listening.iter().all(|one| one.port() != port);
    let name = &reports.iter().find(|report| report.status.as_ref().is_ok_and(is_closed))?.node.name;
    Some(format!("ingress node '{name}' has not opened port {port}, which another program may use: see `ring ingress status`"))
}
