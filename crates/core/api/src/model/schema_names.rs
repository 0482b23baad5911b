//! Names of the schemas that [`request_schemas`](crate::manifest::request_schemas) puts in their place.

use utoipa::ToSchema;

#[derive(ToSchema)]
pub(super) struct HealthCheck {}

#[derive(ToSchema)]
pub(super) struct ManifestDependency {}

#[derive(ToSchema)]
pub(super) struct ManifestDeployment {}

#[derive(ToSchema)]
pub(super) struct ManifestMount {}

#[derive(ToSchema)]
pub(super) struct ManifestRoute {}
