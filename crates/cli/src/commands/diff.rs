//! `ring diff`: the changes that a manifest would make.

use clap::Args;

use super::apply::files::ManifestArgs;
use super::apply::load;
use super::plan::{PlanView, warnings};
use crate::context::Context;
use crate::error::CliError;
use crate::format::{Format, OutputArgs};
use crate::output::{Reply, print_warning};

/// `ring diff`
#[derive(Debug, Args)]
pub(crate) struct DiffArgs {
    #[command(flatten)]
    manifests: ManifestArgs,
    /// Show the changes of `ring apply --force`
    #[arg(long)]
    force: bool,
    /// Exit with 1 if there are changes
    #[arg(long)]
    exit_code: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(context: &Context, args: DiffArgs) -> Result<Reply, CliError> {
    let loaded = load::load(context, &args.manifests, load::MissingVariables::error_if(args.manifests.strict_env))?;
    for line in &loaded.warnings {
        print_warning(line);
    }
    let mut plan = context.client()?.plan_in_order(&loaded.json, &loaded.queue_order(), args.force).await?;
    let (changes, warning_lines) = (plan.changes_anything(), warnings(&plan));
    let is_table = matches!(args.output.format, Format::Table | Format::Wide);
    if is_table {
        plan.drop_unchanged();
    }
    let reply = Reply::view(PlanView(plan), args.output.format).warn(warning_lines).exit(u8::from(args.exit_code && changes));
    Ok(if is_table && !changes { reply.note("no changes") } else { reply })
}
