//! Requests for webhooks and their deliveries.

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State as Shared};
use ring_api::errors::ErrorCode;
use ring_api::model::{self, CreateWebhook, DeliveryState, ObjectReply, Redelivered, RevisionReply};
use ring_api::query;
use ring_ca::{ids, webhook_secrets};
use ring_state::{Channel, Command, HookCommand, NewWebhook, State, Webhook};
use ring_types::{DeliveryId, EventFilter, HookKind, Name, Rule, Violation, WebhookFormat, WebhookId};
use ring_webhooks::check_url;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::auth::Caller;
use crate::body::{Body, Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, view};

/// Longest secret in bytes.
const MAX_SECRET: usize = 1024;

fn find_webhook(state: &State, id: WebhookId) -> Result<&Webhook> {
    state.webhook(id).map(AsRef::as_ref).ok_or_else(|| ApiError::not_found(ErrorCode::WebhookNotFound, id))
}

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![
        routes!(list_webhooks, create_webhook),
        routes!(get_webhook, delete_webhook),
        routes!(test_webhook),
        routes!(list_deliveries),
        routes!(redeliver),
        routes!(redeliver_all),
    ]
}

/// Lists the webhooks, without their secrets.
#[utoipa::path(get, path = "/webhooks", tag = "webhooks", responses((status = 200, body = Vec<model::Webhook>)))]
async fn list_webhooks(view: StateView) -> Json<Vec<model::Webhook>> {
    let mut found: Vec<_> = view.state.webhooks().map(|webhook| view::webhook(&view.state, webhook)).collect();
    found.sort_by_key(|webhook| (webhook.created_at, webhook.id));
    Json(found)
}

/// One webhook, without its secret.
#[utoipa::path(get, path = "/webhooks/{id}", tag = "webhooks", params(("id" = String, Path)),
    responses((status = 200, body = model::Webhook)))]
async fn get_webhook(view: StateView, Id(id): Id<WebhookId>) -> Result<Json<model::Webhook>> {
    Ok(Json(view::webhook(&view.state, find_webhook(&view.state, id)?)))
}

/// Creates a webhook. Without a secret in the request, a new one is generated. Only this reply contains it.
#[utoipa::path(post, path = "/webhooks", tag = "webhooks", request_body = CreateWebhook,
    responses((status = 200, body = model::Webhook), (status = 422, body = ring_api::problem::Problem)))]
async fn create_webhook(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Body(body): Body<CreateWebhook>,
) -> Result<Json<ObjectReply<model::Webhook>>> {
    let state = app.store.read().await?;
    let Checked { url, shown_url, events, channel } = validate(&app, &state, &body)?;
    let id = WebhookId(ids::derive(request.0, "webhook"));
    let generated =
        (body.secret.is_none() && channel.format.is_none()).then(|| webhook_secrets::generate(&app.secret, request.0));
    let secret = body.secret.as_ref().or(generated.as_ref()).unwrap_or(&url);
    let build = |state: &State| {
        let (key, sealed) = webhook_secrets::seal(&app.secret, state, id, secret)?;
        let (url, events, channel, created_by) = (shown_url.clone(), events.clone(), channel.clone(), caller.actor());
        Ok(Command::Hook(HookCommand::Create(NewWebhook { id, url, events, channel, sealed, key, created_by })))
    };
    let done = app.commit_sealed(&request, &state, build).await?;
    let state = app.wait_applied(&done).await?;
    let mut object = view::webhook(&state, find_webhook(&state, id)?);
    object.secret = generated;
    Ok(Json(ObjectReply { object, revision: done.revision.0 }))
}

struct Checked {
    url: String,
    /// The address of a chat or a monitor is its password, so only its origin is stored as text.
    shown_url: String,
    events: Vec<EventFilter>,
    channel: Channel,
}

fn validate(app: &App, state: &State, body: &CreateWebhook) -> Result<Checked> {
    let mut violations = Vec::new();
    let url = check_url(&body.url, app.webhooks.allow_local);
    if let Err(reason) = &url {
        violations.push(Violation::new("url", "webhook.url", Rule::Invalid, reason.clone()));
    }
    let channel = check_channel(state, body, &mut violations);
    let mut events = Vec::new();
    for (i, text) in body.events.iter().enumerate() {
        match text.parse::<EventFilter>() {
            Ok(filter) => events.push(filter),
            Err(reason) => violations.push(Violation::new(format!("events[{i}]"), "webhook.events", Rule::Unknown, reason)),
        }
    }
    if body.secret.as_ref().is_some_and(|secret| secret.is_empty() || secret.len() > MAX_SECRET) {
        let message = format!("a secret must have 1 to {MAX_SECRET} bytes; without a secret, ring generates one");
        violations.push(Violation::new("secret", "webhook.secret", Rule::Length, message));
    }
    match channel.format {
        _ if !events.is_empty() => {}
        None => events.push(EventFilter::All),
        Some(WebhookFormat::Heartbeat) => {}
        Some(_) => events.push(EventFilter::Family(HookKind::ProblemOpened.family())),
    }
    events.sort_unstable();
    events.dedup();
    let url = url.ok().filter(|_| violations.is_empty()).ok_or_else(|| ApiError::invalid(violations))?;
    let shown_url = if channel.format.is_some() { url.origin().ascii_serialization() } else { url.to_string() };
    Ok(Checked { url: url.into(), shown_url, events, channel })
}

