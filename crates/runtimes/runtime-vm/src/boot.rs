//! Provides the kernel and the initramfs with which OCI images boot.
//!
//! ```text
//! <data>/boot/
//!     kernel-<hash>/    copy of an installed kernel, see [`kernel`]
//!     init-<hash>.cpio  the init of ring with the modules
//! ```

mod initramfs;
pub(crate) mod kernel;
mod modules;
pub(crate) mod trial;

use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ring_runtime::remove_all;
use tokio::sync::OnceCell;

use self::kernel::Kernel;
use crate::config::VmConfig;
use crate::host::version::is_at_least;

#[derive(Clone, Debug)]
pub(crate) struct BootFiles {
    pub(crate) kernel: PathBuf,
    pub(crate) initramfs: PathBuf,
    /// False if the version of the kernel is unknown.
    pub(crate) has_acls: bool,
}

/// Keeps the first usable files, so an upgrade of the host changes nothing before the next start of the agent.
pub(crate) struct GuestBoot {
    config: Arc<VmConfig>,
    files: OnceCell<BootFiles>,
}

impl GuestBoot {
    pub(crate) fn new(config: Arc<VmConfig>) -> Self {
        Self { config, files: OnceCell::new() }
    }

    /// Searches again after an error, so a kernel that is installed later needs no restart of the agent.
    pub(crate) async fn files(&self) -> Result<&BootFiles, String> {
        let prepare = async || {
            let config = Arc::clone(&self.config);
            let prepared = tokio::task::spawn_blocking(move || prepare(&config, Kernel::find(&config)?)).await;
            prepared.map_err(|error| error.to_string())?
        };
        self.files
            .get_or_try_init(prepare)
            .await
            .map_err(|reason| format!("no kernel for OCI images: {reason}; run ring doctor on this node"))
    }
}

fn prepare(config: &VmConfig, kernel: Kernel) -> Result<BootFiles, String> {
    let dir = config.boot_dir();
    let write = || {
        let kernel = if config.kernel.is_some() { kernel } else { kernel.copy_to(&dir)? };
        let initramfs = initramfs::initramfs(&dir, &kernel.modules)?;
        // A running guest has both in its memory.
        for path in fs::read_dir(&dir)?.flatten().map(|entry| entry.path()) {
            if path != initramfs && !kernel.image.starts_with(&path) && is_own(&path, config) {
                if path.is_dir() { remove_all(&path) } else { fs::remove_file(&path) }?;
            }
        }
        io::Result::Ok(BootFiles { has_acls: is_at_least(&kernel.version, (5, 13)), kernel: kernel.image, initramfs })
    };
    write().map_err(|error| format!("cannot write the files in {}: {error}", dir.display()))
}

/// A configured kernel leaves the copy alone, because the host may have no other one when the setting is removed.
fn is_own(path: &Path, config: &VmConfig) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let name = name.trim_start_matches('.');
    name.starts_with(initramfs::FILE_PREFIX) || (config.kernel.is_none() && name.starts_with(kernel::DIR_PREFIX))
}

/// Distributions compress modules, and kernels for arm64. Few kernels can load such a module by themselves.
fn read_uncompressed(path: &Path) -> io::Result<Vec<u8>> {
    let (bytes, mut plain) = (fs::read(path)?, Vec::new());
    match bytes.as_slice() {
        packed @ [0xfd, b'7', b'z', b'X', b'Z', ..] => lzma_rust2::XzReader::new(packed, true).read_to_end(&mut plain)?,
        packed @ [0x28, 0xb5, 0x2f, 0xfd, ..] => zstd::Decoder::new(packed)?.read_to_end(&mut plain)?,
        packed @ [0x1f, 0x8b, ..] => flate2::read::GzDecoder::new(packed).read_to_end(&mut plain)?,
        _ => return Ok(bytes),
    };
    Ok(plain)
}

#[cfg(test)]
mod tests;
