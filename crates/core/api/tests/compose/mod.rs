//! Tests of Compose projects, from their files to the specifications.

mod comparison;
mod conversion;
mod findings;
mod loading;
mod meaning;
mod mounts;
mod support;
mod unset;
