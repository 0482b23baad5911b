//! Generates Rust code from all files below `/proto`, without `protoc`.

use std::error::Error;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::{env, fs};

use protox::prost_reflect::DescriptorPool;
use protox::prost_reflect::prost_types::FileDescriptorSet;

fn main() -> Result<(), Box<dyn Error>> {
    // Read at run time: checkouts can share a build directory, so a compiled-in path could belong to another checkout.
    let root = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").ok_or("CARGO_MANIFEST_DIR")?).join("../../../proto");
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed={}", root.display());
    let mut files = Vec::new();
    find(&root, &mut files)?;
    files.sort();
    let descriptors = protox::compile(files, [root])?;
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or("OUT_DIR")?);
    fs::write(out.join("fields.txt"), stored_fields(&descriptors)?)?;
    let grpc = env::var_os("CARGO_FEATURE_GRPC").is_some();
    tonic_prost_build::configure()
        .build_client(grpc)
        .build_server(grpc)
        // Sorted maps give the same bytes for the same value.
        .btree_map(".")
        // Log entries are forwarded without a copy.
        .bytes(".ring.raft")
        .skip_debug(SECRET)
        .include_file("packages.rs")
        .compile_fds(descriptors)?;
    Ok(())
}

/// Messages with secrets. `src/redact.rs` implements their `Debug`, so that no log line contains a secret.
const SECRET: [&str; 8] = [
    "ring.agent.v1.BackupRepository",
    "ring.agent.v1.ClaimResult",
    "ring.agent.v1.MountedFile",
    "ring.agent.v1.RegistryLogin",
    "ring.cluster.v1.JoinRequest",
    "ring.cluster.v1.JoinReply",
    "ring.state.v1.Logins",
    "ring.state.v1.ServedCertificate",
];

/// One line for each stored message, with the number, name and type of its fields. `tests/golden` compares the text.
fn stored_fields(descriptors: &FileDescriptorSet) -> Result<String, Box<dyn Error>> {
    const PACKAGE: &str = "ring.state.v1.";
    let mut lines = Vec::new();
    for message in DescriptorPool::from_file_descriptor_set(descriptors.clone())?.all_messages() {
        let Some(name) = message.full_name().strip_prefix(PACKAGE) else { continue };
        let mut line = name.to_owned();
        for field in message.fields() {
            let declared = field.field_descriptor_proto();
            let kind = declared.type_name.as_deref().and_then(|full| full.rsplit('.').next());
            let kind = kind.map_or_else(|| format!("{:?}", declared.r#type()).to_lowercase(), str::to_owned);
            let count = if field.is_list() {
                "*"
            } else if declared.proto3_optional() {
                "?"
            } else {
                ""
            };
            write!(line, " {}={}:{kind}{count}", field.number(), field.name())?;
        }
        lines.push(line + "\n");
    }
    lines.sort();
    Ok(lines.concat())
}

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
