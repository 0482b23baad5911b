//! Tests with real processes, real networks and real Docker daemons.
//!
//! The lab needs root and Docker. Without them, each test prints `SKIPPED: …`. With `RING_REQUIRE_LAB=1`, it fails instead.

mod artifacts;
mod broken_engine;
mod compose;
mod databases;
mod devices;
mod every_node;
mod exact_output;
mod exec;
mod faults_agent;
mod faults_docker;
mod faults_leader;
mod faults_quorum;
mod full_disk;
mod guide_reader;
mod guides;
mod health;
mod hung_services;
mod image_clean_up;
mod ingress;
mod job_guide;
mod lab;
mod lab_cluster;
mod memory_stall;
mod micro_vms;
mod model;
mod network;
mod one_off;
mod outages;
mod port_forward;
mod postgres;
mod registry;
mod replaced_hosts;
mod revived_containers;
mod run;
mod servers;
mod shared_lab;
mod stored_images;
mod uninterrupted_update;
mod volumes;
mod workload_data;
