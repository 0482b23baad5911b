//! Tests of moves, backups and restores with real programs. A lab takes long to start, so each test has several steps.
//!
//! The tests with PostgreSQL take a sample of their faults. `RING_VOLUME_FAULTS=all` selects all faults, and 20 backups.

mod backups;
mod database;
mod etcd;
mod fidelity;
mod lost_hosts;
mod moves;
mod tree;
