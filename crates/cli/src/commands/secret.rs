//! `ring secret`: secrets and the rotation of their data key.

use std::io::Read;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use ring_api::model::PutSecret;

use super::namespaced::{List, NamespaceArg, for_each_id};
use super::rotate_key::{self, RotateKey};
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::CliError;
use crate::output::Reply;
use crate::resolve::resolve;
use crate::text;

/// `ring secret`
#[derive(Debug, Subcommand)]
pub(crate) enum SecretCommand {
    /// Create a secret, or change its value
    Create(Create),
    /// List secrets, without their values
    #[command(visible_alias = "ls")]
    List(List),
    /// Delete a secret
    Delete(Delete),
    /// Create a new data key and encrypt all secrets and registry passwords with it, without downtime
    RotateKey(RotateKey),
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Name of the secret
    name: String,
    /// Namespace of the secret [default: the namespace of the context]
    #[arg(short, long, add = names(NamesOf::Namespaces))]
    namespace: Option<String>,
    /// Value of the secret; without this option and --value-file, ring reads standard input
    #[arg(short, long, conflicts_with = "value_file", allow_hyphen_values = true)]
    value: Option<String>,
    /// File with the exact value, such as a certificate chain with its key as PEM; '-' reads standard input
    #[arg(long, value_name = "FILE")]
    value_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Names, NAMESPACE/NAME, ids, or unique prefixes of ids
    #[arg(required = true, value_name = "NAME", add = names(NamesOf::Secrets))]
    ids: Vec<String>,
    #[command(flatten)]
    scope: NamespaceArg,
    /// Delete the secret even if a deployment uses it
    #[arg(short, long)]
    force: bool,
}

pub(crate) async fn run(context: &Context, command: SecretCommand) -> Result<Reply, CliError> {
    let client = context.client()?;
    match command {
        SecretCommand::RotateKey(args) => rotate_key::run(context, args).await,
        SecretCommand::Create(args) => {
            let namespace = context.required_namespace(args.namespace)?;
            let value = match (args.value, &args.value_file) {
                (Some(value), _) => value.into_bytes(),
                (None, Some(path)) if path.as_os_str() != "-" => {
                    std::fs::read(path).map_err(|source| CliError::Read { path: path.to_owned(), source })?
                }
                (None, _) => stdin_bytes()?,
            };
            let created = client.put_secret(&PutSecret::new(namespace, args.name, value)).await?.object;
            let done = if created.created_at == created.updated_at { "created" } else { "changed" };
            Ok(Reply::line(format!("secret {}/{} {done} (id {})", created.namespace, created.name, created.id)))
        }
        SecretCommand::List(args) => args.show(&client, async |namespace| client.secrets(namespace).await).await,
        SecretCommand::Delete(args) => {
            let secrets = client.secrets(args.scope.as_deref()).await?;
            for_each_id(&args.ids, async |id| {
                let secret = resolve(&secrets, id)?;
                client.delete_secret(secret.id, args.force).await?;
                Ok(format!("secret {}/{} deleted", secret.namespace, secret.name))
            })
            .await
        }
    }
}

pub(super) fn read_file(path: &Path) -> Result<String, CliError> {
    std::fs::read_to_string(path).map_err(|source| CliError::Read { path: path.to_owned(), source })
}

/// Reads text from standard input, without the last line ending.
pub(super) fn read_stdin() -> Result<String, CliError> {
    let text = String::from_utf8(stdin_bytes()?).map_err(|error| std::io::Error::new(std::io::ErrorKind::InvalidData, error));
    text.map_err(|error| CliError::Input("standard input", error))
}

fn stdin_bytes() -> Result<Vec<u8>, CliError> {
    let mut bytes = Vec::new();
    std::io::stdin().read_to_end(&mut bytes).map_err(|error| CliError::Input("standard input", error))?;
    Ok(text::trim_piped(bytes))
}
