//! Runs clusters of real processes on separate hosts, under load and with faults, and checks all replies to the clients.
//!
//! `RING_FAULT_SEED` repeats the faults of a run. `RING_FAULT_MINUTES` sets its length. `RING_FAULT_KINDS` selects kinds of
//! faults, separated by commas. See `CONTRIBUTING.md`. If the lab cannot run, each test prints `SKIPPED: …`.

mod chain_client;
mod clock;
mod data_host_faults;
mod databases;
mod deployment_clients;
mod disk_faults;
mod fault_kinds;
pub(crate) mod fault_runner;
mod host_faults;
mod inject;
mod job_client;
mod load;
pub(crate) mod nightly;
mod old_copies;
mod output_host;
mod overload;
mod register_clients;
mod soak;
