//! Checks that only the migration knows older data formats.

use crate::architecture::sources::rust_files;

#[test]
fn only_the_migration_names_a_data_format() {
    let is_test =
        |path: &str| path.starts_with("crates/tests/testkit/") || path.ends_with("tests.rs") || path.contains("/tests/");
    let is_rule = |path: &str| path.contains("/src/") && !is_test(path) && !path.starts_with("crates/core/proto/src/migrate");
    for source in rust_files("crates").into_iter().filter(|source| is_rule(&source.path)) {
        assert!(!source.path.contains("/released"), "{}: delete the code for older programs", source.path);
        for (line, text) in source.code_lines() {
            let has_number = text.split("DataFormat(").skip(1).any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
            assert!(!has_number, "{}:{line}: convert the data in crates/core/proto/src/migrate instead: {text}", source.path);
        }
    }
}
