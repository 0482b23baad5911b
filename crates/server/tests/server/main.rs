//! Tests control nodes in this process over their network ports. All tests are one binary, because each binary links the complete
//! server.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod access;
mod agent;
mod audit;
mod canaries;
mod cluster;
mod compromised_agent;
mod conditional_reads;
mod config_restarts;
mod dashboard;
mod exec;
mod health;
mod host;
mod https;
mod ingress;
mod job_guide;
mod limits;
mod log_search;
mod metrics;
mod network;
mod node_problems;
mod overview;
mod plans;
mod releases;
mod rest;
mod rollouts;
mod scale;
mod schedules;
mod support;
mod tls;
mod tokens;
mod walk;
mod webhooks;
mod webhooks_tls;
mod workload_data;
