//! Tests of the proxy on loopback. Each test plays the client and the instances.
#![allow(clippy::unwrap_used)]

mod balancing;
mod canary;
mod compression;
mod framing;
mod grpc;
mod http2;
mod instance_tls;
mod lifecycle;
mod load_balancers;
mod nginx;
mod routing;
mod rules;
mod streams;
mod support;
mod tls;
mod unusual;
