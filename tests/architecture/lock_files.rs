//! Checks that the lock file of the separate workspace `fuzz/` has the same versions as the main lock file.

use std::{collections::BTreeSet, process::Command};

use crate::architecture::sources::root;

/// Returns name and version of each package in a lock file.
fn locked_packages(file: &str) -> BTreeSet<(String, String)> {
    let text = std::fs::read_to_string(root().join(file)).unwrap();
    let lock: toml::Table = toml::from_str(&text).unwrap();
    let text_of = |package: &toml::Value, key: &str| package[key].as_str().unwrap().to_owned();
    lock["package"].as_array().unwrap().iter().map(|package| (text_of(package, "name"), text_of(package, "version"))).collect()
}

#[test]
fn fuzz_targets_use_the_shipped_dependency_versions() {
    let own = ["arbitrary", "libfuzzer-sys", "ring-fuzz"];
    let shipped = locked_packages("Cargo.lock");
    let fuzzed = locked_packages("fuzz/Cargo.lock");
    let others: Vec<_> = fuzzed.difference(&shipped).filter(|(name, _)| !own.contains(&name.as_str())).collect();
    assert!(others.is_empty(), "versions differ from Cargo.lock: {others:?}; run `cargo update --manifest-path fuzz/Cargo.toml`");
}

#[test]
fn the_lock_file_of_the_fuzzer_is_up_to_date() {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let manifest = root().join("fuzz/Cargo.toml");
    let output = Command::new(cargo)
        .args(["metadata", "--locked", "--format-version", "1", "--manifest-path"])
        .arg(&manifest)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "fuzz/Cargo.lock is outdated; run `cargo metadata --manifest-path fuzz/Cargo.toml`\n{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
