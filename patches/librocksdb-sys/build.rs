//! Compiles RocksDB as a unity build, so that the compiler processes each header and template only a few times.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Fewer units need less processor time, but more memory for each compiler, and they use fewer cores.
const UNITS: usize = 4;

/// Prefixes of source files that ring does not use. The linker reports a missing one.
const UNUSED: &[&str] = &[
    "db/db_impl/db_impl_follower",
    "db/experimental",
    "db/repair",
    "table/sst_file_dumper",
    "test_util/",
    "tools/",
    "util/build_version",
    "utilities/backup/",
    "utilities/blob_db/",
    "utilities/fault_injection",
    "utilities/persistent_cache/",
    "utilities/secondary_index/",
    "utilities/simulator_cache/",
    "utilities/transactions/lock/",
    "utilities/transactions/optimistic",
    "utilities/transactions/pessimistic",
    "utilities/transactions/transaction",
    "utilities/transactions/write_",
];

/// Features of Linux and of the compilers, in the names that RocksDB uses.
const DEFINES: &[&str] = &[
    "HAVE_ALIGNED_NEW",
    "HAVE_UINT128_EXTENSION",
    "LZ4",
    "NDEBUG",
    "OS_LINUX",
    "ROCKSDB_AUXV_GETAUXVAL_PRESENT",
    "ROCKSDB_FALLOCATE_PRESENT",
    "ROCKSDB_LIB_IO_POSIX",
    "ROCKSDB_PLATFORM_POSIX",
    "ROCKSDB_RANGESYNC_PRESENT",
    "ROCKSDB_SCHED_GETCPU_PRESENT",
];

fn main() -> Result<()> {
    println!("cargo::rerun-if-changed=sources/Cargo.lock");
    for name in ["RING_ROCKSDB_SOURCES", "ROCKSDB_LIB_DIR", "ROCKSDB_INCLUDE_DIR"] {
        println!("cargo::rerun-if-env-changed={name}");
    }
    if env::var("CARGO_CFG_TARGET_OS")? != "linux" || env::var("CARGO_CFG_TARGET_POINTER_WIDTH")? != "64" {
        return Err("control nodes need 64-bit Linux: build only the client with --no-default-features".into());
    }
    if let Some(libraries) = env::var_os("ROCKSDB_LIB_DIR").filter(|path| !path.is_empty()) {
        return link_installed(Path::new(&libraries));
    }
    let sources = env::var_os("RING_ROCKSDB_SOURCES").map_or_else(download, |path| Ok(PathBuf::from(path)))?;
    // With relative paths, a compiler cache serves all profiles and checkouts.
    env::set_current_dir(env::var("OUT_DIR")?)?;
    write_bindings(&sources.join("rocksdb/include"))?;
    compile(&sources)
}

fn write_bindings(headers: &Path) -> Result<()> {
    let builder = bindgen::builder().header(headers.join("rocksdb/c.h").to_string_lossy()).allowlist_file(".*/rocksdb/c\\.h");
    Ok(builder.generate()?.write_to_file(Path::new(&env::var("OUT_DIR")?).join("bindings.rs"))?)
}

/// Uses a shared library of this machine. Another version could write files that a release of ring cannot read.
fn link_installed(libraries: &Path) -> Result<()> {
    let (_, version) = env!("CARGO_PKG_VERSION").split_once('+').ok_or("Cargo.toml names no version of RocksDB")?;
    let (series, _) = version.rsplit_once('.').ok_or("the version of RocksDB in Cargo.toml needs three parts")?;
    let library = libraries.join("librocksdb.so");
    println!("cargo::rerun-if-changed={}", library.display());
    let advice = format!("set it to the absolute path of the folder with RocksDB {series}, or unset it to compile RocksDB");
    let file = library.canonicalize().map_err(|error| format!("ROCKSDB_LIB_DIR: {}: {error}: {advice}", library.display()))?;
    if file.file_stem().is_none_or(|stem| *stem != *format!("librocksdb.so.{series}")) {
        return Err(format!("ROCKSDB_LIB_DIR: {} is another version: {advice}", file.display()).into());
    }
    let beside = libraries.ancestors().skip(1).take(2).map(|prefix| prefix.join("include"));
    let mut folders = env::var_os("ROCKSDB_INCLUDE_DIR").map(PathBuf::from).into_iter().chain(beside);
    let headers = folders.find(|folder| folder.join("rocksdb/c.h").is_file());
    write_bindings(&headers.ok_or("cannot find rocksdb/c.h: set ROCKSDB_INCLUDE_DIR to the folder that contains it")?)?;
    println!("cargo::rustc-link-search=native={}", libraries.display());
    println!("cargo::rustc-link-lib=dylib=rocksdb");
    Ok(())
}

/// Returns the folder of the published crate.
fn download() -> Result<PathBuf> {
    let output = Command::new(env::var("CARGO")?)
        .args(["metadata", "--locked", "--format-version=1", "--manifest-path=sources/Cargo.toml", "--filter-platform"])
        .arg(env::var("HOST")?)
        .output()?;
    if !output.status.success() {
        eprintln!("{}", String::from_utf8_lossy(&output.stderr));
        return Err("cannot download the crate librocksdb-sys: unpack it, and set RING_ROCKSDB_SOURCES to its folder".into());
    }
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout)?;
    let mut packages = metadata["packages"].as_array().into_iter().flatten();
    let package = packages.find(|package| package["name"] == "librocksdb-sys" && package["version"] == env!("CARGO_PKG_VERSION"));
    let folder = package.and_then(|package| Path::new(package["manifest_path"].as_str()?).parent());
    Ok(folder.ok_or("sources/Cargo.lock has another version of librocksdb-sys than Cargo.toml")?.to_owned())
}

fn compile(sources: &Path) -> Result<()> {
    let mut build = cc::Build::new();
    build.cpp(true).std("c++20").warnings(false).flags(["-w", "-include", "cstdint"]);
    // A thread can still close a database while its process exits. It would abort on the destroyed mutexes of RocksDB's timer.
    build.flag_if_supported("-fno-c++-static-destructors");
    // Optimisation more than doubles the compile time, and tests spend little time in RocksDB.
    let level = if env::var("OPT_LEVEL")? == "0" { 0 } else { 2 };
    build.opt_level(level).debug(false).force_frame_pointer(false).inherit_rustflags(false);
    build.includes([sources.join("rocksdb"), sources.join("rocksdb/include"), PathBuf::from("lz4")]);
    for name in DEFINES {
        build.define(name, "1");
    }
    // Checksums use SSE 4.2.
    if env::var("CARGO_CFG_TARGET_ARCH")? == "x86_64" {
        build.flag("-march=x86-64-v2");
    }
    fs::create_dir_all("lz4")?;
    for name in ["lz4.h", "lz4hc.h"] {
        fs::copy(Path::new(&env::var("DEP_LZ4_INCLUDE")?).join(name), Path::new("lz4").join(name))?;
    }

    let list = fs::read_to_string(sources.join("rocksdb_lib_sources.txt"))?;
    let used = list.split_whitespace().filter(|file| !UNUSED.iter().any(|prefix| file.starts_with(prefix)));
    let includes: Vec<String> = used.map(|file| format!("#include \"{file}\"\n")).collect();
    for (number, unit) in includes.chunks(includes.len().div_ceil(UNITS)).enumerate() {
        let name = format!("unit{number}.cc");
        fs::write(&name, unit.concat())?;
        build.file(name);
    }
    Ok(build.file(sources.join("build_version.cc")).try_compile("rocksdb")?)
}
