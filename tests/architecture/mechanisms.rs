//! Checks that no crate gets its own copy of a shared mechanism.

use crate::architecture::sources::rust_files;

/// The text that reveals a copy, the mechanism to use, and the files that may contain the text.
const MECHANISMS: &[(&str, &str, &[&str])] = &[
    ("with_extension(\"new\")", "ring_support::files::NewFile", &["support/src/files.rs"]),
    (" * 2).min(", "ring_types::Backoff", &[]),
    ("Client::builder()", "ring_api::client::http_client", &["api/src/client/http.rs", "runtime-vm/src/image/token.rs"]),
    ("http1::handshake(", "ring_support::http1::send", &[]),
    (r#"r"'\''""#, "ring_types::shell_quote", &["types/src/values/shell.rs"]),
    (
        ".lock().unwrap_or_else(",
        "ring_support::lock",
        &["support/src/lib.rs", "api/src/client/format_check.rs", "init/as_container.rs", "init/guest.rs", "init/reaper.rs"],
    ),
    ("cause.source()", "ring_types::causes", &[]),
    ("error.source()", "ring_types::causes", &["types/src/values/error_text.rs"]),
];

#[test]
fn each_job_has_one_mechanism() {
    let is_product = |path: &str| path.contains("/src/") && !path.contains("/tests");
    for source in rust_files("crates").iter().filter(|source| is_product(&source.path)) {
        for (text, mechanism, _) in MECHANISMS.iter().filter(|(.., files)| !files.iter().any(|file| source.path.ends_with(file)))
        {
            let copy = source.code_lines().find(|(_, line)| line.contains(text));
            assert!(copy.is_none(), "{}: use {mechanism} instead of {copy:?}", source.path);
        }
    }
}
