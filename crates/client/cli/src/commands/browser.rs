//! Opens URLs in the browser.

use std::ffi::OsStr;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::process::Stdio;

use tokio::process::Command;

const OPENER: &str = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };

/// The file that redirects the browser. Drop deletes it.
pub(super) struct StartPage(PathBuf);

impl Drop for StartPage {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

/// Opens a secret URL. Other users can read the arguments of a process, so the URL is in a private file.
pub(super) fn open(url: &str) -> io::Result<StartPage> {
    let path = std::env::temp_dir().join(format!("ring-dashboard-{:016x}.html", rand::random::<u64>()));
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
    let page = StartPage(path);
    writeln!(file, r#"<!doctype html><meta http-equiv="refresh" content="0;url={url}"><a href="{url}">Open the dashboard</a>"#)?;
    open_public(&page.0)?;
    Ok(page)
}

pub(super) fn open_public(target: impl AsRef<OsStr>) -> io::Result<()> {
    // In its own process group, the browser does not receive Ctrl-C.
    Command::new(OPENER)
        .arg(target)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()
        .map(drop)
}
