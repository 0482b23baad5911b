//! Command line of `ring`: arguments, commands and their output.
//!
//! Commands return data and messages. Only `output` prints them, and `error` turns failures into messages, hints and exit codes.
//! This crate only parses node commands ([`NodeCommand`]). The program `ring` contains the server and the agent, and executes
//! them.

mod amounts;
mod args;
mod backup_location;
mod commands;
mod completion;
mod config;
mod context;
mod control_nodes;
mod dispatch;
mod env;
mod error;
mod foreign_command;
mod format;
mod globals;
mod help;
mod host_checks;
mod job_login;
mod losses;
mod namespace_option;
mod next_step;
mod node;
pub mod output;
mod password;
mod platform;
pub mod push;
mod reference;
mod resolve;
mod rows;
mod signals;
mod suggest;
mod terminal;
mod text;
mod time;
mod value_parsers;

use std::ffi::OsString;
use std::process::ExitCode;

use args::CommandKind;

pub use backup_location::{BucketKeys, LocationArgs};
pub use error::{CliError, Exit};
pub use host_checks::{Finding, HostChecks};
pub use node::{
    AgentStart, ClusterInit, ClusterJoin, ClusterRecover, HostInstall, InstallAs, JoinAs, NodeCommand, NodeSettings,
    ResetPassword, ServerStart, SnapshotInspect, SnapshotList, SnapshotReport, SnapshotRestore, StoredSnapshot,
};
pub use password::{password_file, read_password};
pub use reference::{command_reference, error_reference, help_pages};

/// A parsed command line.
#[derive(Debug)]
pub enum Invocation {
    Client(ClientCommand),
    /// A node command, which the caller executes.
    Node(NodeSettings, NodeCommand),
    /// A node command whose configuration is not readable. The caller prints the error.
    BrokenConfig(CliError),
    /// Nothing to execute: help, the version or an error was printed.
    Done(ExitCode),
}

/// A client command that is ready to run.
#[derive(Debug)]
pub struct ClientCommand {
    globals: globals::Globals,
    command: args::Command,
}

/// Parses a command line. Its first word is the program name.
pub fn parse(line: impl IntoIterator<Item = OsString>) -> Invocation {
    let line: Vec<_> = line.into_iter().collect();
    if completion::answer(&line, args::command) {
        return Invocation::Done(ExitCode::SUCCESS);
    }
    let cli = match args::parse(&line) {
        Ok(cli) => cli,
        Err(error) => {
            let explained = foreign_command::explain(&error, &line);
            return Invocation::Done(explained.map_or_else(|| output::print_usage(&error), |error| output::print_error(&error)));
        }
    };
    match cli.command.into_kind() {
        CommandKind::Client(command) => Invocation::Client(ClientCommand { globals: cli.globals, command }),
        CommandKind::Node(data_dir, command) => match NodeSettings::load(&cli.globals, data_dir) {
            Ok(settings) => Invocation::Node(settings, command),
            Err(error) => Invocation::BrokenConfig(error),
        },
    }
}

impl ClientCommand {
    /// Runs the command, prints its output and returns the exit code. The process needs an installed rustls provider.
    /// `host` performs the checks of the runtime drivers. It is `None` in a build without drivers.
    pub fn run(self, host: Option<&dyn HostChecks>) -> ExitCode {
        // `ring dev` always selects its own context.
        let context = self.globals.context.clone().filter(|_| !matches!(self.command, args::Command::Dev(_)));
        let options = globals::Globals { context, ..self.globals.clone() }.written();
        if !options.concat().is_empty() {
            let all = <args::Cli as clap::CommandFactory>::command();
            let names = all.get_subcommands().flat_map(clap::Command::get_name_and_visible_aliases);
            output::repeat_options(options, names.map(str::to_owned).collect());
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let result = match runtime {
            Ok(runtime) => runtime.block_on(dispatch::run(self.globals, self.command, host)),
            Err(error) => Err(CliError::Runtime(error)),
        };
        match result {
            Ok(reply) => output::print_reply(&reply),
            Err(error) => output::print_error(&error),
        }
    }
}

/// Reports that this build contains only the client.
pub fn client_only(command: &NodeCommand) -> ExitCode {
    output::print_error(&CliError::ClientOnly(command.name()))
}
