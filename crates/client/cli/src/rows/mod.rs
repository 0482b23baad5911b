//! Table rows of all API objects, and the names that identify them.

mod access;
mod audit;
mod backup;
mod canary;
mod cluster;
mod deployment;
mod ingress;
mod instance;
mod jobs;
mod metrics;
mod network;
mod node_details;
mod objects;
mod problems;
mod rebalance;
mod release;
mod usage;
mod volume;
mod webhook;

pub(crate) use backup::short_backup_id;
pub(crate) use canary::{canary_step, canary_summary, error_rates};
pub(crate) use cluster::NodeRow;
pub(crate) use deployment::{DeploymentView, deployment_summary, status_word};
pub(crate) use instance::{InstanceRow, exit_text};
pub(crate) use jobs::RunRow;
pub(crate) use node_details::NodeView;
pub(crate) use problems::{event_text, problem_list};
pub(crate) use release::release_title;
pub(crate) use usage::{UsageRow, latency};
pub(crate) use volume::{VolumeRow, transfer_subject, volume_problems};
