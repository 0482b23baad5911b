//! Finds and removes leftovers of tests: processes, mounts and control groups.
//!
//! The search never uses the name of a command. A process belongs to a test if it uses its network namespaces, control groups or
//! files, or if it descends from such a process.

use std::collections::BTreeMap;
use std::fs;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::mount::{UnmountFlags, unmount};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use crate::wait;

/// Kills all processes that `belongs` accepts and their descendants, including new ones, until none is left.
pub fn kill_all(belongs: impl Fn(i32) -> bool) -> Result<()> {
    wait::eventually(Duration::from_secs(10), "every leftover process to end", || {
        let all = processes()?;
        let found: Vec<i32> = all.iter().copied().filter(|&pid| belongs(pid)).collect();
        // A workload can leave all files of its test. Only its parent identifies it then, so it is opened before the parent ends.
        let others = descendants(&found, &all).into_iter().filter(|(pid, _)| !found.contains(pid));
        let others: Vec<_> = others.filter_map(|(pid, parent)| open_if(pid, |pid| parent_of(pid) == Some(parent))).collect();
        for handle in found.iter().filter_map(|&pid| open_if(pid, &belongs)).chain(others) {
            // The process may have ended already.
            let _ = pidfd_send_signal(handle, Signal::KILL);
        }
        Ok(found.is_empty().then_some(()))
    })
}

/// Returns the descendants of `roots` with their parents.
fn descendants(roots: &[i32], all: &[i32]) -> Vec<(i32, i32)> {
    let mut children: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
    for (pid, parent) in all.iter().filter_map(|&pid| Some((pid, parent_of(pid)?))) {
        children.entry(parent).or_default().push(pid);
    }
    let mut found = Vec::new();
    let mut waiting = roots.to_vec();
    while let Some(parent) = waiting.pop() {
        for child in children.remove(&parent).unwrap_or_default() {
            found.push((child, parent));
            waiting.push(child);
        }
    }
    found
}

/// Opens a process. The check follows the opening, because another process could have got the id in between.
fn open_if(pid: i32, check: impl Fn(i32) -> bool) -> Option<OwnedFd> {
    let handle = pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()?;
    check(pid).then_some(handle)
}

/// Returns the ids of all other processes, without zombies.
fn processes() -> Result<Vec<i32>> {
    let own = std::process::id() as i32;
    let mut pids = Vec::new();
    for entry in fs::read_dir("/proc")? {
        let Some(pid) = entry?.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        if pid != own && !matches!(state(pid), None | Some('Z' | 'X')) {
            pids.push(pid);
        }
    }
    Ok(pids)
}

/// Returns the state letter of a process as in proc(5). `None` if it does not exist.
pub fn state(pid: i32) -> Option<char> {
    stat_field(pid, 0)
}

fn parent_of(pid: i32) -> Option<i32> {
    stat_field(pid, 1)
}

/// Returns a field of `/proc/PID/stat`, counted from the first one after the name of the command.
fn stat_field<T: std::str::FromStr>(pid: i32, index: usize) -> Option<T> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name of the command is in parentheses and can contain parentheses.
    stat.rsplit_once(") ")?.1.split(' ').nth(index)?.parse().ok()
}

/// Returns the identity of a namespace: the device and inode of its file.
pub fn namespace_id(file: &Path) -> Option<(u64, u64)> {
    fs::metadata(file).ok().map(|meta| (meta.dev(), meta.ino()))
}

/// Returns true if the process runs in one of these network namespaces.
pub fn in_networks(pid: i32, networks: &[(u64, u64)]) -> bool {
    namespace_id(Path::new(&format!("/proc/{pid}/ns/net"))).is_some_and(|id| networks.contains(&id))
}

/// Returns true if the process is in or below the control group `name`, a path from the root.
pub fn in_cgroup(pid: i32, name: &str) -> bool {
    let Ok(groups) = fs::read_to_string(format!("/proc/{pid}/cgroup")) else { return false };
    groups
        .lines()
        .filter_map(|line| line.splitn(3, ':').nth(2))
        .any(|path| Path::new(path.trim_start_matches('/')).starts_with(name))
}

