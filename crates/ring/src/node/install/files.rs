//! Installs this program and its units, and keeps the files that they replace.

use std::fs::{self, File};
use std::io::{self};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use ring_cli::output::print_note;
use ring_support::files::NewFile;
use sha2::{Digest as _, Sha256};

macro_rules! unit_file {
    ($name:literal) => {
        include_bytes!(concat!("../../../../../cluster/systemd/", $name))
    };
}

/// The files below the prefix, as in the archive of a release, with their modes.
const FILES: [(&str, &[u8], u32); 7] = [
    ("lib/systemd/system/ring-server.service", unit_file!("ring-server.service"), 0o644),
    ("lib/systemd/system/ring-agent.service", unit_file!("ring-agent.service"), 0o644),
    ("lib/systemd/system/ring-snapshot.service", unit_file!("ring-snapshot.service"), 0o644),
    ("lib/systemd/system/ring-snapshot.timer", unit_file!("ring-snapshot.timer"), 0o644),
    ("lib/systemd/system/system.slice.d/50-ring.conf", unit_file!("system-slice.conf"), 0o644),
    ("lib/systemd/system/machine.slice.d/50-ring.conf", unit_file!("system-slice.conf"), 0o644),
    ("sbin/ring-snapshot", unit_file!("ring-snapshot"), 0o755),
];
/// The starts of the SHA-256 sums of the released units. The manual has told users to copy them to `/etc`, where they hide new ones.
const RELEASED_UNITS: [&str; 4] = ["fd627ce2627235be", "04632e697cd72e28", "efff8bc8edb6192e", "4b40ed0941045ac2"];
const PROGRAM: &str = "bin/ring";
/// Below the root.
const PREVIOUS: &str = "usr/local/lib/ring/previous";
/// Lists the paths that the last installation has changed. One without a copy beside this list did not exist.
const CHANGED: &str = "changed";

/// A path below the root, and its new content and mode. None deletes it.
type Change = (PathBuf, Option<(Vec<u8>, u32)>);

pub(super) struct Installation {
    root: PathBuf,
    source: PathBuf,
    /// The program of the running service, if a package has replaced its file since the start.
    replaced: Option<PathBuf>,
}

impl Installation {
    pub(super) fn of_this_host() -> Self {
        Self { root: "/".into(), source: "/proc/self/exe".into(), replaced: None }
    }

    /// A return then leads to that program, and not to one that has never run.
    pub(super) fn with_replaced(self, replaced: Option<PathBuf>) -> Self {
        Self { replaced, ..self }
    }

    /// The file with the present content of a path.
    fn present(&self, path: &Path) -> PathBuf {
        self.replaced.clone().filter(|_| path.ends_with(PROGRAM)).unwrap_or_else(|| self.root.join(path))
    }

