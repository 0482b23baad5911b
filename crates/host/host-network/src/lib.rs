//! The parts of the network of a host that the cluster network and micro-VMs share: IP forwarding, the programs of the packet
//! filter, the lists of the kernel, and the meaning of interface names. See docs/design/network.md#forwarding.
//!
//! All functions act on the network namespace of the calling thread.

pub mod forwarding;
pub mod interfaces;
pub mod iptables;
pub mod netlink;
pub mod nft;
pub mod program;
