//! `ring diff`: the changes that a manifest would make.

use clap::Args;
use ring_api::client::ApplyOptions;
use ring_api::model::{AppliedRelease, ReleaseEffect};

use super::apply::files::ManifestArgs;
use super::apply::load::{self, Needs};
use super::apply::prepare::{self, Builds};
use super::apply::project;
use super::apply::release::{self, ReleaseArgs};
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
    #[command(flatten)]
    release: ReleaseArgs,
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
    let mut loaded = load::load(context, &args.manifests, Needs::NoBuilds)?;
    for line in &loaded.warnings {
        print_warning(line);
    }
    let mut options = ApplyOptions::default();
    options.force = args.force;
    let options = args.release.prepare(&mut loaded, options)?;
    let client = context.client()?;
    if let Some(project) = &loaded.project {
        project::check_namespace(context, &client, project).await?;
    }
    prepare::for_plan(&client, &mut loaded, &options, Builds::Run).await?;
    let mut plan = release::plan(&client, &loaded, &options).await?;
    let changes_release =
        |release: &AppliedRelease| release.created || release.left.iter().any(|one| one.effect == ReleaseEffect::Removed);
    let changes = plan.changes_anything() || plan.release.as_ref().is_some_and(changes_release);
    let warning_lines = warnings(&plan);
    let is_table = matches!(args.output.format, Format::Table | Format::Wide);
    if is_table {
        plan.drop_unchanged();
    }
    let reply = Reply::view(PlanView(plan), args.output.format).warn(warning_lines).exit(u8::from(args.exit_code && changes));
    Ok(if is_table && !changes { reply.note("no changes") } else { reply })
}
