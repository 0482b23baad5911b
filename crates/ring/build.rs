//! Embeds the dashboard, links test builds at a fixed address, and warns about an optimised node without its allocator.

#[path = "build/dashboard.rs"]
mod dashboard;

use std::env;
use std::error::Error;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    let is = |name: &str, value: &str| env::var(name).is_ok_and(|found| found == value);
    // Tests start the program thousands of times, and each start of a position-independent program relocates megabytes of data.
    // Releases stay position-independent, so that the kernel randomises their addresses.
    if is("PROFILE", "debug") && is("CARGO_CFG_TARGET_OS", "linux") && is("CARGO_CFG_TARGET_ENV", "gnu") {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
    // A profile cannot enable a feature.
    if is("PROFILE", "release") && is("CARGO_FEATURE_NODE", "1") && !is("CARGO_FEATURE_JEMALLOC", "1") {
        println!("cargo::warning=without jemalloc, a control node is slower and keeps more memory: add `--features jemalloc`");
    }
    if is("CARGO_FEATURE_NODE", "1") { dashboard::embed() } else { Ok(()) }
}
