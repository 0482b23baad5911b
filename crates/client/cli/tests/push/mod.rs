//! Tests of pushes to a simulated control node.

mod archives;
mod control_node;
mod engines;
mod transfers;
mod uploads;
