//! The wire format and the stored format of ring: the generated code for `/proto`, and the conversion to and from the types of
//! the other crates.
//!
//! A missing field or an unknown value is a [`WireError`]; the conversion never guesses. Only [`migrate`] knows older formats.

#[macro_use]
mod macros;

mod bootstrap;
mod command;
mod field;
mod host;
mod image;
mod ingress;
pub mod migrate;
mod network;
mod node;
mod object;
mod problem;
mod redact;
mod refusal;
mod release;
mod reply;
mod rollout;
pub mod rows;
mod spec;
pub mod state_digest;
mod transfer;
mod trust;
mod usage;
mod webhook;
mod wire;

#[cfg(test)]
mod rejection_tests;
#[cfg(test)]
mod round_trip_tests;
#[cfg(test)]
mod testing;

#[allow(clippy::all, clippy::pedantic, missing_docs, unreachable_pub)] // Generated code, documented in the .proto files.
mod generated {
    include!(concat!(env!("OUT_DIR"), "/packages.rs"));
}

pub use generated::ring::*;
pub use prost::Message;
pub use wire::{Wire, WireError};
