//! Limits the size of the files to which a VMM appends.
//!
//! The VMM writes its console, log and events to files, so that it does not depend on another process. A guest that writes
//! without end would fill the disk. So each VMM has a log trimmer, which also works while no agent is running.
//!
//! The log trimmer replaces the oldest part of a file with a hole. The file keeps its length, and readers skip the hole (see
//! [`crate::host::punch_hole`]). If a log trimmer is killed, only the limit is missing, and the next agent starts another one.
//!
//! File systems without holes (NFS before version 4.2) have no limit.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::path::Path;
use std::process::{ExitCode, Stdio};
use std::time::Duration;

use ring_runtime_host::dir_watch::DirWatch;
use ring_runtime_host::proc::{self, ProcessId};
use tokio::process::Command;

use crate::host::{punch_hole, spawn};
use crate::instance::layout::InstanceDir;

/// Number of bytes that stay in a file. Between two checks, the file can exceed this.
pub(crate) const RETAINED_BYTES: u64 = 16 << 20;

/// Size of a hole in bytes. Holes are aligned to it, because a file system frees only complete blocks.
const HOLE_SIZE: u64 = 1 << 20;

/// Minimum time between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) type Spawn = fn(&[OsString], &InstanceDir, ProcessId) -> io::Result<()>;

/// Starts the log trimmer of an instance if it is not running. This reads the arguments of all processes of the host.
pub(crate) fn ensure(command: &[OsString], dir: &InstanceDir, vmm: ProcessId) -> io::Result<()> {
    // Log trimmers of earlier VMMs are about to exit.
    let of_vmm = proc::with_argument(&format_process(vmm));
    let is_running = proc::with_argument(dir.run().as_os_str()).iter().any(|trimmer| of_vmm.contains(trimmer));
    if is_running { Ok(()) } else { start(command, dir, vmm) }
}

/// Starts the log trimmer of a new VMM. Does nothing if `command` is empty.
pub(crate) fn start(command: &[OsString], dir: &InstanceDir, vmm: ProcessId) -> io::Result<()> {
    let Some((program, first)) = command.split_first() else { return Ok(()) };
    let (run, of) = (dir.run(), format_process(vmm));
    let mut command = Command::new(program);
    command.args(first).arg(run).arg(of);
    command.stdout(Stdio::null()).stderr(Stdio::null());
    spawn::detached(command).map(drop)
}

/// Runs a log trimmer until its VMM exits. `ring` calls this for a hidden subcommand, with the remaining arguments.
pub fn log_trimmer_main(args: impl Iterator<Item = OsString>) -> ExitCode {
    let args: Vec<OsString> = args.collect();
    let [run, of] = args.as_slice() else { return ExitCode::from(2) };
    let Some(vmm) = parse_process(of) else { return ExitCode::from(2) };
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else { return ExitCode::FAILURE };
    runtime.block_on(trim_until_exit(Path::new(run), vmm));
    ExitCode::SUCCESS
}

/// Formats a process as an argument of the log trimmer.
fn format_process(process: ProcessId) -> OsString {
    format!("{}@{}", process.pid, process.start).into()
}

fn parse_process(argument: &OsStr) -> Option<ProcessId> {
    let (pid, start) = argument.to_str()?.split_once('@')?;
    Some(ProcessId { pid: pid.parse().ok()?, start: start.parse().ok()? })
}

async fn trim_until_exit(run: &Path, vmm: ProcessId) {
    let notice = DirWatch::new([run]);
    let files = [InstanceDir::console_in(run), InstanceDir::vmm_log_in(run), InstanceDir::events_in(run)];
    let exited = proc::wait_exit(vmm);
    tokio::pin!(exited);
    loop {
        for file in &files {
            // The next check retries after errors, such as a missing file.
            let _ = trim(file, RETAINED_BYTES);
        }
        let changed = async {
            tokio::time::sleep(CHECK_INTERVAL).await;
            notice.changed().await;
        };
        tokio::select! {
            () = changed => {}
            () = &mut exited => return,
        }
    }
}

/// Frees all complete blocks before the last `keep_bytes` bytes.
fn trim(path: &Path, keep_bytes: u64) -> io::Result<()> {
    let file = File::options().write(true).open(path)?;
    let until = file.metadata()?.len().saturating_sub(keep_bytes) / HOLE_SIZE * HOLE_SIZE;
    if until == 0 {
        return Ok(());
    }
    if punch_hole::next_data(&file, 0)?.is_some_and(|from| from < until) { punch_hole::punch(&file, 0, until) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn a_process_identity_round_trips() {
        let vmm = ProcessId { pid: 42, start: 98765 };
        assert_eq!(parse_process(&format_process(vmm)), Some(vmm));
        assert_eq!(parse_process(OsStr::new("42")), None);
    }

    #[test]
    fn trimming_deallocates_the_oldest_bytes() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("console");
        let mut file = File::options().append(true).create(true).open(&path).unwrap();
        let piece: Vec<u8> = (0..HOLE_SIZE).map(|at| u8::try_from(at % 251).unwrap()).collect();
        for _ in 0..10 {
            file.write_all(&piece).unwrap();
        }
        file.write_all(b"end").unwrap();
        trim(&path, 2 * HOLE_SIZE).unwrap();
        let found = std::fs::metadata(&path).unwrap();
        assert_eq!(found.len(), 10 * HOLE_SIZE + 3, "the length of the file must not change");
        assert!(found.blocks() * 512 <= 3 * HOLE_SIZE, "the file uses {} bytes", found.blocks() * 512);
        let content = std::fs::read(&path).unwrap();
        assert!(content.ends_with(&[&piece[..], b"end"].concat()));
        let file = File::open(&path).unwrap();
        assert_eq!(punch_hole::next_data(&file, 0).unwrap(), Some(8 * HOLE_SIZE));
        trim(&path, 2 * HOLE_SIZE).unwrap();
        trim(&path, 64 * HOLE_SIZE).unwrap();
        assert_eq!(std::fs::metadata(&path).unwrap().blocks(), found.blocks());
    }
}
