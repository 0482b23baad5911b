//! Test support: real processes, a lab of hosts with their own networks and Docker daemons, and clusters of `ring`.
//!
//! * [`process`], [`command`], [`wait`], [`http`]: basic tools.
//! * [`history`], [`linear`]: checks for the operations of several clients.
//! * [`guide`]: the example manifests of the guide "Run a job".
//! * [`lab`]: hosts as network namespaces, with faults and Docker daemons, and whole servers with systemd. Needs root.
//! * [`model`]: a sequential model of the deployment API, to check concurrent requests.
//! * [`network`]: a lab cluster with the cluster network.
//! * [`ingress`], [`authority`]: ingress nodes in such a cluster, and certificates for them.
//! * [`pebble`]: an ACME service with its name server.
//! * [`operator`]: the command line with SSH access to servers.
//! * [`issuer`]: an issuer of ID tokens, with the token endpoint of a CI runner.
//! * [`traffic`]: requests from many client addresses, with the version that has answered each one.
//! * [`postgres`]: a database image, and a client that records each acknowledged transaction.
//! * [`workstation`], [`public_images`]: the host of a developer, and a registry with common server images.
//! * [`volumes`], [`s3`]: transfers and backups of volumes, and a bucket for them.
//! * [`sim`]: a simulation of a complete cluster in one thread, from a seed.
//! * [`cluster`]: control nodes and agents as `ring` processes, on loopback or in a lab.
//!
//! All functions are synchronous. So a test is a list of steps, and `Drop` cleans up.

pub mod authority;
pub mod cleanup;
pub mod cli;
pub mod cluster;
pub mod command;
pub mod flags;
pub mod guide;
pub mod history;
pub mod http;
pub mod ingress;
pub mod issuer;
pub mod lab;
pub mod linear;
pub mod model;
pub mod network;
pub mod node;
pub mod old_copy;
pub mod operator;
pub mod pebble;
pub mod place;
pub mod ports;
pub mod postgres;
pub mod process;
pub mod public_images;
pub mod releases;
pub mod report;
pub mod s3;
pub mod sim;
pub mod terminal;
pub mod traffic;
pub mod volumes;
pub mod wait;
pub mod work;
pub mod workstation;

pub use cli::RingCli;
pub use cluster::Cluster;
pub use command::Outcome;
pub use lab::{Docker, Host, Lab};
pub use node::RingNode;
pub use process::Process;
pub use wait::eventually;
