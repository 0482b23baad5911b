//! Tests the micro-VM runtime with a simulated VMM. All other parts are real.

mod conformance;
mod console;
mod disk;
mod faults;
mod given;
mod guest;
mod image_volumes;
mod real;
mod restart;
mod rollout;
mod stock;
pub(crate) mod world;