/// Returns true if the process has a working directory or an open file below `dir`.
pub fn uses(pid: i32, dir: &Path) -> bool {
    let process = PathBuf::from(format!("/proc/{pid}"));
    let points_below = |link: PathBuf| fs::read_link(link).is_ok_and(|target| target.starts_with(dir));
    points_below(process.join("cwd"))
        || fs::read_dir(process.join("fd")).is_ok_and(|entries| entries.flatten().any(|entry| points_below(entry.path())))
}

/// Detaches all mounts below `dir`, the innermost first.
pub fn unmount_below(dir: &Path) -> Result<()> {
    let table = fs::read_to_string("/proc/self/mountinfo")?;
    let points = table.lines().filter_map(|line| line.split(' ').nth(4)).map(unescape).map(PathBuf::from);
    let below: Vec<PathBuf> = points.filter(|point| point.starts_with(dir)).collect();
    for point in below.iter().rev() {
        match unmount(point, UnmountFlags::DETACH) {
            // The mount disappeared together with a mount above it.
            Ok(()) | Err(rustix::io::Errno::INVAL | rustix::io::Errno::NOENT) => {}
            Err(error) => return Err(error).with_context(|| format!("cannot unmount {}", point.display())),
        }
    }
    Ok(())
}

/// Decodes space, tab, newline and backslash in mountinfo.
fn unescape(field: &str) -> String {
    field.replace("\\040", " ").replace("\\011", "\t").replace("\\012", "\n").replace("\\134", "\\")
}

/// Removes the control group `name` from all hierarchies. Its processes must have ended.
pub fn remove_cgroup(name: &str) -> Result<()> {
    let root = Path::new("/sys/fs/cgroup");
    remove_cgroup_tree(&root.join(name))?;
    let Ok(hierarchies) = fs::read_dir(root) else { return Ok(()) };
    for hierarchy in hierarchies.flatten() {
        remove_cgroup_tree(&hierarchy.path().join(name))?;
    }
    Ok(())
}

/// Removes a group and its children. A group stays busy for a moment after its last process.
fn remove_cgroup_tree(group: &Path) -> Result<()> {
    let Ok(children) = fs::read_dir(group) else { return Ok(()) };
    for child in children.flatten().filter(|child| child.file_type().is_ok_and(|kind| kind.is_dir())) {
        remove_cgroup_tree(&child.path())?;
    }
    let what = format!("{} to be free", group.display());
    wait::eventually(Duration::from_secs(5), &what, || match fs::remove_dir(group) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
        _ => Ok(Some(())),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Process;
    use crate::command::command;

    #[test]
    fn a_process_is_found_by_the_directory_it_uses() {
        let dir = tempfile::tempdir().unwrap();
        let script = "setsid sh -c 'echo detached; sleep 600' &";
        let process = Process::spawn("parent", command("sh", ["-c", script]), &dir.path().join("log")).unwrap();
        process.wait_exit(Duration::from_secs(10)).unwrap();
        let running = || process.log().unwrap().contains("detached");
        wait::until(Duration::from_secs(10), "the detached child", running).unwrap();
        let left = || processes().unwrap().into_iter().any(|pid| uses(pid, dir.path()));
        assert!(left(), "the detached child must survive its parent");
        kill_all(|pid| uses(pid, dir.path())).unwrap();
        assert!(!left());
    }

    #[test]
    fn a_child_without_a_file_of_the_test_ends_with_its_parent() {
        let dir = tempfile::tempdir().unwrap();
        let script = "(cd /; exec sleep 600 >/dev/null 2>&1) & echo $!; wait";
        let process = Process::spawn("parent", command("sh", ["-c", script]), &dir.path().join("log")).unwrap();
        let soon = Duration::from_secs(10);
        let child: i32 = wait::eventually(soon, "the id of the child", || Ok(process.log()?.trim().parse().ok())).unwrap();
        wait::until(soon, "the child to close the log", || !uses(child, dir.path())).unwrap();
        kill_all(|pid| uses(pid, dir.path())).unwrap();
        wait::until(soon, "the end of the child", || matches!(state(child), None | Some('Z' | 'X'))).unwrap();
    }

    #[test]
    fn control_groups_are_compared_by_whole_name() {
        let own = std::process::id() as i32;
        assert!(!in_cgroup(own, "ring-lab-of-nobody"));
        assert_eq!(unescape("/tmp/a\\040b"), "/tmp/a b");
    }
}
