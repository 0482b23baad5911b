//! Measures clusters of three real `ring` processes from outside, and compares them with etcd and Docker.
//!
//! The library contains the load, the clients and the measurements. The command `scale/main.rs` runs them and prints the tables.
//! `ring` does not use this crate.

mod clock;
pub mod commits;
pub mod connection;
pub mod cpu;
pub mod docker_api;
pub mod etcd;
pub mod failover;
pub mod fleet;
pub mod history;
pub mod images;
pub mod ingress;
pub mod jobs;
pub mod load;
pub mod logins;
pub mod machine;
pub mod memory;
pub mod network;
pub mod out;
pub mod overload;
pub mod pipelines;
pub mod ring;
pub mod search;
pub mod services;
pub mod setup;
pub mod start;
pub mod stats;
pub mod swarm;
pub mod table;
pub mod volumes;
pub mod year;
