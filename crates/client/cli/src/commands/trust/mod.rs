//! `ring trust`: the rules with which pipelines and people log in.

mod create;
mod lines;

use std::path::PathBuf;

use clap::Subcommand;
use ring_api::client::Client;
use ring_api::model::TrustRule;
use ring_types::Name;

use super::watch::show_list;
use crate::context::Context;
use crate::error::{CliError, Exit};
use crate::format::{ListArgs, OutputArgs};
use crate::output::{ListView, ObjectView, Reply};
use crate::suggest::closest_name;

/// `ring trust`
#[derive(Debug, Subcommand)]
pub(crate) enum TrustCommand {
    /// Trust the ID tokens of an issuer, and print the lines for the pipeline or the login
    #[command(after_help = create::EXAMPLES)]
    Create(Box<create::Create>),
    /// List trust rules
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Show a trust rule with all its claims
    Inspect {
        /// Name of the rule
        name: Name,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Print the lines for the pipeline or the login again
    Lines {
        /// Name of the rule
        name: Name,
    },
    /// Compare an ID token with a rule, and show each claim; exits with 1 if the rule rejects it
    Test {
        /// Name of the rule
        name: Name,
        /// File with the ID token, or - for standard input [default: test only the connection to the issuer]
        #[arg(long, value_name = "FILE")]
        token_file: Option<PathBuf>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Delete a trust rule, and revoke its tokens
    #[command(visible_alias = "rm")]
    Delete {
        /// Name of the rule
        name: Name,
    },
}

pub(crate) async fn run(context: &Context, command: TrustCommand) -> Result<Reply, CliError> {
    dispatch(context, &context.client()?, command).await
}

async fn dispatch(context: &Context, client: &Client, command: TrustCommand) -> Result<Reply, CliError> {
    match command {
        TrustCommand::Create(args) => create::run(context, client, *args).await,
        TrustCommand::List(args) => show_list(args, async || client.trust_rules().await).await,
        TrustCommand::Inspect { name, output } => Ok(Reply::view(ObjectView(find(client, &name).await?), output.format)),
        TrustCommand::Lines { name } => lines::reply(context, client, &find(client, &name).await?).await,
        TrustCommand::Test { name, token_file, output } => {
            let token = token_file.as_deref().map(create::read_value).transpose()?;
            let checks = client.test_trust_rule(&name, token).await?;
            let failed = checks.iter().filter(|one| !one.passed).map(|one| one.name.as_str()).collect::<Vec<_>>().join(", ");
            let (verdict, exit) = match (failed.is_empty(), token_file.is_some()) {
                (true, true) => ("accepts this ID token".to_owned(), Exit::Ok),
                (true, false) => ("has keys; to test its claims, add --token-file".to_owned(), Exit::Ok),
                (false, true) => (format!("rejects this ID token, because of: {failed}"), Exit::General),
                (false, false) => ("gets no keys; check its issuer, or use --jwks-file".to_owned(), Exit::General),
            };
            Ok(Reply::view(ListView(checks), output.format).note(format!("trust rule '{name}' {verdict}")).exit(exit as u8))
        }
        TrustCommand::Delete { name } => {
            client.delete_trust_rule(&name).await?;
            Ok(Reply::line(format!("trust rule {name} deleted, and its tokens revoked")))
        }
    }
}

async fn find(client: &Client, name: &Name) -> Result<TrustRule, CliError> {
    let rules = client.trust_rules().await?;
    let near = closest_name(name.as_str(), rules.iter().map(|rule| &rule.name));
    let found = rules.into_iter().find(|rule| rule.name == name.as_str());
    found.ok_or(CliError::NotFound { kind: "trust rule", wanted: name.to_string(), near })
}
