//! Tests that the help texts and the generated references are up to date.

use std::path::PathBuf;

#[test]
fn help_pages_match_the_snapshot() {
    let pages: Vec<_> = ring_cli::help_pages().into_iter().map(|(path, help)| format!("$ {path} --help\n{help}")).collect();
    insta::assert_snapshot!(pages.join("\n\n"));
}

#[test]
fn the_references_are_up_to_date() {
    check_reference("cli.md", &ring_cli::command_reference());
    check_reference("errors.md", &ring_cli::error_reference());
    check_reference("configuration.md", &ring_config::configuration_reference());
}

fn check_reference(name: &str, made: &str) {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference").join(name);
    if std::env::var_os("RING_UPDATE_DOCS").is_some() {
        std::fs::write(&path, made).expect("the reference is writable");
    }
    let kept = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(kept == made, "docs/reference/{name} is outdated; run: RING_UPDATE_DOCS=1 cargo test -p ring-cli reference::");
}
