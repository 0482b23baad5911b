//! Selects the kernel of guests: the configured one, else an installed one, else the copy of one that was installed.
//!
//! A copy is a directory with the files `kernel`, `version` and `modules/NUMBER-NAME.ko`. It gets its name when it is complete.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use ring_support::files::sync_dir;
use sha2::{Digest, Sha256};

use super::{modules, read_uncompressed};
use crate::config::VmConfig;

pub(super) const DIR_PREFIX: &str = "kernel-";
/// The name of an installed kernel is this prefix and its version.
const INSTALLED_PREFIX: &str = "vmlinuz-";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Kernel {
    /// Empty for a configured kernel.
    pub(crate) version: String,
    pub(crate) image: PathBuf,
    pub(crate) modules: Vec<PathBuf>,
}

impl Kernel {
    /// Changes nothing. The error names each rejected kernel.
    pub(crate) fn find(config: &VmConfig) -> Result<Self, String> {
        let root = &config.system_root;
        if let Some(image) = config.kernel.clone() {
            let installed = version_of(&image).filter(|_| config.modules.is_empty());
            let found = installed.and_then(|version| modules::resolve(&modules_dir(root, &version)).ok());
            return Ok(Self { version: String::new(), image, modules: found.unwrap_or_else(|| config.modules.clone()) });
        }
        let mut rejected = Vec::new();
        for version in installed_versions(root) {
            match Self::installed(root, &version) {
                Ok(kernel) => return Ok(kernel),
                Err(reason) => rejected.push(format!("{version}: {reason}")),
            }
        }
        let reason = if rejected.is_empty() { "/boot has no kernel".to_owned() } else { rejected.join("; ") };
        let mut copies = files_in(&config.boot_dir()).into_iter().filter(|path| name_of(path).starts_with(DIR_PREFIX));
        copies.find_map(|dir| Self::in_copy(&dir).ok()).ok_or(reason)
    }

    fn installed(root: &Path, version: &str) -> Result<Self, String> {
        let image = root.join("boot").join(format!("{INSTALLED_PREFIX}{version}"));
        // Ubuntu lets only root read its kernels.
        File::open(&image).map_err(|error| format!("cannot read {}: {}", image.display(), error.kind()))?;
        Ok(Self { version: version.to_owned(), image, modules: modules::resolve(&modules_dir(root, version))? })
    }

    fn in_copy(dir: &Path) -> io::Result<Self> {
        let version = fs::read_to_string(dir.join("version"))?;
        Ok(Self { version, image: dir.join("kernel"), modules: files_in(&dir.join("modules")) })
    }

    /// Returns the uncompressed copy below `parent`. Its name depends on its content, because an upgrade can keep the version.
    pub(super) fn copy_to(&self, parent: &Path) -> io::Result<Self> {
        let read = |path: &Path| {
            read_uncompressed(path).map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
        };
        let mut files =
            vec![("version".to_owned(), self.version.clone().into_bytes()), ("kernel".to_owned(), read(&self.image)?)];
        for (number, path) in self.modules.iter().enumerate() {
            let name = modules::module_name(name_of(path).trim_start_matches(|c: char| c.is_ascii_digit() || c == '-'));
            files.push((format!("modules/{number:03}-{name}.ko"), read(path)?));
        }
        let hash = files.iter().fold(Sha256::new(), |hash, (_, content)| hash.chain_update(content)).finalize();
        let dir = parent.join(format!("{DIR_PREFIX}{}", hex::encode(&hash[..16])));
        if !dir.exists() {
            fs::create_dir_all(parent)?;
            let staged = tempfile::Builder::new().prefix(&format!(".{DIR_PREFIX}")).tempdir_in(parent)?;
            fs::create_dir(staged.path().join("modules"))?;
            for (name, content) in &files {
                let mut file = File::create_new(staged.path().join(name))?;
                file.write_all(content).and_then(|()| file.sync_all())?;
            }
            sync_dir(&staged.path().join("modules")).and_then(|()| sync_dir(staged.path()))?;
            fs::rename(staged.path(), &dir).and_then(|()| sync_dir(parent))?;
        }
        Self::in_copy(&dir)
    }
}

/// The running kernel is first, because it is known to work on this processor. The others follow from the newest.
fn installed_versions(root: &Path) -> Vec<String> {
    let running = rustix::system::uname().release().to_string_lossy().into_owned();
    let numbers = |version: &str| version.split(|c: char| !c.is_ascii_digit()).filter_map(|part| part.parse().ok()).collect();
    let mut versions: Vec<_> = files_in(&root.join("boot")).iter().filter_map(|path| version_of(path)).collect();
    versions.sort_by_cached_key(|version| -> (bool, Vec<u64>) { (*version == running, numbers(version)) });
    versions.reverse();
    versions
}

/// Follows links such as `/vmlinuz`.
fn version_of(image: &Path) -> Option<String> {
    name_of(&image.canonicalize().ok()?).strip_prefix(INSTALLED_PREFIX).map(str::to_owned)
}

fn modules_dir(root: &Path, version: &str) -> PathBuf {
    let [plain, merged] = ["lib/modules", "usr/lib/modules"].map(|dir| root.join(dir).join(version));
    if merged.exists() { merged } else { plain }
}

fn files_in(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    files.sort();
    files
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
