//! The top level of a manifest, and the list of all tables.

use super::client_only::{ClientOnly, ENV_FILE, ENV_FILES, SECRET};
use super::{
    backup, build, config, container, deployment, deployment_table, environment, health_check, image, job, lifecycle, logs,
    mount, network, placement, release, route, route_rules, secret_values, upload,
};
use crate::manifest::entries::Manifest;
use crate::manifest::syntax::MAX_DEPLOYMENTS;
use crate::manifest::table::Shape::{Either, Nothing};
use crate::manifest::table::shape::{NAME, TEXT, map};
use crate::manifest::table::{Layout, Section, table};

table! {
    input MANIFEST: (Manifest, ClientOnly) = (Manifest { release, namespaces, configs, secret_values, deployments }, client_only),
    "Manifest",
    "The keys of the maps are labels for the reader. An object is identified by its namespace and name. A single deployment \
     without `deployments:` is also valid. Several YAML documents are merged. In the manifest, namespaces, configs and \
     deployments, fields that start with `x-` are ignored.";
    "release": Either(&[release::RELEASE.shape(), NAME]), "none", "Each apply becomes an entry in a history.", release;
    "env_file": ENV_FILES, "none",
        "Only for the command line. Values for the variables of this file; the environment and `-e` have priority.", client_only;
    "namespaces": map("label", &[config::NAMESPACE.shape(), Nothing]), "none",
        "Created first. Existing namespaces do not change.", namespaces, read config::namespaces;
    "configs": map("label", &[config::CONFIG.shape()]), "none",
        "Created or updated before the deployments.", configs, read config::configs;
    "secrets": map("label", &[SECRET.shape()]), "none", "Only for the command line.", client_only;
    "secret_values": map("NAMESPACE/NAME", &[TEXT]), "none",
        "Only for the REST API. The values of secrets in base64; `ring apply` fills it from `secrets`.",
        secret_values, read secret_values::read;
    "deployments": map("label", &[deployment_table::DEPLOYMENT.shape()]).at_most(MAX_DEPLOYMENTS), "none",
        "Workers and jobs.", deployments, read deployment::deployments;
}

macro_rules! sections {
    ($($table:expr),+ $(,)?) => {
        pub(crate) static LAYOUTS: &[&Layout] = &[$($table.layout),+];

        /// All sections in the order of the reference.
        pub static SECTIONS: &[&Section] = &[$(&$table.layout.section),+];
    };
}

sections!(
    MANIFEST,
    release::RELEASE,
    config::NAMESPACE,
    config::CONFIG,
    SECRET,
    deployment_table::DEPLOYMENT,
    build::BUILD,
    build::BUILD_SECRET,
    ENV_FILE,
    environment::SECRET_REF,
    network::PORT,
    route::ROUTE,
    route_rules::INSTANCE_TLS,
    route_rules::RATE_LIMIT,
    mount::MOUNT,
    upload::UPLOAD,
    backup::BACKUP,
    backup::RETENTION,
    placement::RESOURCES,
    placement::AMOUNTS,
    health_check::HEALTH_CHECK,
    health_check::PRIMARY,
    image::IMAGE_CONFIG,
    image::USER,
    network::NETWORK,
    placement::AUTOSCALE,
    placement::PLACEMENT,
    lifecycle::RESTART,
    lifecycle::UPDATE,
    release::CANARY,
    logs::LOGS,
    lifecycle::DEPENDENCY,
    job::SCHEDULE,
    job::CONCURRENCY,
    container::GPU_REQUEST,
    container::DEVICE,
    container::ULIMIT
);
