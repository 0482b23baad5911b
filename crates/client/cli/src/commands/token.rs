//! `ring token`: API tokens.

use std::io::{self, IsTerminal};

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::{CreateToken, Namespace, Token};
use ring_types::{SecurityLevel, Span};

use super::watch::show_list;
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::CliError;
use crate::format::{ListArgs, OutputArgs};
use crate::output::{ObjectView, Reply, print_note};
use crate::resolve::resolve;
use crate::time::parse_duration;

/// `ring token`
#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Create an API token; it is shown once, and alone on standard output
    Create(Create),
    /// List API tokens, without their secrets
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Show an API token, without its secret
    Inspect(Inspect),
    /// Replace the secret of an API token; ring rejects the old one immediately. The new one is shown once, alone on standard
    /// output
    Rotate(Rotate),
    /// Revoke an API token
    Revoke(Revoke),
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Name of the token
    name: String,
    /// Scope, such as deployments:write, secrets:read or admin; can be repeated
    #[arg(short, long = "scope", required = true, value_name = "SCOPE")]
    scopes: Vec<String>,
    /// Namespace to which the token is limited; can be repeated [default: no limit]
    #[arg(short, long = "namespace", value_name = "NAMESPACE", add = names(NamesOf::Namespaces))]
    namespaces: Vec<String>,
    /// Token lifetime, such as 30d [default: unlimited]
    #[arg(short, long, value_name = "DURATION", value_parser = parse_duration)]
    expires: Option<Span>,
}

#[derive(Debug, Args)]
pub(crate) struct Inspect {
    /// Id of the token, a unique prefix of the id, or the name
    id: String,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Rotate {
    /// Id of the token, a unique prefix of the id, or the name
    id: String,
}

#[derive(Debug, Args)]
pub(crate) struct Revoke {
    /// Id of the token, a unique prefix of the id, or the name
    id: String,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

pub(crate) async fn run(context: &Context, command: TokenCommand) -> Result<Reply, CliError> {
    let client = context.client()?;
    match command {
        TokenCommand::Create(args) => {
            let token =
                CreateToken { name: args.name, scopes: args.scopes, namespaces: args.namespaces, expires_in: args.expires };
            let created = client.create_token(&token).await?.object;
            let warning = check_host_access(&client, &created.scopes, &created.namespaces).await;
            Ok(token_reply(created, "created").warn(warning))
        }
        TokenCommand::List(args) => show_list(args, async || client.tokens().await).await,
        TokenCommand::Inspect(args) => {
            let tokens = client.tokens().await?;
            let token = client.token(resolve(&tokens, &args.id)?.id).await?;
            Ok(Reply::view(ObjectView(token), args.output.format))
        }
        TokenCommand::Rotate(args) => {
            let tokens = client.tokens().await?;
            let rotated = client.rotate_token(resolve(&tokens, &args.id)?.id).await?.object;
            Ok(token_reply(rotated, "rotated"))
        }
        TokenCommand::Revoke(args) => {
            let tokens = client.tokens().await?;
            let token = resolve(&tokens, &args.id)?;
            if !args.yes && !confirm(&format!("revoke token '{}'?", token.name))? {
                return Ok(Reply::default().note("nothing was revoked"));
            }
            client.revoke_token(token.id).await?;
            Ok(Reply::line(format!("token {} revoked", token.name)))
        }
    }
}

/// Returns a warning if a token gives access to hosts although it is limited to namespaces.
pub(super) async fn check_host_access(client: &Client, scopes: &[String], namespaces: &[String]) -> Option<String> {
    if namespaces.is_empty() || !scopes.iter().any(|scope| scope == "admin" || scope == "deployments:write") {
        return None;
    }
    // The token exists and must be shown, even if this request fails.
    host_access_warning(namespaces, &client.namespaces().await.ok()?)
}

/// A new namespace gets the default level. Any existing namespace without its own level shows this default.
fn host_access_warning(scopes: &[String], known: &[Namespace]) -> Option<String> {
    let default = known.iter().find(|one| one.security.is_none()).and_then(|one| one.effective_security);
    let level = |name: &str| known.iter().find(|one| one.name == name).map_or(default, |one| one.effective_security);
    let open: Vec<_> = scopes.iter().filter(|name| level(name) == Some(SecurityLevel::Privileged)).map(String::as_str).collect();
    (!open.is_empty()).then(|| {
        format!(
            "this token gives root access to hosts, through instances in {}; to prevent this: ring namespace security {} baseline",
            open.join(", "),
            open[0]
        )
    })
}

/// Returns the token as the only data, with its properties in a message.
fn token_reply(token: Token, done: &str) -> Reply {
    let until = token.expires_at.map_or_default(|time| format!(", valid until {}", crate::time::format_time(time)));
    let message = format!("token '{}' {done} (id {}{until}); it is not shown again", token.name, token.id);
    Reply::line(token.token.unwrap_or_default()).note(message)
}

/// Asks for confirmation on a terminal. Without a terminal, the command line must contain `--yes`.
pub(super) fn confirm(question: &str) -> Result<bool, CliError> {
    if !io::stdin().is_terminal() {
        return Err(CliError::Usage(format!("{question} confirm with --yes")));
    }
    print_note(&format!("{question} [y/N]"));
    crate::terminal::read_answer().map_err(|error| CliError::Input("the terminal", error))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn namespace(name: &str, security: Option<SecurityLevel>, effective: Option<SecurityLevel>) -> Namespace {
        Namespace {
            name: name.to_owned(),
            created_at: None,
            deployments: 0,
            secrets: 0,
            configs: 0,
            volumes: 0,
            security,
            effective_security: effective,
            version: 1,
        }
    }

    #[test]
    fn a_token_with_access_to_hosts_is_warned_about() {
        use SecurityLevel::{Baseline, Privileged};
        let known = [namespace("ci", Some(Baseline), Some(Baseline)), namespace("shop", None, Some(Privileged))];
        let told = |name: &str| host_access_warning(&[name.to_owned()], &known);
        assert_eq!(told("ci"), None);
        assert!(told("shop").unwrap().ends_with("ring namespace security shop baseline"));
        assert!(told("new").is_some(), "it will have the default level");
    }
}
