//! Shows what a command will do, asks, and runs its steps.

use clap::Args;

use crate::commands::token::confirm;
use crate::error::{CliError, Exit};
use crate::output::{Reply, print_data, print_warning};

#[derive(Debug, Args)]
pub(super) struct PlanArgs {
    /// Check the hosts and show the plan, without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

#[derive(Default)]
pub(super) struct Plan {
    /// The subject and its step.
    steps: Vec<(String, String)>,
    pub(super) warnings: Vec<String>,
    has_changes: bool,
}

impl Plan {
    pub(super) fn change(&mut self, subject: &str, step: impl Into<String>) {
        self.has_changes = true;
        self.keep(subject, step);
    }

    /// A line about something that stays as it is.
    pub(super) fn keep(&mut self, subject: &str, reason: impl Into<String>) {
        self.steps.push((subject.to_owned(), reason.into()));
    }

    /// Runs `steps` after the confirmation. A plan without changes needs none.
    pub(super) async fn run(
        self,
        args: &PlanArgs,
        steps: impl Future<Output = Result<Reply, CliError>>,
    ) -> Result<Reply, CliError> {
        let width = self.steps.iter().map(|(subject, _)| subject.chars().count()).max().unwrap_or_default();
        print_data("plan:")?;
        for (subject, step) in &self.steps {
            print_data(&format!("  {subject:<width$}  {step}"))?;
        }
        self.warnings.iter().for_each(|line| print_warning(line));
        if args.dry_run || (self.has_changes && !args.yes && !confirm("continue?")?) {
            return Ok(Reply::default().note("nothing was changed").exit(u8::from(!args.dry_run)));
        }
        tokio::select! {
            biased;
            _ = tokio::signal::ctrl_c() => {
                Err(CliError::wait_ended(Exit::Interrupted, "stopped; a started step continues on its host", "to continue, run the same command again"))
            }
            result = steps => result,
        }
    }
}
