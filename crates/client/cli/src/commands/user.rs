//! `ring user`: users and their passwords.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::{ChangePassword as NewPassword, ChangeUser, CreateUser, LoginRequest, Role, User};

use super::watch::show_list;
use crate::completion::{NamesOf, names};
use crate::config::Credential;
use crate::context::Context;
use crate::error::CliError;
use crate::format::ListArgs;
use crate::node::ResetPassword;
use crate::output::{Reply, print_note};
use crate::password::{password_file, read_password};
use crate::resolve::resolve;

/// `ring user`
#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Create a user
    Create(Create),
    /// List users
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Change the name, password, role or namespaces of a user
    Update(Update),
    /// Change your own password; this ends your login sessions
    ChangePassword(ChangePassword),
    /// Reset the password of a user without a login; only on the host of a control node
    ResetPassword(ResetPassword),
    /// Delete a user, and the API tokens that the user has created
    Delete(Delete),
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Name of the user
    #[arg(short, long)]
    username: String,
    /// Password; if omitted, ring prompts on a terminal or reads standard input
    #[arg(short, long)]
    password: Option<String>,
    /// Role: viewer, operator or admin
    #[arg(short, long, default_value = "viewer")]
    role: Role,
    /// Namespace to which the user is limited; can be repeated [default: no limit]
    #[arg(short, long = "namespace", value_name = "NAMESPACE", add = names(NamesOf::Namespaces))]
    namespaces: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Update {
    /// Id of the user, a unique prefix of the id, or the name [default: your own user]
    user: Option<String>,
    /// New name
    #[arg(short, long)]
    username: Option<String>,
    /// New password; '-' prompts on a terminal or reads standard input
    #[arg(short, long)]
    password: Option<String>,
    /// New role; this revokes the tokens of the user
    #[arg(short, long, requires = "user")]
    role: Option<Role>,
    /// Namespace to which the user is limited, in place of the present ones; can be repeated
    #[arg(short, long = "namespace", value_name = "NAMESPACE", requires = "user", add = names(NamesOf::Namespaces))]
    namespaces: Vec<String>,
    /// Remove the limit to namespaces
    #[arg(long, requires = "user", conflicts_with = "namespaces")]
    all_namespaces: bool,
    /// Also revoke the API tokens of the user; only with --password
    #[arg(long, requires = "password")]
    revoke_tokens: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ChangePassword {
    /// File with the current password; if omitted, ring prompts on a terminal or reads the first line of standard input
    #[arg(long, value_name = "FILE")]
    current_password_file: Option<PathBuf>,
    /// File with the new password; if omitted, ring prompts on a terminal or reads the next line of standard input
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Also revoke your API tokens
    #[arg(long)]
    revoke_tokens: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Id of the user, a unique prefix of the id, or the name
    user: String,
}

pub(crate) async fn run(context: &Context, command: UserCommand) -> Result<Reply, CliError> {
    let client = context.client()?;
    match command {
        UserCommand::Create(args) => {
            let password = match args.password {
                Some(password) => password,
                None => read_password(&args.username)?,
            };
            let user = CreateUser { username: args.username, password, role: args.role, namespaces: args.namespaces };
            let created = client.create_user(&user).await?.object;
            Ok(Reply::line(format!("user {} created (id {}, {})", created.username, created.id, rights(&created))))
        }
        UserCommand::List(args) => show_list(args, async || client.users().await).await,
        UserCommand::Update(args) => update(context, &client, args).await,
        UserCommand::ChangePassword(args) => change_password(context, &client, &args).await,
        UserCommand::ResetPassword(_) => Err(CliError::Usage("run this command on the host of a control node".to_owned())),
        UserCommand::Delete(args) => {
            let users = client.users().await?;
            let user = resolve(&users, &args.user)?;
            let tokens = client.delete_user(user.id).await?.revoked_tokens;
            let lines = tokens.iter().map(|name| format!("token {name} revoked"));
            Ok(Reply::lines(lines.chain([format!("user {} deleted", user.username)]).collect()))
        }
    }
}

fn rights(user: &User) -> String {
    let limit = if user.namespaces.is_empty() { String::new() } else { format!(" in {}", user.namespaces.join(", ")) };
    format!("role {}{limit}", user.role)
}

async fn update(context: &Context, client: &Client, args: Update) -> Result<Reply, CliError> {
    let user = match &args.user {
        Some(name) => resolve(&client.users().await?, name)?.clone(),
        None => client.me().await?,
    };
    let own_password = args.user.is_none() && args.password.is_some();
    if own_password && user.role != Role::Admin {
        let message = format!("user {}: a new password needs the current one: use `ring user change-password`", user.username);
        return Err(CliError::Usage(message));
    }
    let password = match args.password.as_deref() {
        Some("-") => Some(read_password(&user.username)?),
        _ => args.password,
    };
    let namespaces = Some(args.namespaces).filter(|names| args.all_namespaces || !names.is_empty());
    let update = ChangeUser { username: args.username, password, role: args.role, namespaces, revoke_tokens: args.revoke_tokens };
    if update == ChangeUser::default() {
        return Err(CliError::Usage("nothing to change: use --username, --password, --role or --namespace".to_owned()));
    }
    let changed = client.change_user(user.id, &update).await?.object;
    let reply = Reply::line(format!("user {} updated ({})", changed.username, rights(&changed)));
    match update.password.filter(|_| own_password) {
        Some(password) => Ok(reply.note(log_in_again(context, &changed.username, password).await?)),
        None => Ok(reply),
    }
}

async fn change_password(context: &Context, client: &Client, args: &ChangePassword) -> Result<Reply, CliError> {
    let username = client.me().await?.username;
    let change = NewPassword {
        current_password: read_or_prompt(args.current_password_file.as_deref(), "current", &username)?,
        new_password: read_or_prompt(args.password_file.as_deref(), "new", &username)?,
        revoke_tokens: args.revoke_tokens,
    };
    client.change_password(&change).await?;
    let reply = Reply::line(format!("password of {username} changed"));
    Ok(reply.note(log_in_again(context, &username, change.new_password).await?))
}

fn read_or_prompt(file: Option<&Path>, label: &str, username: &str) -> Result<String, CliError> {
    if let Some(path) = file {
        return password_file(path);
    }
    print_note(&format!("enter the {label} password"));
    read_password(username)
}

/// Replaces the stored login session, which the new password has ended. Returns a note for the user.
async fn log_in_again(context: &Context, username: &str, password: String) -> Result<&'static str, CliError> {
    let target = context.target()?;
    let Some(before) = context.credential(&target)?.filter(|one| one.username == username) else {
        return Ok("your login sessions have ended; log in again with: ring login");
    };
    let login = LoginRequest { username: username.to_owned(), password };
    let token = target.client(None)?.login(&login).await?.token;
    context.change_credential(&target, |_| Some(Credential { token, ..before }))?;
    Ok("your other login sessions have ended")
}
