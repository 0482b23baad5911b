//! Adds permissions and common error replies to all operations.

use axum::http::Method;
use utoipa::Modify;
use utoipa::openapi::extensions::ExtensionsBuilder;
use utoipa::openapi::path::{Operation, PathItem};
use utoipa::openapi::schema::AnyOfBuilder;
use utoipa::openapi::{Content, OpenApi, Ref, RefOr, Response, ResponseBuilder, Schema};

use super::super::auth::{AccessRule, access_rule};

/// The OpenAPI extension that contains the permission of an operation.
pub(super) const PERMISSION: &str = "x-ring-permission";

/// Adds permissions from the table in `auth`, and the errors that follow from method and path.
pub(super) struct Rules;

impl Modify for Rules {
    fn modify(&self, openapi: &mut OpenApi) {
        openapi.components.iter_mut().flat_map(|all| all.schemas.values_mut()).for_each(one_of_to_any_of);
        for (path, item) in &mut openapi.paths.paths {
            for (method, operation) in operations(item) {
                let rule = access_rule(&method, path).unwrap_or(AccessRule::Public);
                let permission = rule.permission();
                operation.extensions = Some(ExtensionsBuilder::new().add(PERMISSION, permission).build());
                for status in errors(&method, path, rule) {
                    operation.responses.responses.entry(status.to_string()).or_insert_with(|| RefOr::T(problem(status)));
                }
                operation.responses.responses.values_mut().for_each(media_type);
            }
        }
    }
}

/// Changes `oneOf` to `anyOf`. An object can match several of the schemas if one has all fields of another.
fn one_of_to_any_of(schema: &mut RefOr<Schema>) {
    let RefOr::T(Schema::OneOf(one)) = schema else { return };
    if one.discriminator.is_some() || !one.items.iter().all(|item| matches!(item, RefOr::Ref(_))) {
        return;
    }
    let any = one.items.drain(..).fold(AnyOfBuilder::new(), AnyOfBuilder::item);
    *schema = RefOr::T(Schema::AnyOf(any.description(one.description.take()).build()));
}

fn operations(item: &mut PathItem) -> impl Iterator<Item = (Method, &mut Operation)> {
    let each = [
        (Method::GET, &mut item.get),
        (Method::POST, &mut item.post),
        (Method::PUT, &mut item.put),
        (Method::PATCH, &mut item.patch),
        (Method::DELETE, &mut item.delete),
    ];
    each.into_iter().filter_map(|(method, operation)| Some((method, operation.as_mut()?)))
}

/// The error statuses that follow from method and path.
fn errors(method: &Method, path: &str, rule: AccessRule) -> Vec<u16> {
    let mut found = vec![400, 429, 500, 503, 504];
    if path.contains('{') {
        found.push(404);
    }
    if !matches!(rule, AccessRule::Public) {
        found.extend([401, 403, 404]);
    }
    if method != Method::GET {
        found.extend([408, 409, 413, 422]);
    }
    found
}

fn problem(status: u16) -> Response {
    let about = match status {
        400 => "The request cannot be read.",
        401 => "The token is missing, unknown or expired.",
        403 => "The caller lacks the permission.",
        404 => "The object does not exist, or the caller has no access to it.",
        408 => "The request body did not arrive in time.",
        409 => "The request conflicts with the current state.",
        413 => "The request is too large.",
        422 => "Fields are invalid. The reply lists all of them.",
        429 => "Too many requests. `Retry-After` contains the time of the next attempt.",
        500 => "Internal error.",
        504 => "The control node did not reply in time.",
        _ => "The cluster is unavailable. `Retry-After` contains the time of the next attempt.",
    };
    let schema: RefOr<Schema> = RefOr::Ref(Ref::from_schema_name("Problem"));
    ResponseBuilder::new().description(about).content(ring_api::problem::MEDIA_TYPE, Content::new(Some(schema))).build()
}

/// Sets the media type of errors to `application/problem+json`.
fn media_type(response: &mut RefOr<Response>) {
    let RefOr::T(response) = response else { return };
    let names_problem = |content: &RefOr<Content>| {
        let RefOr::T(content) = content else { return false };
        matches!(&content.schema, Some(RefOr::Ref(schema)) if schema.ref_location.ends_with("/Problem"))
    };
    if response.content.get("application/json").is_some_and(names_problem)
        && let Some(content) = response.content.shift_remove("application/json")
    {
        response.content.insert(ring_api::problem::MEDIA_TYPE.to_owned(), content);
    }
}
