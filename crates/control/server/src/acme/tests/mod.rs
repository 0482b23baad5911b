//! Tests of the schedule, and of attempts against an ACME service in memory.

mod attempts;
mod mock;
mod name_check;
mod name_server;
mod schedule;
mod zones;
