//! The tables of all fields, each beside the code for its special values. A table uses only the tables of its own fields.

mod backup;
mod build;
mod client_only;
mod command;
mod config;
mod container;
mod deployment;
mod deployment_table;
mod environment;
mod health_check;
mod ignored;
mod image;
mod job;
mod lifecycle;
mod logs;
mod mount;
mod name;
mod network;
mod placement;
mod process;
mod release;
mod root;
mod route;
mod route_rules;
mod secret_values;
mod upload;

pub use build::{BuildFields, BuildSecretFields};
pub(crate) use client_only::{ClientOnly, EnvFile, read_secret};
pub use client_only::{SecretEntry, SecretOrigin};
pub(crate) use config::parse_json_object;
pub(crate) use deployment::{check_count, read_deployment};
pub(crate) use deployment_table::{DEPLOYMENT, DeploymentFields};
pub use root::SECTIONS;
pub(crate) use root::{LAYOUTS, MANIFEST};
pub(crate) use upload::{UPLOAD, UploadFields};
