//! The OpenAPI entries of the four routes of a resource. `#[utoipa::path]` cannot describe a generic handler.

use ring_api::model::RevisionReply;
use ring_api::problem::Problem;
use ring_api::resource::Resource;
use utoipa::openapi::path::{HttpMethod, OperationBuilder, Parameter, ParameterBuilder, ParameterIn, Paths};
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::{Array, Content, Ref, RefOr, Required, Response, ResponseBuilder, Schema};
use utoipa::{PartialSchema, ToSchema};

const JSON: &str = "application/json";

/// The summary of each route, and its details.
pub(super) struct Descriptions {
    pub(super) list: &'static str,
    pub(super) get: &'static str,
    pub(super) get_flags: &'static [&'static str],
    pub(super) create: &'static str,
    /// Statuses that this kind returns for its own reasons. `openapi::rules` adds the common ones.
    pub(super) create_errors: &'static [u16],
    pub(super) delete: &'static str,
    /// Boolean query parameters.
    pub(super) delete_flags: &'static [&'static str],
    pub(super) delete_errors: &'static [u16],
}

/// The schemas of the object and of the request, with all schemas that they refer to.
pub(super) fn schemas<T: Resource>() -> Vec<(String, RefOr<Schema>)> {
    let mut schemas = vec![(T::name().into_owned(), T::schema()), (T::Create::name().into_owned(), T::Create::schema())];
    T::schemas(&mut schemas);
    T::Create::schemas(&mut schemas);
    schemas
}

/// `GET` and `POST` at [`Resource::PATH`].
pub(super) fn of_list<T: Resource>(texts: &Descriptions, create_verb: &str) -> Paths {
    let list = operation::<T>("list", T::PATH.trim_start_matches('/'), texts.list, &[])
        .parameter(parameter("namespace[]", ParameterIn::Query, Array::new(String::schema()).into()))
        .response("200", response(Array::new(reference::<T>()).into()));
    let body =
        RequestBodyBuilder::new().content(JSON, Content::new(Some(reference::<T::Create>()))).required(Some(Required::True));
    let create = operation::<T>(create_verb, T::NOUN, texts.create, texts.create_errors)
        .request_body(Some(body.build()))
        .response("200", response(reference::<T>()));
    paths(T::PATH, [(HttpMethod::Get, list), (HttpMethod::Post, create)])
}

/// `GET` and `DELETE` at `PATH/{id}`.
pub(super) fn of_object<T: Resource>(texts: &Descriptions) -> Paths {
    let parameters = |flags: &'static [&'static str]| {
        let flags = flags.iter().map(|flag| parameter(flag, ParameterIn::Query, bool::schema()));
        Some(std::iter::once(parameter("id", ParameterIn::Path, String::schema())).chain(flags))
    };
    let get = operation::<T>("get", T::NOUN, texts.get, &[])
        .parameters(parameters(texts.get_flags))
        .response("200", response(reference::<T>()));
    let delete = operation::<T>("delete", T::NOUN, texts.delete, texts.delete_errors)
        .parameters(parameters(texts.delete_flags))
        .response("200", response(reference::<RevisionReply>()));
    paths(&format!("{}/{{id}}", T::PATH), [(HttpMethod::Get, get), (HttpMethod::Delete, delete)])
}

fn paths(path: &str, operations: [(HttpMethod, OperationBuilder); 2]) -> Paths {
    let mut paths = Paths::new();
    for (method, operation) in operations {
        paths.add_path_operation(path, vec![method], operation);
    }
    paths
}

fn operation<T: Resource>(verb: &str, noun: &str, summary: &str, errors: &[u16]) -> OperationBuilder {
    let id = format!("{verb}_{}", noun.replace([' ', '-'], "_"));
    let operation = OperationBuilder::new().tag(T::PATH.trim_start_matches('/')).summary(Some(summary)).operation_id(Some(id));
    errors.iter().fold(operation, |operation, status| operation.response(status.to_string(), response(reference::<Problem>())))
}

fn parameter(name: &str, place: ParameterIn, schema: RefOr<Schema>) -> Parameter {
    let required = if matches!(place, ParameterIn::Path) { Required::True } else { Required::False };
    ParameterBuilder::new().name(name).parameter_in(place).required(required).schema(Some(schema)).build()
}

fn response(schema: RefOr<Schema>) -> Response {
    ResponseBuilder::new().content(JSON, Content::new(Some(schema))).build()
}

fn reference<T: ToSchema>() -> RefOr<Schema> {
    RefOr::Ref(Ref::from_schema_name(T::name()))
}
