//! Checks that `docs/reference/rest.md` is up to date.
#![allow(clippy::unwrap_used)]

use std::path::PathBuf;

#[test]
fn the_rest_reference_is_up_to_date() {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/rest.md");
    let made = ring_rest::rest_reference();
    if std::env::var_os("RING_UPDATE_DOCS").is_some() {
        std::fs::write(&path, &made).unwrap();
    }
    let kept = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(kept == made, "docs/reference/rest.md is outdated: RING_UPDATE_DOCS=1 cargo test -p ring-rest --test reference");
}