    /// The files of a package are replaced in their places. A second program in `/usr/local` would hide each later package.
    fn prefix(&self) -> &'static Path {
        let has = |prefix: &str| self.root.join(prefix).join(PROGRAM).exists();
        Path::new(if has("usr") && !has("usr/local") { "usr" } else { "usr/local" })
    }

    pub(super) fn program(&self) -> PathBuf {
        self.root.join(self.prefix()).join(PROGRAM)
    }

    /// The program comes first, because it also runs with older units.
    fn changes(&self) -> Result<Vec<Change>> {
        let mut wanted =
            vec![(self.prefix().join(PROGRAM), Some((fs::read(&self.source).context("cannot read this program")?, 0o755)))];
        wanted.extend(FILES.map(|(name, content, mode)| (self.prefix().join(name), Some((content.to_vec(), mode)))));
        let exemption = Path::new("etc/needrestart/conf.d/ring.conf");
        if self.root.join(exemption).parent().is_some_and(Path::is_dir) && !self.root.join(exemption).exists() {
            wanted.push((exemption.to_owned(), Some((unit_file!("needrestart.conf").to_vec(), 0o644))));
        }
        for (name, content, _) in &FILES[..2] {
            let copy = Path::new("etc").join(name.trim_start_matches("lib/"));
            let Ok(found) = fs::read(self.root.join(&copy)) else { continue };
            if found == *content || RELEASED_UNITS.iter().any(|start| hex::encode(Sha256::digest(&found)).starts_with(start)) {
                wanted.push((copy, None));
            } else {
                print_note(&format!(
                    "warning: /{} has changes of yours, and hides the new unit; move them to `systemctl edit`",
                    copy.display()
                ));
            }
        }
        let differs = |file: PathBuf, new: Option<&Vec<u8>>| fs::read(file).ok().as_ref() != new;
        wanted.retain(|(path, new)| {
            let new = new.as_ref().map(|(content, _)| content);
            differs(self.root.join(path), new) || (self.replaced.is_some() && differs(self.present(path), new))
        });
        Ok(wanted)
    }

    /// Returns whether a file has changed. After an error, all files are as before.
    pub(super) fn install(&self) -> Result<bool> {
        let (changes, previous) = (self.changes()?, self.root.join(PREVIOUS));
        if changes.is_empty() {
            return Ok(false);
        }
        self.keep(&changes).with_context(|| format!("cannot keep the present files in {}", previous.display()))?;
        for (path, new) in &changes {
            let path = self.root.join(path);
            let written = new.as_ref().map_or_else(|| fs::remove_file(&path), |(content, mode)| replace(&path, content, *mode));
            if let Err(error) = written {
                let state = if self.undo().is_ok() { "nothing was changed" } else { "the previous files are not all back" };
                return Err(error).with_context(|| format!("cannot write {}, and {state}", path.display()));
            }
        }
        Ok(true)
    }

    fn keep(&self, changes: &[Change]) -> io::Result<()> {
        let previous = self.root.join(PREVIOUS);
        if previous.exists() {
            fs::remove_dir_all(&previous)?;
        }
        for (path, _) in changes.iter().filter(|(path, _)| self.root.join(path).exists()) {
            let (present, kept) = (self.present(path), previous.join(path));
            kept.parent().map_or(Ok(()), fs::create_dir_all)?;
            present
                .canonicalize()
                .and_then(|real| fs::hard_link(real, &kept))
                .or_else(|_| fs::copy(&present, &kept).and_then(|_| File::open(&kept)?.sync_all()))?;
        }
        let list: Vec<_> = changes.iter().map(|(path, _)| path.to_string_lossy()).collect();
        replace(&previous.join(CHANGED), list.join("\n").as_bytes(), 0o644)
    }

    /// False after the first installation, whose return would delete ring.
    pub(super) fn can_undo(&self) -> bool {
        let (previous, program) = (self.root.join(PREVIOUS), self.prefix().join(PROGRAM));
        let changed = fs::read_to_string(previous.join(CHANGED));
        changed.is_ok_and(|list| previous.join(&program).exists() || list.lines().all(|name| Path::new(name) != program))
    }

    /// Returns to the files from before the last installation.
    pub(super) fn undo(&self) -> Result<()> {
        let previous = self.root.join(PREVIOUS);
        let list = fs::read_to_string(previous.join(CHANGED)).context("this host has no previous files")?;
        for name in list.lines().rev() {
            let (kept, path) = (previous.join(name), self.root.join(name));
            let restored = match kept.metadata() {
                // A rename needs no free space, which may be the cause of the failure.
                Ok(found) => fs::rename(&kept, &path).or_else(|_| replace(&path, &fs::read(&kept)?, found.permissions().mode())),
                Err(_) if path.exists() => fs::remove_file(&path),
                Err(_) => Ok(()),
            };
            restored.with_context(|| format!("cannot put {} back", path.display()))?;
            // After an interruption, a file that is back must not count as one that did not exist.
            let rest: Vec<_> = list.lines().take_while(|other| *other != name).collect();
            fs::write(previous.join(CHANGED), rest.join("\n"))?;
        }
        Ok(fs::remove_dir_all(previous)?)
    }
}

/// A power cut leaves the old or the new file. A running program keeps its old one.
fn replace(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    NewFile::unique(path)?.fill(content)?.with_mode(mode)?.commit().map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(files: &[(&str, &[u8])]) -> (tempfile::TempDir, Installation) {
        let dir = tempfile::tempdir().unwrap();
        for (path, content) in [("new", &b"new"[..])].iter().chain(files) {
            replace(&dir.path().join(path), content, 0o755).unwrap();
        }
        let installation = Installation { root: dir.path().to_owned(), source: dir.path().join("new"), replaced: None };
        (dir, installation)
    }

    #[test]
    fn a_package_is_replaced_in_its_place_and_returns() {
        let (own, copied) = ("etc/systemd/system/ring-agent.service", "etc/systemd/system/ring-server.service");
        let (dir, installation) = host(&[("usr/bin/ring", b"old"), (own, b"mine"), (copied, FILES[0].1)]);
        let read = |path: &str| fs::read(dir.path().join(path)).ok();
        assert!(installation.install().unwrap() && !installation.install().unwrap());
        assert_eq!(
            [read("usr/bin/ring"), read("usr/local/bin/ring"), read(own), read(copied)],
            [Some(b"new".into()), None, Some(b"mine".into()), None]
        );
        installation.undo().unwrap();
        assert_eq!(
            [read("usr/bin/ring"), read(copied), read("usr/sbin/ring-snapshot")],
            [Some(b"old".into()), Some(FILES[0].1.into()), None]
        );
        assert!(!installation.can_undo());
        let (_dir, first) = host(&[]);
        assert!(first.install().unwrap() && !first.can_undo());
    }

    #[test]
    fn the_running_program_returns_if_a_package_has_replaced_its_file() {
        let (dir, installation) = host(&[("usr/bin/ring", b"new"), ("running", b"old")]);
        let installation = installation.with_replaced(Some(dir.path().join("running")));
        assert!(installation.install().unwrap());
        installation.undo().unwrap();
        assert_eq!(fs::read(installation.program()).unwrap(), b"old");
    }

    #[test]
    fn a_failed_write_leaves_the_previous_program() {
        let (dir, installation) = host(&[("usr/local/bin/ring", b"old"), ("usr/local/sbin", b"no folder")]);
        assert!(installation.install().unwrap_err().to_string().contains("nothing was changed"));
        assert_eq!(fs::read(installation.program()).unwrap(), b"old");
        assert!(!dir.path().join("usr/local").join(FILES[0].0).exists());
    }
}
