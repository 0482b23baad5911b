//! The OpenAPI document, generated from routes and types.

use ring_api::{manifest, model, problem};
use serde_json::Value;
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::{Modify, OpenApi};

mod ranges;
mod reference;
mod rules;
#[cfg(test)]
mod type_tests;

pub use reference::rest_reference;
use rules::Rules;

use super::routes;

#[derive(OpenApi)]
#[openapi(
    info(title = "ring", description = "Runs workloads on one or many hosts. Every control node serves every request."),
    components(schemas(
        problem::Problem, model::Deployment, model::Instance, model::ExitStatus, model::LogLine, model::DeploymentEvent,
        model::HealthCheckResult, model::DeploymentMetrics, ring_api::exec::Control,
        model::Secret, model::Config, model::Volume, model::Namespace, model::User, model::Token, model::Node, model::Member,
        model::ClusterStatus, model::JoinToken, model::ApplyReply, model::PlanReply, model::ApplyRequest, model::Health, model::RevisionReply, model::AuditEntry, model::Rebalance,
        model::Webhook, model::Delivery, model::Redelivered, model::HookPayload, model::OverviewUpdate, model::OverviewRow,
        model::LogSearchEvent, model::LogSearchGap, model::LogSearchEnd,
    )),
    modifiers(&Bearer),
    security(("bearer" = []))
)]
struct Description;

struct Bearer;

impl Modify for Bearer {
    fn modify(&self, openapi: &mut utoipa::openapi::OpenApi) {
        let scheme = SecurityScheme::Http(HttpBuilder::new().scheme(HttpAuthScheme::Bearer).build());
        openapi.components.get_or_insert_with(Default::default).add_security_scheme("bearer", scheme);
    }
}

/// Creates the OpenAPI document from the routes.
pub(super) fn document() -> Value {
    let mut document = Description::openapi().merge_from(routes::all().into_openapi());
    Rules.modify(&mut document);
    // The schemas of the manifest are JSON, so the last steps use this form.
    let mut document = serde_json::to_value(document).unwrap_or_default();
    ranges::complete(&mut document);
    for (name, schema) in manifest::request_schemas() {
        document["components"]["schemas"][name] = schema;
    }
    document
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::auth::ROUTES;
    use super::*;

    #[test]
    fn the_routes_and_the_permission_table_are_the_same() {
        let document = document();
        let paths = document["paths"].as_object().unwrap();
        let mut described: Vec<_> = paths
            .iter()
            .flat_map(|(path, item)| item.as_object().unwrap().keys().map(move |m| format!("{} {path}", m.to_uppercase())))
            .collect();
        let mut routes: Vec<_> = ROUTES.iter().map(|(method, path, _)| format!("{method} {path}")).collect();
        described.sort();
        routes.sort();
        assert_eq!(described, routes);
        let mut ids = BTreeSet::new();
        for (path, item) in paths {
            for (method, operation) in item.as_object().unwrap() {
                assert!(operation["summary"].as_str().is_some_and(|text| text.ends_with('.')), "{method} {path} has no summary");
                let id = operation["operationId"].as_str().unwrap();
                assert!(ids.insert(id), "{method} {path}: another route has the operationId {id}; rename the handler");
            }
        }
    }
}
