//! The program `ring`. With the feature `node`, it contains the control node and the agent. Otherwise, it contains only the
//! client.

#[cfg(target_os = "linux")]
mod arguments;
#[cfg(feature = "node")]
mod node;

use std::process::ExitCode;

use ring_cli::{Invocation, parse};

/// The allocator of the C library took half of the time of a commit: see docs/design/code.md#memory.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    #[cfg(feature = "node")]
    if let Some(code) = node::run_helper() {
        return code;
    }
    // This fails if a provider is already installed, which is sufficient.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    #[cfg(target_os = "linux")]
    let arguments = arguments::original();
    // Hiding secrets needs `/proc`.
    #[cfg(not(target_os = "linux"))]
    let arguments = std::env::args_os();
    match parse(arguments) {
        #[cfg(feature = "node")]
        Invocation::Client(command) => command.run(Some(&node::Drivers)),
        #[cfg(not(feature = "node"))]
        Invocation::Client(command) => command.run(None),
        #[cfg(feature = "node")]
        Invocation::Node(settings, command) => node::run(&settings, command),
        #[cfg(not(feature = "node"))]
        Invocation::Node(_, command) => ring_cli::client_only(&command),
        #[cfg(feature = "node")]
        Invocation::BrokenConfig(error) => node::report_broken_config(&error),
        #[cfg(not(feature = "node"))]
        Invocation::BrokenConfig(error) => ring_cli::output::print_error(&error),
        Invocation::Done(code) => code,
    }
}
