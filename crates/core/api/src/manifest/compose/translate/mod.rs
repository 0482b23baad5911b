//! Translates the merged services to deployments.

mod command;
mod container;
mod context;
mod dependencies;
mod environment;
mod files;
mod health;
mod image;
mod lifecycle;
mod local_paths;
mod manifest;
mod mount;
mod network;
mod placement;
mod ports;
mod resources;
mod selection;
mod separation;
mod volumes;

pub use local_paths::local_volume_name;
pub(super) use manifest::translate;
