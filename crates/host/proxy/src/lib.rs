//! The reverse proxy of an ingress node, for HTTP, HTTPS and TCP.
//!
//! Each connection stays on one thread, which has its own runtime and its own connections to instances. Threads share an
//! immutable routing table and atomic counters. Requests register no timers: they record their progress, and a tick checks it.

mod access_log;
mod admission;
mod answer;
mod balance;
mod batch;
mod body;
mod canary;
mod client;
mod connection;
mod escape;
mod exchange;
mod forward;
mod forwarded;
mod grpc;
mod headers;
mod http1;
mod http2;
mod instance_tls;
mod limits;
mod link;
mod listener;
mod metrics;
mod path;
mod pool;
mod proxy;
mod proxy_protocol;
mod request;
mod rules;
mod screen;
mod socket;
mod table;
mod tls;
mod transport;
mod tunnel;
mod upload;
mod worker;

pub use limits::Limits;
pub use listener::ListenerKind;
pub use proxy::{Proxy, ProxyConfig};
