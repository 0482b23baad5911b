//! Creates the root file system of the workload: an overlay in memory over the read-only disk.

use std::collections::BTreeMap;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io};

use ring_guest::{StartError, StartStep};
use rustix::fs::{CWD, Mode, OFlags, openat};
use rustix::io::Errno;
use rustix::mount::{MountFlags, MountPropagationFlags, mount, mount_bind, mount_change, mount_move};
use rustix::process::{Resource, Rlimit};

use super::options::TestOptions;

/// The root disk is always the first disk.
const DISK: &str = "/dev/vda";

/// Longest wait for the root disk.
const DISK_TIMEOUT: Duration = Duration::from_secs(10);

/// Directory of the kernel modules in the initramfs.
const MODULES: &str = "/modules";

/// Mount point for the overlay in tests. Every root has this directory.
const SCRATCH: &str = "/sys";

/// Limit for open files of the workload.
const MAX_OPEN_FILES: u64 = 524_288;

/// Devices of the host that the root of a test contains.
const DEVICES: [&str; 6] = ["null", "zero", "full", "random", "urandom", "tty"];

/// Environment in which the init runs.
pub(super) struct InitContext {
    /// None in a micro-VM.
    pub(super) test: Option<TestContext>,
    /// The init has its own namespaces, so it can change mounts and names.
    pub(super) isolated: bool,
}

/// Resources of a test. They stay open, because the new root hides their paths.
pub(super) struct TestContext {
    /// Path of the socket, as seen from the new root.
    pub(super) socket: PathBuf,
    pub(super) shares: BTreeMap<String, OwnedFd>,
    /// Keeps the path of the socket valid.
    _dir: Option<OwnedFd>,
}

/// Creates and enters the root. The host receives an error as a failed start.
pub(super) fn enter(test: Option<TestOptions>) -> (InitContext, Option<StartError>) {
    let failed = |(what, error): (String, io::Error)| StartError { step: StartStep::Root, message: format!("{what}: {error}") };
    let Some(test) = test else {
        return (InitContext { test: None, isolated: true }, mount_machine_root().err().map(failed));
    };
    let own = rustix::process::getpid().is_init();
    match enter_test_root(&test, own) {
        Ok(test) => (InitContext { test: Some(test), isolated: own }, None),
        Err(error) => {
            let test = TestContext { socket: test.socket, shares: BTreeMap::new(), _dir: None };
            (InitContext { test: Some(test), isolated: own }, Some(failed(error)))
        }
    }
}

type StepResult<T> = Result<T, (String, io::Error)>;

/// Adds a description to an error.
fn with_step<T, E: Into<io::Error>>(what: &str, result: Result<T, E>) -> StepResult<T> {
    result.map_err(|error| (what.to_owned(), error.into()))
}

/// Sets up the root of a micro-VM.
fn mount_machine_root() -> StepResult<()> {
    // Some kernels mount devtmpfs themselves.
    let _ = fs::create_dir_all("/dev");
    if !Path::new("/dev/kmsg").exists() {
        with_step("devtmpfs on /dev", mount_at("devtmpfs", "/dev", MountFlags::NOSUID, c"mode=0755"))?;
    }
    with_step("proc on /proc", mount_at("proc", "/proc", MountFlags::empty(), c""))?;
    load_modules()?;
    wait_for_disk()?;
    let below = Path::new("/lower");
    with_step("directory /lower", fs::create_dir_all(below))?;
    with_step(&format!("ext4 file system of the root disk {DISK}"), mount(DISK, below, "ext4", MountFlags::RDONLY, c""))?;
    let new = mount_overlay("/lower", "/over")?;
    with_step("directory /dev in the image", create_dir(&new.join("dev")))?;
    with_step("move of /dev to the new root", mount_move("/dev", new.join("dev")))?;
    switch_root(&new)?;
    let _ = rustix::process::setrlimit(Resource::Nofile, Rlimit { current: Some(MAX_OPEN_FILES), maximum: Some(MAX_OPEN_FILES) });
    mount_kernel_file_systems()
}

