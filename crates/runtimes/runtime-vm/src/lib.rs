//! Runs workloads in micro-VMs with Cloud Hypervisor.
//!
//! Each instance has its own VMM process, which survives a restart of the agent. The next agent finds it through record files
//! (see [`instance::layout`]).
//!
//! For an OCI image, the VM boots a kernel of the host (see [`boot`]) and the init of ring. The file system of the image is read-only, with an
//! overlay in memory. The init reports the exit status of the workload over vsock, and repeats it until the host has stored it.
//!
//! For the absolute path of a disk image, the VM boots a copy with the firmware or kernel of the host. A shutdown inside the
//! guest counts as exit code 0. Any other end is an unknown exit status.
//!
//! # At most one start
//!
//! ring can create and remove VMs repeatedly, but executes a workload only once. Before a guest with an OCI image receives its
//! workload, ring records the boot id of the guest. Only this guest can receive the workload, and executes it only once. A disk
//! image executes its workload when it boots, so ring records the boot first.
//!
//! # Exit status
//!
//! Only the guest can report an exit status. After a reset, a kernel panic or the loss of the VMM, the exit status is unknown.
//! The log then contains the cause. If ring killed the guest, the exit status is signal 9.
//!
//! With systemd, the unit of the agent needs `KillMode=process`. Otherwise, stopping the agent kills the VMMs.

mod boot;
mod config;
mod driver;
mod guest;
mod host;
pub mod image;
mod instance;
mod lifecycle;
mod logs;
mod machine;
mod migrate;
pub mod net;
mod storage;
mod vmm;

pub use boot::trial::trial_boot;
pub use config::settings::{SettingError, Settings};
pub use config::{BINARY, DEFAULT_CPUS, DEFAULT_MEMORY, HostResources, MIN_MEMORY, Seccomp, SeccompError, Timeouts, VmConfig};
pub use driver::VmRuntime;
pub use host::requirements;
pub use image::rootfs::{RootImage, RootfsProvider};
pub use logs::log_trimmer::log_trimmer_main;
pub use storage::{config_disk, shares};
pub use vmm::machine_config::INIT_CMDLINE;
