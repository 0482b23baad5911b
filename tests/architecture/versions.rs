//! Checks that only the list of features contains numbers of cluster versions.

use crate::architecture::sources::rust_files;

#[test]
fn product_code_asks_for_features_instead_of_version_numbers() {
    let is_test =
        |path: &str| path.starts_with("crates/tests/testkit/") || path.ends_with("tests.rs") || path.contains("/tests/");
    for source in rust_files("crates").into_iter().filter(|source| source.path.contains("/src/") && !is_test(&source.path)) {
        for (line, text) in source.code_lines() {
            let has_number = text.split("DataFormat(").skip(1).any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
            assert!(
                !has_number,
                "{}:{line}: add a Feature to crates/core/types/src/cluster/feature.rs, and ask for it: {text}",
                source.path
            );
        }
    }
}
