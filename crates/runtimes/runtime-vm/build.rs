//! Builds the init of micro-VMs, which is a part of the runtime.

#[path = "../guest/static_build.rs"]
mod static_build;

use std::env;
use std::path::PathBuf;

fn main() -> Result<(), String> {
    let var = |name: &str| env::var(name).map_err(|error| format!("environment variable {name}: {error}"));
    let guest = PathBuf::from(var("CARGO_MANIFEST_DIR")?).join("../guest");
    for path in ["src", "Cargo.toml", "static_build.rs", "../../../Cargo.lock"] {
        println!("cargo::rerun-if-changed={}", guest.join(path).display());
    }
    let out = PathBuf::from(var("OUT_DIR")?);
    // Checks and builds have separate output directories. They share this one, because the dependencies of the init take a minute.
    let dir = out.ancestors().find(|folder| folder.ends_with("build")).unwrap_or(&out).join("ring-guest-init");
    let whom = if var("PROFILE")? == "release" { static_build::For::Release } else { static_build::For::Debug };
    let built = static_build::build(&guest.join("Cargo.toml"), &var("TARGET")?, &dir, whom)?;
    let init = out.join("ring-guest");
    std::fs::copy(&built, &init).map_err(|error| format!("cannot copy {}: {error}", built.display()))?;
    println!("cargo::rustc-env=RING_GUEST_INIT={}", init.display());
    Ok(())
}
