//! `ring release`: the history of manifests with the field `release`.

mod change;
mod lookup;
mod show;
mod wait_for;

use clap::Subcommand;
use ring_api::client::Client;

use crate::error::CliError;
use crate::output::Reply;

/// `ring release`
#[derive(Debug, Subcommand)]
pub(crate) enum ReleaseCommand {
    /// List the newest release of each name, or the history of one name
    #[command(visible_alias = "ls")]
    List(show::List),
    /// Show the status, members and canaries of a release; with -o yaml or json, also its manifest
    Inspect(show::Inspect),
    /// Show the differences between two releases
    Diff(show::Diff),
    /// Wait until a release has ended, with the exit codes of `ring apply --wait`
    Wait(wait_for::WaitFor),
    /// Return to the images and configs of an earlier release, without running jobs
    Rollback(change::Rollback),
    /// Promote all canaries of the running release
    Promote(change::Promote),
    /// End the running release, and return to the last successful one
    Abort(change::Abort),
}

pub(crate) async fn run(client: &Client, command: ReleaseCommand) -> Result<Reply, CliError> {
    match command {
        ReleaseCommand::List(args) => show::list(client, args).await,
        ReleaseCommand::Inspect(args) => show::inspect(client, args).await,
        ReleaseCommand::Diff(args) => show::diff(client, args).await,
        ReleaseCommand::Wait(args) => wait_for::run(client, args).await,
        ReleaseCommand::Rollback(args) => change::rollback(client, args).await,
        ReleaseCommand::Promote(args) => change::promote(client, args).await,
        ReleaseCommand::Abort(args) => change::abort(client, args).await,
    }
}
