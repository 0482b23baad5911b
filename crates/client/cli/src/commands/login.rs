//! `ring login` and `ring logout`: the stored token of a context.

use std::path::PathBuf;

use clap::Args;
use ring_api::client::{BY_HOST, ClientError};
use ring_api::errors::ErrorCode;
use ring_api::model::{LoginReply, LoginRequest, Role};
use ring_config::{ApiSection, ContextSection};
use url::Url;

use super::browser_login::{self, BrowserArgs};
use crate::config::{Credential, edit};
use crate::context::{Context, Target, has_env_hosts, trust_from_env};
use crate::control_nodes;
use crate::error::CliError;
use crate::output::{Reply, print_warning};
use crate::password::read_password;

/// `ring login`
#[derive(Debug, Args)]
pub(crate) struct LoginArgs {
    /// User name
    #[arg(short, long, default_value = "admin")]
    username: String,
    /// Password; if omitted, ring prompts on a terminal or reads standard input
    #[arg(short, long)]
    password: Option<String>,
    /// Addresses of control nodes, such as https://10.0.0.1:3030, comma separated; stored in the context
    #[arg(long, value_name = "URL")]
    host: Option<String>,
    /// SHA-256 fingerprint of the certificate authority, as a control node prints it; stored in the context. Later commands trust
    /// only this authority
    #[arg(long, value_name = "SHA256", conflicts_with = "ca_file")]
    ca_fingerprint: Option<String>,
    /// PEM file with the certificate authority to trust; the path is stored in the context
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    #[command(flatten)]
    browser: BrowserArgs,
}

impl LoginArgs {
    /// Returns whether the arguments select a cluster or its trusted authority.
    fn selects_cluster(&self) -> bool {
        self.host.is_some() || self.ca_fingerprint.is_some() || self.ca_file.is_some()
    }
}

/// `ring logout`
#[derive(Debug, Args)]
pub(crate) struct LogoutArgs {}

pub(crate) async fn login(context: &Context, args: LoginArgs) -> Result<Reply, CliError> {
    let target = if args.selects_cluster() { selected_target(context, &args)? } else { context.usable_target()? };
    let client = target.client(None)?.any_format();
    if client.hosts().speak_tls() {
        // The user should enter the password only after the server has proved its identity.
        client.health().await?;
    }
    let reply = if let Some(rule) = &args.browser.trust {
        browser_login::log_in(&client, rule, &args.browser).await?
    } else {
        let password = args.password.clone().map_or_else(|| read_password(&args.username), Ok)?;
        client.login(&LoginRequest { username: args.username.clone(), password }).await?
    };
    let has_role = args.browser.trust.is_none() || reply.user.role == Role::Admin;
    if args.selects_cluster() {
        let shares_host =
            |old: &Target| Some(old.parse_hosts().ok()?.urls().iter().any(|url| client.hosts().urls().contains(url)));
        let old = context.file.contexts.get(&target.context).map(|section| Target::stored(&target.context, section));
        put_context(context, &target)?;
        if let Some(Target { context, hosts, .. }) = old.filter(|old| !old.hosts.is_empty() && shares_host(old) == Some(false)) {
            print_warning(&format!(
                "context '{context}' no longer names {hosts}; for a separate context, use: ring -c NAME login --host URL"
            ));
        }
    }
    // Most rules for people lack `cluster:read`, and their printed command already names all control nodes.
    store_token(context, &target, &reply, has_role).await?;
    let username = &reply.user.username;
    let until = reply.expires_at.map_or_default(|time| format!(" until {}", crate::time::format_time(time)));
    let role = if args.browser.trust.is_none() { format!(" ({})", reply.user.role) } else { String::new() };
    Ok(Reply::default().note(format!("logged in as '{username}'{role} at {}{until}", target.hosts)))
}

pub(super) fn put_context(context: &Context, target: &Target) -> Result<(), CliError> {
    edit::put_context(&context.paths.config_file, &target.context, &context_section(target)?)
}

pub(super) async fn store_token(
    context: &Context,
    target: &Target,
    login: &LoginReply,
    reads_cluster: bool,
) -> Result<(), CliError> {
    // The login also succeeds without the list of other control nodes.
    let session = target.client(Some(login.token.clone()))?.any_format();
    let control_nodes = if reads_cluster { control_nodes::fetch(&session, target).await.ok() } else { None };
    let credential = Credential { token: login.token.clone(), username: login.user.username.clone(), control_nodes };
    context.change_credential(target, |_| Some(credential))
}

