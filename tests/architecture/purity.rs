//! Checks that pure crates have no clock, randomness, hash order or I/O, that only the client output prints, and that no crate
//! has unsafe code.

use crate::architecture::sources::rust_files;

const PURE: &[&str] = &["crates/core/types/src", "crates/core/state/src", "crates/control/planner/src"];

const IMPURE: &[&str] = &[
    "SystemTime",
    "Instant::now",
    "HashMap",
    "HashSet",
    "tokio",
    "rand::",
    "std::fs",
    "std::net::Tcp",
    "std::thread",
    "std::env",
    "now_v7",
    "new_v4",
    "RandomState",
];

#[test]
fn the_pure_crates_are_pure() {
    for source in PURE.iter().flat_map(|folder| rust_files(folder)) {
        for (line, text) in source.code_lines() {
            let found = IMPURE.iter().find(|word| text.contains(**word));
            assert!(found.is_none(), "{}:{line} uses {} in a pure crate: {text}", source.path, found.unwrap());
        }
    }
}

#[test]
fn only_the_output_module_prints() {
    for source in rust_files("crates") {
        let may_print = source.path.starts_with("crates/client/cli/src/output")
            || source.path.starts_with("crates/tests/testkit/")
            || source.path.contains("/tests/")
            || source.path.contains("/benches/")
            || source.path.contains("/examples/")
            || source.path.ends_with("/tests.rs")
            || source.path.contains("/build/")
            || source.path.ends_with("build.rs");
        for (line, text) in source.code_lines().filter(|_| !may_print) {
            let prints = ["println!", "print!(", "eprintln!", "eprint!("].iter().any(|word| text.contains(word));
            assert!(!prints, "{}:{line} prints: move the output to crates/client/cli/src/output", source.path);
        }
    }
}

#[test]
fn no_crate_has_unsafe_code() {
    let places: Vec<_> =
        rust_files("crates").into_iter().filter(|source| source.text.contains("(unsafe_code")).map(|s| s.path).collect();
    assert!(places.is_empty(), "unsafe code is not allowed: {places:?}");
}
