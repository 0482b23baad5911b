//! Shared parts of drivers that run instances as host processes: records, logs, processes, hints, secret files and storage.

pub mod dir_watch;
pub mod hints;
pub mod load;
pub mod logs;
pub mod memory;
pub mod proc;
pub mod record;
pub mod secret_files;
pub mod storage;
pub mod suspend;
pub mod thaw_guard;