/// Changes the control nodes of the selected context. The last one is replaced by the others that the cluster has named.
pub(super) fn change_hosts(context: &Context, change: impl Fn(&mut Vec<Url>)) -> Result<(), CliError> {
    let target = context.target()?;
    let is_from_file =
        context.file.contexts.contains_key(&target.context) && !has_env_hosts() && trust_from_env()? == (None, None);
    let before = target.parse_hosts()?.urls().to_vec();
    let mut urls = before.clone();
    change(&mut urls);
    if urls.is_empty() {
        let known =
            context.credential(&target)?.and_then(|stored| stored.control_nodes).filter(|nodes| nodes.authority.is_none());
        urls.extend(known.iter().flat_map(|nodes| &nodes.urls).filter_map(|url| url.parse::<Url>().ok()));
        change(&mut urls);
    }
    if !is_from_file || urls.is_empty() || urls == before {
        return Ok(());
    }
    put_context(context, &Target { hosts: urls.iter().map(Url::as_str).collect::<Vec<_>>().join(","), ..target })
}

/// A person whose single sign-on has ended has no password, so the next step names the trust rule.
pub(crate) fn advise_same_login(context: &Context, mut error: CliError) -> CliError {
    if let CliError::Api(ClientError::Problem(problem)) = &mut error
        && problem.is(ErrorCode::Unauthenticated)
        && let Ok(Some(stored)) = context.target().and_then(|target| context.credential(&target))
        && let Some((rule, _)) = stored.username.split_once(':')
    {
        problem.hint = Some(format!("started releases and jobs continue; log in again with: ring login --trust {rule}"));
    }
    error
}

/// The cluster that the arguments select. Its context does not have to exist yet.
fn selected_target(context: &Context, args: &LoginArgs) -> Result<Target, CliError> {
    let mut target = context.target_or_new()?;
    if let Some(host) = &args.host {
        // The previous settings belong to the previous hosts.
        let (ca_fingerprint, ca_file) = trust_from_env()?;
        let api = ApiSection { ca_fingerprint, ca_file, scheme: BY_HOST.to_owned(), ..target.api };
        target = Target { hosts: host.clone(), api, ..target };
    }
    if args.ca_fingerprint.is_some() || args.ca_file.is_some() {
        let absolute = |path: &PathBuf| path.canonicalize().map_err(|source| CliError::Read { path: path.clone(), source });
        target.api.ca_file = args.ca_file.as_ref().map(absolute).transpose()?;
        target.api.ca_fingerprint.clone_from(&args.ca_fingerprint);
    }
    Ok(target)
}

/// The settings to store in the context. If all hosts have the same scheme and port, their list contains only names.
fn context_section(target: &Target) -> Result<ContextSection, CliError> {
    let hosts = target.parse_hosts()?;
    let form = |url: &Url| (url.scheme().to_owned(), url.port_or_known_default().unwrap_or(target.api.port));
    let (scheme, port) = hosts.urls().first().map_or((BY_HOST.to_owned(), target.api.port), form);
    let is_uniform = hosts.urls().iter().all(|url| form(url) == (scheme.clone(), port) && url.path() == "/");
    let written = |url: &Url| match url.host_str() {
        Some(host) if is_uniform => host.to_owned(),
        _ => url.as_str().trim_end_matches('/').to_owned(),
    };
    let host = hosts.urls().iter().map(written).collect::<Vec<_>>().join(",");
    Ok(ContextSection::at(host, ApiSection { scheme, port, ..target.api.clone() }))
}

/// Deletes the local token even if no server can be reached.
pub(crate) async fn logout(context: &Context) -> Result<Reply, CliError> {
    let target = context.target()?;
    if context.credential(&target)?.is_none() {
        return Ok(Reply::default().note(format!("not logged in at {}", target.hosts)));
    }
    let result = context.client()?.logout().await;
    context.change_credential(&target, |_| None)?;
    let reply = Reply::default().note(format!("logged out at {}", target.hosts));
    Ok(match result {
        Ok(_) => reply,
        Err(error) => reply.warn([format!("the server could not end the login session, which remains valid: {error}")]),
    })
}