fn check_channel(state: &State, body: &CreateWebhook, violations: &mut Vec<Violation>) -> Channel {
    let mut reject =
        |field: &str, rule, message: String| violations.push(Violation::new(field, &format!("webhook.{field}"), rule, message));
    let format = body.format.as_deref().map(str::parse::<WebhookFormat>).transpose().unwrap_or_else(|reason| {
        reject("format", Rule::Unknown, reason);
        None
    });
    let mut channel = Channel { format: format.filter(|format| *format != WebhookFormat::Json), namespaces: Vec::new() };
    if let Some(format) = channel.format.filter(|_| body.secret.is_some()) {
        reject("secret", Rule::Ambiguous, format!("the format {format} has no signature: remove the secret"));
    }
    if channel.format == Some(WebhookFormat::Heartbeat) && !(body.events.is_empty() && body.namespaces.is_empty()) {
        reject("format", Rule::Ambiguous, "a heartbeat carries no events: remove the events and the namespaces".to_owned());
    }
    for text in &body.namespaces {
        // A mistyped namespace would hide all its alerts.
        match Name::new(text).ok().filter(|name| state.namespace(name).is_some()) {
            Some(name) => channel.namespaces.push(name),
            None => reject("namespaces", Rule::Unknown, format!("namespace '{text}' does not exist: see `ring namespace list`")),
        }
    }
    channel
}

/// Deletes a webhook with its pending deliveries and dead letters.
#[utoipa::path(delete, path = "/webhooks/{id}", tag = "webhooks", params(("id" = String, Path)),
    responses((status = 200, body = RevisionReply)))]
async fn delete_webhook(
    Shared(app): Shared<App>,
    request: RequestContext,
    Id(webhook): Id<WebhookId>,
) -> Result<Json<RevisionReply>> {
    let done = app.commit(&request, Command::Hook(HookCommand::Delete { webhook })).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}

/// Sends a test event of the kind `webhook.test`.
#[utoipa::path(post, path = "/webhooks/{id}/test", tag = "webhooks", params(("id" = String, Path)),
    responses((status = 200, body = RevisionReply)))]
async fn test_webhook(
    Shared(app): Shared<App>,
    request: RequestContext,
    Id(webhook): Id<WebhookId>,
) -> Result<Json<RevisionReply>> {
    let done = app.commit(&request, Command::Hook(HookCommand::Test { webhook })).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}

/// Pending deliveries and dead letters, oldest first. `state` selects one of the two states.
#[utoipa::path(get, path = "/webhooks/{id}/deliveries", tag = "webhooks",
    params(("id" = String, Path), ("state" = Option<String>, Query), ("limit" = Option<u32>, Query)),
    responses((status = 200, body = Vec<model::Delivery>)))]
async fn list_deliveries(view: StateView, Id(id): Id<WebhookId>, Query(query): Query) -> Result<Json<Vec<model::Delivery>>> {
    find_webhook(&view.state, id)?;
    let requested: Option<DeliveryState> = query::parse_query_value(&query, "state")?;
    let limit: Option<u32> = query::parse_query_value(&query, "limit")?;
    let found = view.state.deliveries_of(id).map(|delivery| view::delivery(delivery));
    let found = found.filter(|delivery| requested.is_none_or(|requested| requested == delivery.state));
    Ok(Json(found.take(limit.map_or(usize::MAX, |limit| limit as usize)).collect()))
}

/// Delivers a dead letter again.
#[utoipa::path(post, path = "/webhooks/{id}/deliveries/{delivery}/redeliver", tag = "webhooks",
    params(("id" = String, Path), ("delivery" = String, Path)),
    responses((status = 200, body = Redelivered), (status = 409, body = ring_api::problem::Problem)))]
async fn redeliver(
    Shared(app): Shared<App>,
    request: RequestContext,
    path: std::result::Result<Path<(String, String)>, PathRejection>,
) -> Result<Json<Redelivered>> {
    let Path((id, delivery)) = path.map_err(|error| ApiError::new(ErrorCode::RequestPath, error.body_text()))?;
    let unknown = |text: &str| ApiError::new(ErrorCode::ObjectNotFound, format!("'{text}' is not a valid id"));
    let webhook: WebhookId = id.parse().map_err(|_| unknown(&id))?;
    let delivery_id: DeliveryId = delivery.parse().map_err(|_| unknown(&delivery))?;
    let state = app.store.read().await?;
    find_webhook(&state, webhook)?;
    let number = state.deliveries_of(webhook).find(|delivery| delivery.id() == delivery_id).map(|delivery| delivery.number);
    let number = number.ok_or_else(|| ApiError::not_found(ErrorCode::DeliveryNotFound, delivery_id))?;
    let done = app.commit(&request, Command::Hook(HookCommand::Redeliver { webhook, number: Some(number) })).await?;
    Ok(Json(Redelivered { redelivered: 1, revision: done.revision.0 }))
}

/// Delivers all dead letters of a webhook again.
#[utoipa::path(post, path = "/webhooks/{id}/redeliver", tag = "webhooks", params(("id" = String, Path)),
    responses((status = 200, body = Redelivered)))]
async fn redeliver_all(
    Shared(app): Shared<App>,
    request: RequestContext,
    Id(webhook): Id<WebhookId>,
) -> Result<Json<Redelivered>> {
    let redelivered = app.store.read().await?.backlog(webhook).dead as u64;
    let done = app.commit(&request, Command::Hook(HookCommand::Redeliver { webhook, number: None })).await?;
    Ok(Json(Redelivered { redelivered, revision: done.revision.0 }))
}