fn load_modules() -> StepResult<()> {
    let Ok(found) = fs::read_dir(MODULES) else { return Ok(()) };
    let mut all: Vec<PathBuf> = found.flatten().map(|entry| entry.path()).collect();
    all.sort();
    load_by_dependency(all, |path| {
        let file = fs::File::open(path)?;
        match rustix::system::finit_module(&file, c"", 0) {
            Err(error) if error != Errno::EXIST => Err(error.into()),
            _ => Ok(()),
        }
    })
}

/// Loads all modules in any order. Modules with missing dependencies are retried while other modules load successfully.
fn load_by_dependency(mut left: Vec<PathBuf>, mut load: impl FnMut(&Path) -> io::Result<()>) -> StepResult<()> {
    loop {
        let (mut waiting, count) = (Vec::new(), left.len());
        let mut first = None;
        for path in left {
            if let Err(error) = load(&path) {
                let failure = (format!("module {}", path.display()), error);
                // The kernel reports unknown symbols as ENOENT.
                if failure.1.raw_os_error() != Some(Errno::NOENT.raw_os_error()) {
                    return Err(failure);
                }
                first.get_or_insert(failure.0);
                waiting.push(path);
            }
        }
        match first {
            None => return Ok(()),
            Some(what) if waiting.len() == count => {
                return Err((what, io::Error::other("needs another module that is not configured; add it to kernel_modules")));
            }
            Some(_) => left = waiting,
        }
    }
}

