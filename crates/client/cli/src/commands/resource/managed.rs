//! The part of a resource that only the command line knows.

use std::fmt::Debug;

use clap::Subcommand;
use ring_api::resource::Resource;

use crate::context::Context;
use crate::error::CliError;
use crate::output::Reply;
use crate::resolve::Named;

/// A resource with the command `ring KIND`.
pub(crate) trait Managed: Resource + Named {
    /// The subcommands in the order of the help. `List`, `Inspect<Self>` and `Delete<Self>` are the arguments of the common ones.
    type Command: Subcommand + Debug;

    /// The line in `ring --help`.
    const ABOUT: &'static str;
    /// Completes "even if a deployment ... it" in the help of `--force`.
    const USES: &'static str = "uses";

    async fn run(context: &Context, command: Self::Command) -> Result<Reply, CliError>;
}
