//! Converts objects of the state to the form of the API.

mod access;
mod audit;
mod certificate;
mod cluster;
mod deployment;
pub(super) mod differences;
pub(super) mod field_changes;
mod image;
mod ingress;
mod jobs;
mod network;
mod node_problems;
mod objects;
mod overview;
mod placement;
mod release;
pub(super) mod release_changes;
mod traffic;
pub(crate) mod transfer;
mod webhook;

pub(super) use access::{account, role_of, token};
pub(super) use audit::audit;
pub(super) use certificate::{certificates, replace_certificate_step};
pub(super) use cluster::{join_role_of, join_token, member, node, node_details, node_with_data};
pub(super) use deployment::{check_type, deployment, deployment_details, event, instances, on_node_loss};
pub(super) use image::image;
pub(super) use ingress::{ingress_node, ingress_settings, listed_route};
pub(super) use jobs::{index, schedule};
pub(super) use network::{network, network_namespace, network_node};
pub(super) use node_problems::node_problems;
pub(super) use objects::{NamespaceCounts, base64, namespace};
pub(super) use overview::overview;
pub(super) use release::{release, release_details};
pub(super) use traffic::{canary, traffic};
pub(super) use webhook::{delivery, webhook};
