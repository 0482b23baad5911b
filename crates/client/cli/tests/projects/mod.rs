//! Tests of Compose projects, and of the fields that only the command line reads.

mod builds;
mod compose;
mod fields;
mod uploads;
mod workstation;
