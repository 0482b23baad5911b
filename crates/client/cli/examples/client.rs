//! `ring` without the server and the agent. The tests of this package run it.

use std::process::ExitCode;

use ring_cli::Invocation;

fn main() -> ExitCode {
    if rustls::crypto::aws_lc_rs::default_provider().install_default().is_err() {
        return ring_cli::output::print_error_message("a rustls provider is already installed", None, ring_cli::Exit::General);
    }
    match ring_cli::parse(std::env::args_os()) {
        Invocation::Client(command) => command.run(None),
        Invocation::Node(_, command) => ring_cli::client_only(&command),
        Invocation::BrokenConfig(error) => ring_cli::output::print_error(&error),
        Invocation::Done(code) => code,
    }
}
