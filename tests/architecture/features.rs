//! Checks that the tests of each crate reuse the dependencies that the tests of the workspace have built.

use std::collections::BTreeSet;
use std::process::Command;

use crate::architecture::sources::{crates, root, rust_files};

/// Each dependency of the selected tests with its features. `cargo tree` merges build dependencies with equal ones of the program,
/// so it cannot compare them.
fn dependencies(selection: &[&str]) -> BTreeSet<String> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let tree = ["tree", "--locked", "--edges", "normal,dev,no-proc-macro", "--prefix", "none", "--format", "{p} [{f}]"];
    let output = Command::new(cargo).current_dir(root()).args(tree).args(selection).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().filter(|line| !line.is_empty()).map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn each_crate_tests_with_the_features_of_the_workspace() {
    let all = dependencies(&["--workspace"]);
    for (name, folder) in crates() {
        let own = dependencies(&["--manifest-path", folder.join("Cargo.toml").to_str().unwrap()]);
        let others: Vec<_> = own.difference(&all).collect();
        let repair = "run `cargo hakari generate`, or add a missing feature of a ring crate to the dev-dependencies";
        assert!(others.is_empty(), "the tests of {name} would build {others:?} again: {repair}");
    }
}

#[test]
fn documentation_comments_contain_no_tests() {
    for source in rust_files("crates") {
        let fences =
            source.text.lines().filter_map(|line| line.trim_start().strip_prefix("//")?.get(1..)?.trim().strip_prefix("```"));
        for language in fences.step_by(2) {
            assert!(
                !["", "rust"].contains(&language),
                "{}: nextest runs no doc tests, so move the example to a test",
                source.path
            );
        }
    }
}

#[test]
fn test_builds_optimise_no_crate_of_the_project() {
    let workspace = std::fs::read_to_string(root().join("Cargo.toml")).unwrap().parse::<toml::Table>().unwrap();
    let profile = &workspace["profile"]["dev"];
    assert!(profile.get("opt-level").is_none(), "optimise single dependencies in [profile.dev.package]");
    let own: Vec<_> = profile["package"].as_table().unwrap().keys().filter(|name| name.starts_with("ring-")).collect();
    assert!(own.is_empty(), "each change of {own:?} would wait for the optimiser");
}
