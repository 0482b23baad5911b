//! A descriptor of a file of any type.

use std::fs::File;
use std::os::fd::{AsRawFd, OwnedFd};

use rustix::fs::{self, FileType, Mode, OFlags, Stat};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use crate::error::{Context, Result};

/// The properties that cannot change during the life of an inode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    File,
    Folder,
    Symlink(Vec<u8>),
    Fifo,
    CharacterDevice(u64),
    BlockDevice(u64),
}

/// Since 1970. The nanoseconds count forward, also if the seconds are negative.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Time {
    pub(crate) seconds: i64,
    pub(crate) nanoseconds: u32,
}

/// The values that reveal a change without a read. A program can restore `modified`, but not `changed`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) device: u64,
    pub(crate) inode: u64,
    pub(crate) size: u64,
    pub(crate) modified: Time,
    pub(crate) changed: Time,
}

impl Stamp {
    pub(crate) fn of(stat: &Stat) -> Self {
        Self {
            device: stat.st_dev,
            inode: stat.st_ino,
            size: stat.st_size as u64,
            modified: Time { seconds: stat.st_mtime, nanoseconds: stat.st_mtime_nsec as u32 },
            changed: Time { seconds: stat.st_ctime, nanoseconds: stat.st_ctime_nsec as u32 },
        }
    }

    pub(crate) fn id(&self) -> (u64, u64) {
        (self.device, self.inode)
    }
}

pub(crate) struct Inode {
    pub(crate) fd: OwnedFd,
    /// From the time of opening.
    pub(crate) stat: Stat,
}

impl Inode {
    pub(crate) fn new(fd: OwnedFd) -> Result<Self> {
        Ok(Self { stat: fs::fstat(&fd).cannot("read the status")?, fd })
    }

    pub(crate) fn child(&self, name: &[u8]) -> Result<Option<Self>> {
        // With `O_PATH`, the kernel neither waits for the writer of a FIFO nor calls the driver of a device.
        match fs::openat(&self.fd, name, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty()) {
            Err(Errno::NOENT) => Ok(None),
            result => Self::new(result.cannot("open the file")?).map(Some),
        }
    }

    /// For calls that reject `O_PATH` descriptors. The path leads to this inode, and never to the target of a symbolic link.
    pub(crate) fn proc_path(&self) -> String {
        format!("/proc/self/fd/{}", self.fd.as_raw_fd())
    }

    pub(crate) fn file_type(&self) -> FileType {
        FileType::from_raw_mode(self.stat.st_mode)
    }

    /// Returns `None` for a socket, which has no use without its process.
    pub(crate) fn kind(&self) -> Result<Option<Kind>> {
        Ok(Some(match self.file_type() {
            FileType::RegularFile => Kind::File,
            FileType::Directory => Kind::Folder,
            FileType::Symlink => Kind::Symlink(fs::readlinkat(&self.fd, "", Vec::new()).cannot("read the link")?.into_bytes()),
            FileType::Fifo => Kind::Fifo,
            FileType::CharacterDevice => Kind::CharacterDevice(self.stat.st_rdev),
            FileType::BlockDevice => Kind::BlockDevice(self.stat.st_rdev),
            FileType::Socket | FileType::Unknown => return Ok(None),
        }))
    }

    /// The caller must have checked the type.
    pub(crate) fn open(&self, access: OFlags) -> Result<File> {
        fs::open(self.proc_path(), access | OFlags::CLOEXEC, Mode::empty()).map(File::from).cannot("open the file")
    }

    pub(crate) fn current_stat(&self) -> Result<Stat> {
        fs::fstat(&self.fd).cannot("read the status")
    }

    pub(crate) fn is_unchanged(&self) -> Result<bool> {
        Ok(Stamp::of(&self.current_stat()?) == Stamp::of(&self.stat))
    }

    pub(crate) fn set_mode(&self, mode: u32) -> Result<()> {
        fs::chmod(self.proc_path(), Mode::from_raw_mode(mode)).cannot("set the mode")
    }

    pub(crate) fn set_modified(&self, time: Time) -> Result<()> {
        let times = fs::Timestamps {
            last_access: fs::Timespec { tv_sec: 0, tv_nsec: fs::UTIME_OMIT },
            last_modification: fs::Timespec { tv_sec: time.seconds, tv_nsec: time.nanoseconds.into() },
        };
        fs::utimensat(fs::CWD, self.proc_path(), &times, fs::AtFlags::empty()).cannot("set the modification time")
    }

    pub(crate) fn names(&self) -> Result<Vec<Vec<u8>>> {
        let mut names = Vec::new();
        for entry in fs::Dir::new(self.open(OFlags::DIRECTORY)?).cannot("list the folder")? {
            match entry.cannot("list the folder")?.file_name().to_bytes() {
                b"." | b".." => {}
                name => names.push(name.to_vec()),
            }
        }
        names.sort_unstable();
        // A name that is created again during the listing can appear twice.
        names.dedup();
        Ok(names)
    }
}
