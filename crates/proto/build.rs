//! Generates Rust code from all files below `/proto`, without `protoc`.

use std::env;
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

fn main() -> Result<(), Box<dyn Error>> {
    // Read at run time: checkouts can share a build directory, so a compiled-in path could belong to another checkout.
    let root = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").ok_or("CARGO_MANIFEST_DIR")?).join("../../proto");
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed={}", root.display());
    let mut files = Vec::new();
    find(&root, &mut files)?;
    files.sort();
    tonic_prost_build::configure()
        // Sorted maps give the same bytes for the same value.
        .btree_map(".")
        // Log entries are forwarded without a copy.
        .bytes(".ring.raft")
        .skip_debug(SECRET)
        .include_file("packages.rs")
        .compile_fds(protox::compile(files, [root])?)?;
    Ok(())
}

/// Messages with secrets. `src/redact.rs` implements their `Debug`, so that no log line contains a secret.
const SECRET: [&str; 6] = [
    "ring.agent.v1.ClaimResult",
    "ring.agent.v1.MountedFile",
    "ring.agent.v1.RegistryLogin",
    "ring.cluster.v1.JoinRequest",
    "ring.cluster.v1.JoinReply",
    "ring.state.v1.ServedCertificate",
];

fn find(folder: &Path, files: &mut Vec<PathBuf>) -> Result<(), Box<dyn Error>> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            find(&path, files)?;
        } else if path.extension().is_some_and(|e| e == "proto") {
            files.push(path);
        }
    }
    Ok(())
}
