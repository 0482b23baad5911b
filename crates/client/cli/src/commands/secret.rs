//! `ring secret`: secrets and the rotation of their data key.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use ring_api::MAX_SECRET;
use ring_api::client::Client;
use ring_api::model::{Deployment, PutSecret, Secret};
use ring_api::query::DeploymentQuery;
use ring_support::input;
use ring_types::{EnvValue, Kind, VolumeKind};

use super::namespaced::List;
use super::resource::{Delete, Managed, list};
use super::rotate_key::{self, RotateKey};
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Cell, Reply, Row};
use crate::resolve::Named;
use crate::text;

#[derive(Debug, Subcommand)]
pub(crate) enum SecretCommand {
    /// Create a secret, or change its value
    Create(Create),
    /// List secrets, without their values
    #[command(visible_alias = "ls")]
    List(List),
    /// Delete a secret
    Delete(Delete<Secret>),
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

impl Managed for Secret {
    type Command = SecretCommand;

    const ABOUT: &'static str = "Manage secrets (their values cannot be read back)";

    async fn run(context: &Context, command: SecretCommand) -> Result<Reply, CliError> {
        match command {
            SecretCommand::Create(args) => create(context, args).await,
            SecretCommand::List(args) => list::<Self>(&context.client()?, args).await,
            SecretCommand::Delete(args) => args.run(&context.client()?).await,
            SecretCommand::RotateKey(args) => rotate_key::run(context, args).await,
        }
    }
}

impl Row for Secret {
    const COLUMNS: &'static [(&'static str, bool)] =
        &[("Id", false), ("Created", false), ("Updated", false), ("Namespace", false), ("Name", false)];

    fn cells(&self) -> Vec<Cell> {
        vec![
            Cell::id(self.id),
            Cell::time(self.created_at),
            Cell::time(self.updated_at),
            self.namespace.as_str().into(),
            self.name.as_str().into(),
        ]
    }
}

async fn create(context: &Context, args: Create) -> Result<Reply, CliError> {
    let client = context.client()?;
    let namespace = args.namespace.unwrap_or_else(|| context.namespace(None).to_string());
    let value = match (args.value, &args.value_file) {
        (Some(value), _) => value.into_bytes(),
        (None, Some(path)) if path.as_os_str() != "-" => {
            let value = std::fs::File::open(path).and_then(|file| input::read_at_most(file, MAX_SECRET));
            value.map_err(|source| CliError::Read { path: path.to_owned(), source })?
        }
        (None, _) => stdin_bytes()?,
    };
    let created = client.create::<Secret>(&PutSecret::new(namespace, args.name, value)).await?.object;
    let done = if created.created_at == created.updated_at { "created" } else { "changed" };
    let reply = Reply::line(format!("secret {}/{} {done} (id {})", created.namespace, created.name, created.id));
    let users = if done == "changed" { running_users(&client, &created).await } else { Vec::new() };
    if users.is_empty() {
        return Ok(reply);
    }
    let commands: Vec<_> = users.iter().map(|name| format!("ring deployment restart {name}")).collect();
    Ok(reply.note(format!("running instances keep the value of their start; restart them with: {}", commands.join("; "))))
}

/// The workers that read the secret. A token that may not list them finds none.
async fn running_users(client: &Client, secret: &Secret) -> Vec<String> {
    let query = DeploymentQuery { namespaces: vec![secret.namespace.clone()], kind: Some(Kind::Worker), ..Default::default() };
    let reads = |one: &&Deployment| {
        let in_variable = one.environment.values().any(|value| matches!(value, EnvValue::Secret(name) if *name == secret.name));
        in_variable || one.volumes.iter().any(|mount| mount.kind == VolumeKind::Secret && mount.source == secret.name)
    };
    let all = client.deployments(&query).await.unwrap_or_default();
    let names: BTreeSet<_> =
        all.iter().filter(|one| one.stands() && one.replicas > 0).filter(reads).map(Named::full_name).collect();
    names.into_iter().collect()
}

pub(super) fn read_file(path: &Path) -> Result<String, CliError> {
    input::read_to_string(path).map_err(|source| CliError::Read { path: path.to_owned(), source })
}

/// Reads text from standard input, without the last line ending.
pub(super) fn read_stdin() -> Result<String, CliError> {
    let text = String::from_utf8(stdin_bytes()?).map_err(|error| std::io::Error::new(std::io::ErrorKind::InvalidData, error));
    text.map_err(|error| CliError::Input("standard input", error))
}

fn stdin_bytes() -> Result<Vec<u8>, CliError> {
    let bytes =
        input::read_at_most(std::io::stdin(), input::MAX_SETTINGS).map_err(|error| CliError::Input("standard input", error))?;
    Ok(text::trim_piped(bytes))
}
