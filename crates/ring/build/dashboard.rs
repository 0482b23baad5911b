//! Compresses the built files of the dashboard, and generates their list. Their sources are in `web/`.

use std::error::Error;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use flate2::Compression;
use flate2::write::GzEncoder;

const DIST: &str = "dashboard";

pub(crate) fn embed() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={DIST}");
    let out = PathBuf::from(env::var("OUT_DIR")?);
    let mut paths = Vec::new();
    if Path::new(DIST).join("index.html").exists() {
        collect(Path::new(DIST), &mut paths)?;
    } else {
        println!("cargo::warning={DIST}/index.html is missing, so this build has no dashboard; run `npm run build` in web/");
    }
    paths.sort();
    let mut entries = Vec::new();
    for (index, path) in paths.iter().enumerate() {
        let name = path.strip_prefix(DIST)?.to_string_lossy();
        let content = fs::read(path)?;
        let compressed = compress(&content)?;
        let embed = |suffix: &str, bytes: &[u8]| {
            let file = format!("{index}.{suffix}");
            fs::write(out.join(&file), bytes).map(|()| format!(r#"include_bytes!(concat!(env!("OUT_DIR"), "/{file}"))"#))
        };
        let gzip =
            if compressed.len() < content.len() { format!("Some({})", embed("gz", &compressed)?) } else { "None".to_owned() };
        let (content, kind) = (embed("raw", &content)?, content_type(path));
        entries.push(format!("DashboardFile {{ path: {name:?}, content_type: {kind:?}, content: {content}, gzip: {gzip} }}"));
    }
    fs::write(out.join("dashboard.rs"), format!("&[{}]", entries.join(",\n")))?;
    Ok(())
}

/// Adds all files below `folder`, except hidden ones.
fn collect(folder: &Path, paths: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with('.') {
            continue;
        }
        if entry.file_type()?.is_dir() {
            collect(&entry.path(), paths)?;
        } else {
            paths.push(entry.path());
        }
    }
    Ok(())
}

fn compress(content: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(content)?;
    encoder.finish()
}

fn content_type(path: &Path) -> &'static str {
    match path.extension().and_then(std::ffi::OsStr::to_str).unwrap_or_default() {
        "html" => "text/html; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "txt" | "md" => "text/plain; charset=utf-8",
        "json" | "map" => "application/json",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "ico" => "image/x-icon",
        "woff2" => "font/woff2",
        _ => "application/octet-stream",
    }
}
