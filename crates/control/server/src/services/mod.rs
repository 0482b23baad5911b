//! gRPC services for joining hosts and for the hosts of the cluster.

mod host_enroller;
mod join;
mod membership;
mod replacement;

pub use host_enroller::EnrolError;
pub(crate) use host_enroller::HostEnroller;
pub(crate) use join::JoinApi;
pub(crate) use membership::ClusterApi;
