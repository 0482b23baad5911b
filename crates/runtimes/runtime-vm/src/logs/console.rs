//! Reads the serial console of a VM.
//!
//! The VMM appends to this file and keeps it open, so ring cannot rename or truncate it. Instead, ring replaces the parts that it
//! has read with a hole. The file keeps its length but uses no space.
//!
//! If the unread part becomes too large, the log trimmer also removes its oldest data (see [`super::log_trimmer`]). The reader
//! continues after the hole.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::host::punch_hole;

/// Maximum size of one read in bytes.
const READ_SIZE: usize = 64 * 1024;

/// Number of read bytes that stay in the file, so that users can see why a guest did not boot.
const RETAINED_BYTES: u64 = 1 << 20;

/// Number of bytes at the end of the console that error messages use.
const TAIL_BYTES: u64 = 16 * 1024;

/// Maximum number of lines in an error message.
const TAIL_LINES: usize = 5;

/// Linux prints this line before registers and a stack trace.
const PANIC: &str = "Kernel panic - not syncing";

/// Linux prints this line after them.
const PANIC_END: &str = "---[ end Kernel panic";

/// Console of one instance with the read position.
#[derive(Clone, Debug)]
pub(crate) struct Console {
    path: PathBuf,
    offset: u64,
    /// End of the hole.
    freed: u64,
}

impl Console {
    /// Creates a reader that starts at this offset.
    pub(crate) fn new(path: &Path, offset: u64) -> Self {
        Self { path: path.to_owned(), offset, freed: 0 }
    }

    /// Returns the offset and the bytes of the next part. The part is empty if there is no new output.
    pub(crate) fn read(&mut self) -> io::Result<(u64, Vec<u8>)> {
        let file = match File::options().read(true).write(true).open(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok((self.offset, Vec::new())),
            opened => opened?,
        };
        let Some((at, piece)) = punch_hole::read_data(&file, self.offset, READ_SIZE)? else {
            return Ok((self.offset, Vec::new()));
        };
        self.offset = at + piece.len() as u64;
        self.free_read_part(&file);
        Ok((at, piece))
    }

    fn free_read_part(&mut self, file: &File) {
        let until = self.offset.saturating_sub(RETAINED_BYTES);
        if until < self.freed + RETAINED_BYTES {
            return;
        }
        if let Err(error) = punch_hole::punch(file, self.freed, until) {
            tracing::warn!(path = %self.path.display(), %error, "cannot free disk space of the console output");
        }
        self.freed = until;
    }
}

/// Returns the last lines for an error message. After a kernel panic, they end with its reason.
pub(crate) fn tail(path: &Path) -> Option<String> {
    let file = File::open(path).ok()?;
    let length = file.metadata().ok()?.len();
    let mut bytes = vec![0; usize::try_from(length.min(TAIL_BYTES)).ok()?];
    file.read_exact_at(&mut bytes, length.saturating_sub(TAIL_BYTES)).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let printable = |c: char| if c.is_control() && c != '\n' { ' ' } else { c };
    let lines: Vec<String> = text.lines().map(|line| line.trim_end().replace(|c| printable(c) != c, " ")).collect();
    let is_panic = |line: &String| line.contains(PANIC) && !line.contains(PANIC_END);
    let end = lines.iter().rposition(is_panic).map_or(lines.len(), |line| line + 1);
    let last: Vec<_> = lines[..end].iter().rev().filter(|line| !line.is_empty()).take(TAIL_LINES).cloned().collect();
    let message = last.into_iter().rev().collect::<Vec<_>>().join(" | ");
    (!message.is_empty()).then_some(message)
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn consumed_output_is_deallocated_without_loss() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("console");
        let mut file = File::options().create(true).append(true).open(&path).unwrap();
        let mut console = Console::new(&path, 0);
        let mut read = 0;
        for round in 0..160_u32 {
            file.write_all(&vec![u8::try_from(round % 251).unwrap(); READ_SIZE]).unwrap();
            let (at, piece) = console.read().unwrap();
            assert_eq!(at, u64::from(round) * READ_SIZE as u64);
            assert!(piece.iter().all(|byte| u32::from(*byte) == round % 251), "round {round}");
            read += piece.len();
        }
        assert_eq!(read, 160 * READ_SIZE);
        assert!(console.read().unwrap().1.is_empty());
        let room = std::fs::metadata(&path).unwrap().blocks() * 512;
        assert!(room <= 4 << 20, "the file uses {room} bytes");
    }

    #[test]
    fn a_reader_continues_after_a_punched_hole() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("console");
        let mut file = File::options().create(true).append(true).open(&path).unwrap();
        file.write_all(&vec![1; 4 << 20]).unwrap();
        file.write_all(b"end").unwrap();
        let mut console = Console::new(&path, 100);
        assert_eq!(console.read().unwrap().0, 100);
        punch_hole::punch(&file, 0, 3 << 20).unwrap();
        let (at, piece) = console.read().unwrap();
        assert_eq!((at, piece[0]), (3 << 20, 1));
        let mut last = piece;
        loop {
            let (_, piece) = console.read().unwrap();
            if piece.is_empty() {
                break;
            }
            last = piece;
        }
        assert!(last.ends_with(b"end"));
    }

    #[test]
    fn the_end_of_a_console_is_one_line() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("console");
        std::fs::write(&path, "booting\r\n\r\nKernel panic - not syncing\r\n").unwrap();
        assert_eq!(tail(&path).unwrap(), "booting | Kernel panic - not syncing");
        assert_eq!(tail(&dir.path().join("none")), None);
    }

    #[test]
    fn a_panic_is_reported_with_its_reason_and_without_registers() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("console");
        let registers = "RAX: 0 RBX: 1\r\n".repeat(40);
        let told = format!(
            "up\r\n[ 2.1] Kernel panic - not syncing: no init\r\n{registers}[ 2.2] ---[ end Kernel panic - not syncing: no init ]---\r\n"
        );
        std::fs::write(&path, told).unwrap();
        assert_eq!(tail(&path).unwrap(), "up | [ 2.1] Kernel panic - not syncing: no init");
    }
}