fn wait_for_disk() -> StepResult<()> {
    let started_at = Instant::now();
    while !Path::new(DISK).exists() {
        if started_at.elapsed() > DISK_TIMEOUT {
            return Err((format!("root disk {DISK}"), io::ErrorKind::NotFound.into()));
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(())
}

/// Sets up the root of a test. Without own namespaces, the root does not change.
fn enter_test_root(test: &TestOptions, own: bool) -> StepResult<TestContext> {
    let open =
        |path: &Path| with_step(&path.display().to_string(), openat(CWD, path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()));
    if !own {
        with_step("subreaper", rustix::process::set_child_subreaper(Some(rustix::process::getpid())))?;
        return Ok(TestContext { socket: test.socket.clone(), shares: BTreeMap::new(), _dir: None });
    }
    with_step("private mounts", mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC))?;
    with_step("proc on /proc", mount_at("proc", "/proc", MountFlags::empty(), c""))?;
    let shares = test.shares.iter().map(|(tag, dir)| Ok((tag.clone(), open(dir)?))).collect::<StepResult<_>>()?;
    let dir = open(test.socket.parent().unwrap_or(Path::new("/")))?;
    let name = test.socket.file_name().unwrap_or_default();
    let socket = Path::new("/proc/self/fd").join(dir.as_raw_fd().to_string()).join(name);
    let root = open(&test.root)?;
    let new = mount_overlay(&format!("/proc/self/fd/{}", root.as_raw_fd()), SCRATCH)?;
    mount_test_devices(&new.join("dev"))?;
    switch_root(&new)?;
    mount_kernel_file_systems()?;
    Ok(TestContext { socket, shares, _dir: Some(dir) })
}

fn mount_test_devices(dev: &Path) -> StepResult<()> {
    with_step("directory /dev", create_dir(dev))?;
    with_step("tmpfs on /dev", mount("dev", dev, "tmpfs", MountFlags::NOSUID, Some(c"mode=0755")))?;
    DEVICES.iter().try_for_each(|name| {
        let path = dev.join(name);
        with_step(name, fs::File::create(&path).and_then(|_| Ok(mount_bind(Path::new("/dev").join(name), &path)?)))
    })
}

/// Mounts an overlay that stores changes in memory.
fn mount_overlay(lower: &str, scratch: &str) -> StepResult<PathBuf> {
    with_step("directory for the overlay", fs::create_dir_all(scratch))?;
    with_step("tmpfs for the overlay", mount("overlay", scratch, "tmpfs", MountFlags::empty(), Some(c"mode=0755")))?;
    let scratch = Path::new(scratch);
    for name in ["upper", "work", "new"] {
        with_step("directories of the overlay", fs::create_dir(scratch.join(name)))?;
    }
    let new = scratch.join("new");
    let [upper, work] = ["upper", "work"].map(|name| scratch.join(name).display().to_string());
    let options = format!("lowerdir={lower},upperdir={upper},workdir={work}");
    let options = with_step("options of the overlay", std::ffi::CString::new(options).map_err(io::Error::other))?;
    with_step("overlay over the root", mount("overlay", &new, "overlay", MountFlags::empty(), Some(options.as_c_str())))?;
    Ok(new)
}

fn switch_root(new: &Path) -> StepResult<()> {
    with_step("change to the new root", std::env::set_current_dir(new))?;
    with_step("move of the new root", mount_move(".", "/"))?;
    with_step("chroot to the new root", rustix::process::chroot("."))?;
    with_step("change to / in the new root", std::env::set_current_dir("/"))
}

/// Mounts the file systems that Linux programs expect. Small kernels lack the last two, which are optional.
fn mount_kernel_file_systems() -> StepResult<()> {
    let safe = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
    with_step("proc on /proc", mount_at("proc", "/proc", safe, c""))?;
    with_step("sysfs on /sys", mount_at("sysfs", "/sys", safe, c""))?;
    let terminals = MountFlags::NOSUID | MountFlags::NOEXEC;
    with_step("devpts on /dev/pts", mount_at("devpts", "/dev/pts", terminals, c"newinstance,ptmxmode=0666,mode=0620,gid=5"))?;
    with_step("tmpfs on /dev/shm", mount_at("tmpfs", "/dev/shm", MountFlags::NOSUID | MountFlags::NODEV, c"mode=1777"))?;
    let _ = fs::remove_file("/dev/ptmx");
    with_step("/dev/ptmx", symlink("pts/ptmx", "/dev/ptmx"))?;
    for (name, target) in [("fd", ""), ("stdin", "/0"), ("stdout", "/1"), ("stderr", "/2")] {
        let _ = symlink(format!("/proc/self/fd{target}"), Path::new("/dev").join(name));
    }
    let _ = mount_at("mqueue", "/dev/mqueue", safe, c"");
    let _ = mount_at("cgroup2", "/sys/fs/cgroup", safe, c"");
    Ok(())
}

fn mount_at(kind: &str, at: &str, flags: MountFlags, options: &std::ffi::CStr) -> io::Result<()> {
    create_dir(Path::new(at))?;
    Ok(mount(kind, at, kind, flags, Some(options))?)
}

/// Creates a mount point. A symbolic link of the image could point outside of it, so links are rejected.
fn create_dir(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() => Ok(()),
        Ok(_) => Err(io::Error::new(io::ErrorKind::NotADirectory, "the path in the image is not a directory")),
        Err(_) => fs::create_dir_all(path),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Loads modules. Each name lists its dependencies after dashes.
    fn loaded(names: &[&str]) -> StepResult<Vec<String>> {
        let mut done: Vec<String> = Vec::new();
        load_by_dependency(names.iter().map(PathBuf::from).collect(), |path| {
            let name = path.to_str().unwrap();
            let (own, needs) = name.split_once('-').unwrap_or((name, ""));
            match needs {
                "broken" => return Err(Errno::NOEXEC.into()),
                needs if needs.split('-').all(|need| need.is_empty() || done.iter().any(|done| done == need)) => {}
                _ => return Err(Errno::NOENT.into()),
            }
            done.push(own.to_owned());
            Ok(())
        })?;
        Ok(done)
    }

    #[test]
    fn modules_may_come_in_any_order() {
        assert_eq!(loaded(&["net-virtio", "virtio-ring", "ring", "vsock"]).unwrap(), ["ring", "vsock", "virtio", "net"]);
        assert!(loaded(&[]).unwrap().is_empty());
        let (what, error) = loaded(&["ring", "net-virtio", "virtio-bus"]).unwrap_err();
        assert_eq!(what, "module net-virtio");
        assert!(error.to_string().contains("needs another module"), "{error}");
        let (what, error) = loaded(&["net-virtio", "virtio-broken"]).unwrap_err();
        assert_eq!((what.as_str(), error.raw_os_error()), ("module virtio-broken", Some(Errno::NOEXEC.raw_os_error())));
    }
}
