//! Tests with clusters of real processes on loopback. They use the process runtime, and need neither root nor Docker.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod address_change;
mod api;
mod autoscaling;
mod backup;
mod ca_rotation;
mod ci;
mod cloned_hosts;
mod concurrency_groups;
mod concurrent_clients;
mod damaged_files;
mod data_key_rotation;
mod drains;
mod exec;
mod flood;
mod health;
mod https;
mod job_guide;
mod jobs;
mod joining;
mod large_manifest;
mod logs;
mod loss_suppression;
mod lossy_proxy;
mod malformed_input;
mod mounted_files;
mod otlp_receiver;
mod outdated_copy;
mod parallel_jobs;
mod plan_and_output;
mod rebalance;
mod removal;
mod restart;
mod rollouts;
mod schedules;
#[path = "../seed/script.rs"]
mod script;
mod secret_leaks;
mod single_host;
mod stop_start;
mod telemetry;
mod upgrades;
mod users_and_tokens;
mod webhook_receiver;
mod webhooks;
mod workload_data;
