//! Creates the initramfs for OCI instances. It contains only the init of ring and kernel modules.
//!
//! The format is an uncompressed newc cpio archive, which all kernels can unpack.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use ring_support::files::NewFile;
use sha2::{Digest, Sha256};

/// The init, a static program.
const INIT: &[u8] = include_bytes!(env!("RING_GUEST_INIT"));

/// Prefix of the file name.
pub(super) const FILE_PREFIX: &str = "init-";

/// File type bits of an entry.
const FILE: u32 = 0o100_000;
const DIRECTORY: u32 = 0o040_000;
const CHARACTER_DEVICE: u32 = 0o020_000;

/// Writes the initramfs to `dir` if it is missing, and returns its path. The file name contains a hash of the content.
///
/// The init loads the files in `modules` first, in any order. Kernels need this if virtio, vsock, ext4 or overlayfs are modules.
pub(super) fn initramfs(dir: &Path, modules: &[PathBuf]) -> io::Result<PathBuf> {
    let archive = archive(modules)?;
    let hash = hex::encode(&Sha256::digest(&archive)[..16]);
    let path = dir.join(format!("{FILE_PREFIX}{hash}.cpio"));
    if fs::metadata(&path).is_ok_and(|found| found.len() == archive.len() as u64) {
        return Ok(path);
    }
    fs::create_dir_all(dir)?;
    // If another process created the file first, it has the same content.
    NewFile::unique(&path)?.fill(&archive)?.with_mode(0o644)?.commit()?;
    Ok(path)
}

fn archive(modules: &[PathBuf]) -> io::Result<Vec<u8>> {
    let mut archive = Archive::default();
    archive.add("dev", DIRECTORY | 0o755, (0, 0), b"")?;
    // The standard library uses these devices before the init has mounted anything.
    archive.add("dev/console", CHARACTER_DEVICE | 0o600, (5, 1), b"")?;
    archive.add("dev/null", CHARACTER_DEVICE | 0o666, (1, 3), b"")?;
    archive.add("init", FILE | 0o755, (0, 0), INIT)?;
    if !modules.is_empty() {
        archive.add("modules", DIRECTORY | 0o755, (0, 0), b"")?;
    }
    for (number, path) in modules.iter().enumerate() {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let with_path = |error: io::Error| {
            let path = path.display();
            io::Error::new(error.kind(), format!("server.runtime.cloud_hypervisor.kernel_modules: {path}: {error}"))
        };
        let content = super::read_uncompressed(path).map_err(with_path)?;
        archive.add(&format!("modules/{number:03}-{name}"), FILE | 0o644, (0, 0), &content)?;
    }
    archive.finish()
}

/// A growing archive. It contains no data of the host and no times.
#[derive(Default)]
struct Archive {
    bytes: Vec<u8>,
    entries: u32,
}

impl Archive {
    /// Adds an entry. Header, name and content are padded to multiples of four bytes.
    fn add(&mut self, name: &str, mode: u32, device: (u32, u32), content: &[u8]) -> io::Result<()> {
        let size = u32::try_from(content.len()).map_err(io::Error::other)?;
        self.entries += 1;
        let links = 1;
        let fields = [
            self.entries,
            mode,
            0,
            0,
            links,
            0,
            size,
            0,
            0,
            device.0,
            device.1,
            u32::try_from(name.len() + 1).map_err(io::Error::other)?,
            0,
        ];
        self.bytes.extend_from_slice(b"070701");
        for field in fields {
            write!(self.bytes, "{field:08x}")?;
        }
        self.bytes.extend_from_slice(name.as_bytes());
        self.bytes.push(0);
        self.pad();
        self.bytes.extend_from_slice(content);
        self.pad();
        Ok(())
    }

    fn pad(&mut self) {
        self.bytes.resize(self.bytes.len().next_multiple_of(4), 0);
    }

    fn finish(mut self) -> io::Result<Vec<u8>> {
        self.add("TRAILER!!!", 0, (0, 0), b"")?;
        self.bytes.resize(self.bytes.len().next_multiple_of(512), 0);
        Ok(self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn other_tools_can_read_the_archive() {
        let dir = tempfile::tempdir().unwrap();
        let module = dir.path().join("virtio.ko");
        fs::write(&module, "no module").unwrap();
        let path = initramfs(&dir.path().join("data"), std::slice::from_ref(&module)).unwrap();
        if Command::new("busybox").stdout(Stdio::null()).status().is_err() {
            return;
        }
        let out = dir.path().join("out");
        fs::create_dir(&out).unwrap();
        let unpacked = Command::new("busybox")
            .args(["cpio", "-i", "-d", "init", "modules/000-virtio.ko"])
            .current_dir(&out)
            .stdin(fs::File::open(&path).unwrap())
            .output()
            .unwrap();
        assert!(unpacked.status.success(), "{}", String::from_utf8_lossy(&unpacked.stderr));
        assert!(fs::read(out.join("init")).unwrap() == INIT, "the unpacked init differs");
        assert_eq!(fs::read_to_string(out.join("modules/000-virtio.ko")).unwrap(), "no module");
        assert_eq!(fs::metadata(out.join("init")).unwrap().permissions().mode() & 0o777, 0o755);
    }

    #[test]
    fn the_archive_is_written_once_and_named_by_content() {
        let dir = tempfile::tempdir().unwrap();
        let path = initramfs(dir.path(), &[]).unwrap();
        let written = fs::metadata(&path).unwrap().modified().unwrap();
        assert_eq!(initramfs(dir.path(), &[]).unwrap(), path);
        assert_eq!(fs::metadata(&path).unwrap().modified().unwrap(), written, "the file was written again");
        // An incomplete file from a crash is replaced.
        fs::write(&path, "half").unwrap();
        assert_eq!(initramfs(dir.path(), &[]).unwrap(), path);
        assert!(fs::metadata(&path).unwrap().len() > INIT.len() as u64);
        let module = dir.path().join("m.ko");
        fs::write(&module, "m").unwrap();
        assert_ne!(initramfs(dir.path(), &[module]).unwrap(), path);
        let missing = initramfs(dir.path(), &[PathBuf::from("/no/such.ko")]).unwrap_err().to_string();
        assert!(missing.contains("/no/such.ko"), "{missing}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 3, "a temporary file remains");
    }

    #[test]
    fn the_init_is_static() {
        assert_eq!(&INIT[..4], b"\x7fELF");
        // A dynamic program contains the name of its loader.
        assert!(!INIT.windows(12).any(|window| window == b"/ld-linux-x8"), "the init is not static");
        println!("the init has {} bytes", INIT.len());
    }
}
