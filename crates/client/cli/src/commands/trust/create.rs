//! `ring trust create`

use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use ring_api::client::Client;
use ring_api::model::{CreateTrustRule, TrustProvider, TrustRule};
use ring_support::input;
use ring_types::{Name, Span};

use super::lines;
use crate::commands::namespaced::namespace_warnings;
use crate::commands::token::check_host_access;
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::CliError;
use crate::output::Reply;
use crate::text::decode;
use crate::time::parse_duration;

pub(super) const EXAMPLES: &str = "Examples:
  ring trust create shop-ci --github --claim repository_id=74 --claim ref=refs/heads/main -s deployments:write -n shop
  ring trust create shop-lab --gitlab --claim project_id=12 --claim ref_protected=true -s deployments:write -n shop
  ring trust create devs --issuer https://id.example.com --client-id ring --claim groups=shop-devs -s deployments:write -n shop";

/// With one of these claims, a job needs more than the right to push a branch.
const BRANCH_CLAIMS: [&str; 8] =
    ["ref", "ref_path", "ref_protected", "environment", "environment_protected", "workflow_ref", "job_workflow_ref", "sub"];

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("provider").required(true).args(["github", "gitlab", "issuer"]))]
#[expect(clippy::option_option, reason = "clap uses this type for an option whose value is optional")]
pub(crate) struct Create {
    /// Name of the rule
    name: Name,
    /// Trust jobs of GitHub Actions; the URL is the issuer of GitHub Enterprise
    #[arg(long, value_name = "URL")]
    github: Option<Option<String>>,
    /// Trust jobs of GitLab; the URL is your own instance
    #[arg(long, value_name = "URL")]
    gitlab: Option<Option<String>>,
    /// Trust any other issuer of OpenID Connect
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,
    /// Required claim; a final * matches any rest; repeat a name to accept several values
    #[arg(long = "claim", value_name = "NAME=VALUE", value_parser = parse_claim)]
    claims: Vec<(String, String)>,
    /// Scope of the tokens, such as deployments:write; can be repeated
    #[arg(short, long = "scope", required = true, value_name = "SCOPE")]
    scopes: Vec<String>,
    /// Namespace to which the tokens are limited; can be repeated [default: no limit]
    #[arg(short, long = "namespace", value_name = "NAMESPACE", add = names(NamesOf::Namespaces))]
    namespaces: Vec<String>,
    /// Lifetime of the tokens [default: 1h for jobs, 8h for people]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    ttl: Option<Span>,
    /// Audience of the ID tokens, if the issuer lets jobs choose none [default: ring:CLUSTER-ID]
    #[arg(long, conflicts_with = "client_id")]
    audience: Option<String>,
    /// Id of ring at the issuer; people then log in with a browser
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// File with the client secret, or - for standard input [default: a public client]
    #[arg(long, value_name = "FILE", requires = "client_id")]
    client_secret_file: Option<PathBuf>,
    /// Address at which people open the dashboard; its login page then offers the rule
    #[arg(long, value_name = "URL", requires = "client_id")]
    dashboard_url: Option<String>,
    /// Scope to request from the issuer; can be repeated [default: profile, email, and groups if needed]
    #[arg(long = "oidc-scope", value_name = "SCOPE", requires = "client_id")]
    oidc_scopes: Vec<String>,
    /// File with the keys of the issuer, for control nodes that cannot reach it
    #[arg(long, value_name = "FILE")]
    jwks_file: Option<PathBuf>,
    /// PEM file with the certificate authority of the issuer
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Replace all settings of an existing rule, and revoke its tokens
    #[arg(long)]
    replace: bool,
}

fn parse_claim(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=')
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .ok_or("write NAME=VALUE, such as repository_id=74")
}

/// Reads a file or standard input, without the white space around its text.
pub(super) fn read_value(path: &Path) -> Result<String, CliError> {
    let bytes = if path == Path::new("-") {
        input::read_at_most(std::io::stdin(), input::MAX_SETTINGS).map_err(|error| CliError::Input("standard input", error))?
    } else {
        input::read(path).map_err(|source| CliError::Read { path: path.to_owned(), source })?
    };
    decode(bytes).map(|text| text.trim().to_owned()).map_err(|message| CliError::Config { path: path.to_owned(), message })
}

impl Create {
    fn into_request(self) -> Result<CreateTrustRule, CliError> {
        let (mut rule, read) = (CreateTrustRule::default(), |path: Option<PathBuf>| path.as_deref().map(read_value).transpose());
        (rule.provider, rule.issuer) = match (self.github, self.gitlab) {
            (Some(url), _) => (TrustProvider::Github, url),
            (_, Some(url)) => (TrustProvider::Gitlab, url),
            _ => (TrustProvider::Oidc, self.issuer),
        };
        for (name, value) in self.claims {
            rule.claims.entry(name).or_default().push(value);
        }
        (rule.name, rule.scopes, rule.namespaces) = (self.name.to_string(), self.scopes, self.namespaces);
        (rule.ttl, rule.audience, rule.replace) = (self.ttl, self.audience, self.replace);
        (rule.client_id, rule.dashboard_url, rule.oidc_scopes) = (self.client_id, self.dashboard_url, self.oidc_scopes);
        (rule.client_secret, rule.jwks, rule.ca) = (read(self.client_secret_file)?, read(self.jwks_file)?, read(self.ca_file)?);
        Ok(rule)
    }
}

pub(super) async fn run(context: &Context, client: &Client, args: Create) -> Result<Reply, CliError> {
    let (name, done) = (args.name.clone(), if args.replace { "stored" } else { "created" });
    let rule = client.create_trust_rule(&args.into_request()?).await?.object;
    let mut warnings = namespace_warnings(client, rule.namespaces.iter().map(String::as_str)).await;
    warnings
        .extend(check_host_access(client, &rule.scopes, &rule.namespaces).await.map(|text| text.replacen("token", "rule", 1)));
    warnings.extend(any_branch(&rule));
    // The rule exists, so a failed test is only a warning.
    let problem = match client.test_trust_rule(&name, None).await {
        Ok(checks) => checks.into_iter().find(|check| !check.passed).and_then(|check| check.found),
        Err(error) => Some(error.to_string()),
    };
    warnings.extend(
        problem.map(|text| format!("logins need the keys of the issuer: {text}; check again with: ring trust test {name}")),
    );
    Ok(lines::reply(context, client, &rule)
        .await?
        .note(format!("trust rule '{name}' {done}; none of these lines is secret"))
        .warn(warnings))
}

fn any_branch(rule: &TrustRule) -> Option<String> {
    let example = match rule.provider {
        TrustProvider::Github => "ref=refs/heads/main",
        TrustProvider::Gitlab => "ref_protected=true",
        _ => return None,
    };
    let is_limited = BRANCH_CLAIMS.iter().any(|name| rule.claims.contains_key(*name));
    (!is_limited).then(|| format!("the rule trusts the jobs of all branches; to limit it, add --claim {example} --replace"))
}
