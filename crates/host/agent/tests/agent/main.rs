//! Tests of the complete agent with a scripted runtime and a scripted control plane, over real connections.
#![allow(clippy::unwrap_used)] // A failing test helper fails the test.

mod archive;
mod backups;
mod blob_store;
mod claims;
mod clearing;
mod connection;
mod crashes;
mod data;
mod exec;
mod files;
mod gpus;
mod health;
mod host;
mod images;
mod ingress;
mod life;
mod logs;
mod outages;
mod plane;
mod questions;
mod stored_images;
mod uploads;
mod volumes;
