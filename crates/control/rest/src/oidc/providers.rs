//! The claims of particular issuers.

use ring_state::{IssuerKind, TrustRule, TrustedIdentity};
use url::Url;

use crate::oidc::claims::Claims;
use crate::oidc::printable;

pub(crate) const GITHUB: &str = "https://token.actions.githubusercontent.com";
pub(crate) const GITLAB: &str = "https://gitlab.com";

/// Issuers that sign tokens for all their customers, with the claims that identify one customer.
const SHARED: &[(&str, &[&str])] = &[
    ("accounts.google.com", &["hd", "email", "sub"]),
    ("agent.buildkite.com", &["organization_id", "pipeline_id", "organization_slug"]),
    ("app.terraform.io", TERRAFORM),
    ("app.eu.terraform.io", TERRAFORM),
    ("codeberg.org", &["repository_id", "repository_owner_id", "repository", "groups", "email", "sub"]),
    ("oidc.codefresh.io", &["account_id", "pipeline_id"]),
    // This row is for people. A rule for jobs has the kind `Gitlab`.
    ("gitlab.com", &["groups", "groups_direct", "email", "sub"]),
];
const TERRAFORM: &[&str] = &["terraform_organization_id", "terraform_project_id", "terraform_workspace_id"];

/// Characters of one claim in the audit log.
const MAX_CLAIM: usize = 200;

fn host(url: &Url) -> &str {
    url.host_str().unwrap_or_default().trim_end_matches('.')
}

/// Recognises the public services, so that `--issuer` does not avoid their checks.
pub(crate) fn kind_for_jobs(url: &Url) -> Option<IssuerKind> {
    match host(url) {
        "gitlab.com" => Some(IssuerKind::Gitlab),
        name if name.starts_with("token.actions.") || url.path().starts_with("/_services/token") => Some(IssuerKind::Github),
        _ => None,
    }
}

/// A rule needs exact values for one of these claims. Names do not suffice, because others can register an abandoned one.
pub(crate) fn owner_claims(kind: IssuerKind, url: &Url) -> &'static [&'static str] {
    match kind {
        IssuerKind::Github => &["repository_id", "repository_owner_id"],
        IssuerKind::Gitlab => &["project_id", "namespace_id"],
        IssuerKind::Oidc => SHARED.iter().find(|(name, _)| *name == host(url)).map_or(&[], |(_, claims)| claims),
    }
}

/// The claim with the cause of a job, and the causes that need write access. With others, such as `pull_request_target`, a job can
/// run the code of a fork with the claims of the main branch.
pub(crate) const fn safe_triggers(kind: IssuerKind) -> Option<(&'static str, &'static [&'static str])> {
    match kind {
        IssuerKind::Github => {
            Some(("event_name", &["push", "workflow_dispatch", "repository_dispatch", "schedule", "release", "create"]))
        }
        IssuerKind::Gitlab => Some(("pipeline_source", &["push", "web", "schedule", "api", "trigger"])),
        IssuerKind::Oidc => None,
    }
}

pub(crate) fn identity(rule: &TrustRule, claims: &Claims) -> TrustedIdentity {
    let text = |name: &str| claims.text(name).filter(|text| !text.is_empty()).map(|text| printable(&text, MAX_CLAIM));
    let (actor, origin): (_, &[_]) = match rule.issuer.kind {
        IssuerKind::Github => ("actor", &[("repository", "repository"), ("commit", "sha"), ("run", "run_id")]),
        IssuerKind::Gitlab => ("user_login", &[("repository", "project_path"), ("commit", "sha"), ("run", "pipeline_id")]),
        IssuerKind::Oidc if claims.has_verified_email() => ("email", &[]),
        // People can often choose this name, so only the subject identifies them.
        IssuerKind::Oidc => ("preferred_username", &[("subject", "sub")]),
    };
    let subject = text("sub").unwrap_or_default();
    let actor = text(actor).unwrap_or_else(|| subject.clone());
    let origin = origin.iter().filter(|(key, _)| *key != "subject" || actor != subject);
    let origin: Vec<_> = origin.filter_map(|(key, claim)| Some(format!("{key}={}", text(claim)?))).collect();
    TrustedIdentity { rule: rule.name.clone(), subject, actor, origin: origin.join(" ") }
}
