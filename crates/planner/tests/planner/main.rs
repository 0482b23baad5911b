//! Tests the planner with the real state machine.

// Test helpers may panic.
#![allow(clippy::unwrap_used, clippy::needless_for_each)]

mod affected;
mod attempts;
mod autoscale;
mod backups;
mod broken_nodes;
mod by_slot;
mod canaries;
mod capacity;
mod concurrency;
mod data;
mod data_world;
mod dependencies;
mod disconnected;
mod drains;
mod gpus;
mod health;
mod ingress;
mod jobs;
mod members;
mod nodes;
mod outdated;
mod parallel;
mod placement;
mod plans;
mod previews;
mod properties;
mod rebalances;
mod recovery;
mod references;
mod releases;
mod replace_at_once;
mod restart_and_rollback;
mod rollout_properties;
mod rollouts;
mod schedules;
mod statuses;
mod stop;
mod transfers;
mod update_policy;
mod volume_world;
mod workers;
mod world;
