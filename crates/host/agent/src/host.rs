//! This host: its capacity, runtimes, disks, rules and shutdown.

pub(crate) mod disk;
pub(crate) mod drain_on_stop;
pub(crate) mod gpus;
pub(crate) mod ingress;
pub(crate) mod memory_guard;
pub(crate) mod node_info;
pub(crate) mod path_resolver;
pub(crate) mod rules;
pub(crate) mod runtimes;
pub(crate) mod shutdown;
pub(crate) mod stop_marks;
pub(crate) mod usage;
