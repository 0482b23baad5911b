//! Checks a requested trust rule, and adds its defaults. The stored rule shows all its conditions.

use std::collections::BTreeMap;

use ring_api::model::{CreateTrustRule, TrustProvider};
use ring_state::{BrowserLogin, IssuerKind, RequiredClaim, TrustRule, TrustedIssuer};
use ring_types::{ClusterId, Name, Revision, Rule, Span, Timestamp, UserId, Violation};
use url::Url;

use crate::oidc::claims::EMAIL_PROOFS;
use crate::oidc::http::secure_url;
use crate::oidc::keys::KeySet;
use crate::oidc::{printable, providers};

const JOB_TTL: Span = Span::seconds(3600);
const PERSON_TTL: Span = Span::seconds(8 * 3600);
const MIN_TTL: Span = Span::seconds(2);
const MAX_TTL: Span = Span::seconds(7 * 24 * 3600);
/// The whole request as JSON.
const MAX_BYTES: usize = 512 << 10;
/// ring checks these claims itself.
const RESERVED: [&str; 6] = ["iss", "aud", "exp", "nbf", "iat", "nonce"];

type Checked<T> = Result<T, Violation>;

fn invalid(field: &str, message: impl Into<String>) -> Violation {
    Violation::new(field, &format!("trust_rule.{field}"), Rule::Invalid, message)
}

/// The caller checks the scopes, and encrypts the client secret.
pub(crate) fn parse_rule(request: &CreateTrustRule, id: UserId, cluster: ClusterId) -> Checked<TrustRule> {
    if serde_json::to_vec(request).map_or(0, |json| json.len()) > MAX_BYTES {
        return Err(invalid("claims", format!("claims, keys and certificates exceed {} KiB; remove some", MAX_BYTES >> 10)));
    }
    let name = |field, text: &str| Name::new(text).map_err(|error| invalid(field, format!("'{}' {error}", printable(text, 70))));
    let ((issuer, url), browser) = (issuer(request)?, browser(request)?);
    let ttl = request.ttl.unwrap_or(if browser.is_some() { PERSON_TTL } else { JOB_TTL });
    if !(MIN_TTL..=MAX_TTL).contains(&ttl) {
        return Err(invalid("ttl", format!("use a lifetime from {MIN_TTL} to {MAX_TTL}")));
    }
    Ok(TrustRule {
        name: name("name", &request.name)?,
        id,
        audience: audience(request, issuer.kind, cluster)?,
        claims: claims(request.claims.clone(), issuer.kind, &url)?,
        issuer,
        scopes: request.scopes.clone(),
        namespaces: request.namespaces.iter().map(|text| name("namespaces", text)).collect::<Checked<_>>()?,
        ttl,
        browser,
        updated_at: Timestamp(0),
        version: Revision(0),
    })
}

fn is_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}

fn is_plain(url: &Url) -> bool {
    url.query().is_none() && url.fragment().is_none() && url.username().is_empty() && url.password().is_none()
}

fn issuer(request: &CreateTrustRule) -> Checked<(TrustedIssuer, Url)> {
    let (kind, default) = match request.provider {
        TrustProvider::Github => (IssuerKind::Github, providers::GITHUB),
        TrustProvider::Gitlab => (IssuerKind::Gitlab, providers::GITLAB),
        _ => (IssuerKind::Oidc, ""),
    };
    let text = request.issuer.as_deref().unwrap_or(default).trim_end_matches("/.well-known/openid-configuration");
    let url = secure_url(text).filter(|url| is_plain(url) && is_word(text));
    let url = url.ok_or_else(|| invalid("issuer", "write the URL from the claim iss, with https:// and without a query"))?;
    let kind = match (request.client_id.is_some(), kind) {
        (true, IssuerKind::Oidc) => kind,
        (true, _) => return Err(invalid("client_id", "--github and --gitlab are for jobs; for people, use --issuer URL")),
        (false, _) => providers::kind_for_jobs(&url).unwrap_or(kind),
    };
    if let Some(Err(problem)) = request.jwks.as_ref().map(|json| KeySet::parse(json.as_bytes())) {
        return Err(invalid("jwks", format!("the file {problem}; download it from the jwks_uri of the issuer")));
    }
    if request.ca.as_ref().is_some_and(|pem| pem.contains("PRIVATE KEY") || ring_api::tls::authorities(pem.as_bytes()).is_err()) {
        return Err(invalid("ca", "use a PEM file that contains only certificates"));
    }
    Ok((TrustedIssuer { kind, url: text.to_owned(), jwks: request.jwks.clone(), ca: request.ca.clone() }, url))
}

fn audience(request: &CreateTrustRule, kind: IssuerKind, cluster: ClusterId) -> Checked<String> {
    let (field, text) = match (&request.client_id, &request.audience) {
        (Some(_), Some(_)) => return Err(invalid("audience", "the client id is the audience of people; remove this field")),
        (Some(client), None) => ("client_id", client),
        (None, Some(audience)) => ("audience", audience),
        (None, None) => return Ok(format!("ring:{cluster}")),
    };
    if kind == IssuerKind::Github && !text.starts_with("ring:") {
        return Err(invalid(field, "start it with `ring:`, because the client requests no other audience from GitHub"));
    }
    if is_word(text) { Ok(text.clone()) } else { Err(invalid(field, "write it in ASCII and without spaces")) }
}

fn browser(request: &CreateTrustRule) -> Checked<Option<BrowserLogin>> {
    if request.client_id.is_none() {
        let is_for_people = request.client_secret.is_some() || request.dashboard_url.is_some() || !request.oidc_scopes.is_empty();
        return if is_for_people {
            Err(invalid("client_id", "a rule for people needs the id of ring at the issuer"))
        } else {
            Ok(None)
        };
    }
    if request.jwks.is_some() {
        return Err(invalid("jwks", "the login of people needs a connection to the issuer; remove this field"));
    }
    if request.client_secret.as_ref().is_some_and(String::is_empty) {
        return Err(invalid("client_secret", "the secret is empty; omit it for a public client"));
    }
    if !request.oidc_scopes.iter().all(|scope| is_word(scope)) {
        return Err(invalid("oidc_scopes", "write each scope separately, without spaces"));
    }
    let dashboard_url = request.dashboard_url.as_deref().map(|text| {
        let url = secure_url(text).filter(|url| is_plain(url) && matches!(url.path(), "/" | "/ui" | "/ui/"));
        let page = url.map(|url| format!("{}/ui/", url.origin().ascii_serialization()));
        page.ok_or_else(|| invalid("dashboard_url", "write the address of the dashboard, such as https://ring.example.com:3030"))
    });
    Ok(Some(BrowserLogin { sealed: Vec::new(), scopes: request.oidc_scopes.clone(), dashboard_url: dashboard_url.transpose()? }))
}

fn claims(mut all: BTreeMap<String, Vec<String>>, kind: IssuerKind, url: &Url) -> Checked<Vec<RequiredClaim>> {
    let owners = providers::owner_claims(kind, url);
    for (name, patterns) in &all {
        let is_id = kind != IssuerKind::Oidc && owners.contains(&name.as_str());
        check_claim(name, patterns, is_id)
            .map_err(|problem| invalid("claims", format!("'{}' {problem}", printable(name, 70))))?;
    }
    let is_exact = |name: &&str| all.get(*name).is_some_and(|patterns| patterns.iter().all(|one| !one.ends_with('*')));
    if !owners.is_empty() && !owners.iter().any(is_exact) {
        let (host, owners) = (url.host_str().unwrap_or_default(), owners.join(" or "));
        return Err(invalid("claims", format!("the rule would trust other users of {host}; add an exact value for {owners}")));
    }
    if !all.iter().any(|(name, patterns)| !EMAIL_PROOFS.contains(&name.as_str()) && patterns.iter().all(|one| one != "*")) {
        return Err(invalid("claims", "the rule would trust all users of the issuer; add a claim such as groups=NAME or sub=ID"));
    }
    if let Some((name, safe)) = providers::safe_triggers(kind) {
        all.entry(name.to_owned()).or_insert_with(|| safe.iter().map(ToString::to_string).collect());
    }
    let has_ref =
        |is_full: bool| all.get("ref").into_iter().flatten().any(|one| one != "*" && one.starts_with("refs/") == is_full);
    match kind {
        IssuerKind::Github if has_ref(false) => {
            return Err(invalid("claims", "'ref' is a full name in GitHub; write refs/heads/BRANCH"));
        }
        IssuerKind::Gitlab if has_ref(true) => {
            return Err(invalid("claims", "'ref' is a short name in GitLab; use the claim ref_path"));
        }
        // Otherwise, a tag with the name of a protected branch would pass.
        IssuerKind::Gitlab if has_ref(false) => {
            all.entry("ref_type".to_owned()).or_insert_with(|| vec!["branch".to_owned()]);
        }
        _ => {}
    }
    if all.contains_key("email") {
        if let Some(name) = EMAIL_PROOFS.iter().find(|name| all.get(**name).is_some_and(|patterns| *patterns != ["true"])) {
            let message =
                format!("people can enter any address unless '{name}' is true; remove it, or use groups or sub instead of email");
            return Err(invalid("claims", message));
        }
        if !EMAIL_PROOFS.iter().any(|name| all.contains_key(*name)) {
            all.insert(EMAIL_PROOFS[0].to_owned(), vec!["true".to_owned()]);
        }
    }
    Ok(all.into_iter().map(|(name, patterns)| RequiredClaim { name, patterns }).collect())
}

fn check_claim(name: &str, patterns: &[String], is_id: bool) -> Result<(), &'static str> {
    let fixed_parts = || patterns.iter().map(|one| one.strip_suffix('*').unwrap_or(one));
    if !is_word(name) || patterns.is_empty() || patterns.iter().any(|one| one.is_empty() || one.contains(char::is_control)) {
        Err("needs a name without spaces and a value; write NAME=VALUE")
    } else if RESERVED.contains(&name) {
        Err("is checked for each rule; remove it, and use --issuer or --audience")
    } else if fixed_parts().any(|part| part.contains('*')) {
        Err("has a * before the end of its value; list each value, or use another claim")
    } else if is_id && !fixed_parts().all(|part| part.bytes().all(|byte| byte.is_ascii_digit())) {
        Err("is a number, not a name; `gh api repos/OWNER/NAME` or the settings of the GitLab project show it")
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn parse(mut request: Value) -> Checked<TrustRule> {
        request["name"] = "ci".into();
        parse_rule(&serde_json::from_value(request).unwrap(), UserId(Default::default()), ClusterId(Default::default()))
    }

    #[test]
    fn a_rule_for_all_users_of_an_issuer_is_rejected() {
        for request in [
            json!({ "provider": "github" }),
            json!({ "provider": "github", "claims": { "repository": ["acme/shop"], "ref": ["refs/heads/main"] } }),
            json!({ "provider": "github", "claims": { "repository_id": ["74", "7*"] } }),
            json!({ "provider": "gitlab", "issuer": providers::GITHUB, "claims": { "project_id": ["1"] } }),
            json!({ "provider": "gitlab", "issuer": "https://git.test", "claims": { "ref": ["main"] } }),
            json!({ "issuer": "https://TOKEN.actions.githubusercontent.com./", "claims": { "sub": ["repo:*"] } }),
            json!({ "issuer": providers::GITLAB, "claims": { "ref_protected": ["true"] } }),
            json!({ "issuer": providers::GITLAB, "client_id": "ring", "claims": { "groups": ["acme*"] } }),
            json!({ "issuer": "https://accounts.google.com", "client_id": "ring", "claims": { "locale": ["en"] } }),
            json!({ "issuer": "https://id.test", "claims": { "sub": ["*"], "email_verified": ["true"] } }),
        ] {
            assert!(parse(request.clone()).unwrap_err().message.contains("would trust"), "{request}");
        }
    }

    #[test]
    fn an_error_names_its_field() {
        for (field, value, client) in [
            ("issuer", json!("http://id.test"), None),
            ("issuer", json!("https://user:password@id.test"), None),
            ("claims", json!({ "email": ["*@acme.test"] }), None),
            ("claims", json!({ "email": ["a@acme.test"], "email_verified": ["true", "false"] }), None),
            ("claims", json!({ "email": ["a@acme.test"], "xms_edov": ["*"] }), None),
            ("claims", json!({ "xms_edov": ["true"] }), None),
            ("claims", json!({ "aud": ["x"] }), None),
            ("claims", json!({ "groups": [] }), None),
            ("ttl", json!("200h"), None),
            ("namespaces", json!(["No name"]), None),
            ("jwks", json!(r#"{"keys":[{"kty":"oct","k":"AQAB"}]}"#), None),
            ("ca", json!("text"), None),
            ("audience", json!("other"), Some("ring")),
            ("dashboard_url", json!("http://ring.test"), Some("ring")),
            ("client_secret", json!(""), Some("ring")),
        ] {
            let mut request = json!({ "issuer": "https://id.test", "claims": { "sub": ["1"] }, "client_id": client });
            parse(request.clone()).unwrap();
            request[field] = value;
            assert_eq!(parse(request.clone()).unwrap_err().property_path, field, "{request}");
        }
    }

    #[test]
    fn values_that_the_provider_never_sends_are_rejected() {
        for (provider, claims, advice) in [
            ("github", json!({ "repository_id": ["acme/shop"] }), "is a number"),
            ("github", json!({ "repository_id": ["1"], "ref": ["main"] }), "refs/heads/"),
            ("gitlab", json!({ "project_id": ["1"], "ref": ["refs/heads/main"] }), "ref_path"),
        ] {
            assert!(parse(json!({ "provider": provider, "claims": claims })).unwrap_err().message.contains(advice), "{claims}");
        }
    }

    #[test]
    fn the_stored_rule_shows_its_implied_claims() {
        let patterns =
            |request, name: &str| parse(request).unwrap().claims.into_iter().find(|one| one.name == name).unwrap().patterns;
        let sources = patterns(json!({ "issuer": providers::GITLAB, "claims": { "project_id": ["1"] } }), "pipeline_source");
        assert!(
            sources.contains(&"push".to_owned()) && !sources.iter().any(|one| one.contains("request") || one.contains("parent"))
        );
        let branch = json!({ "provider": "gitlab", "claims": { "project_id": ["1"], "ref": ["main"] } });
        assert_eq!(patterns(branch, "ref_type"), ["branch"]);
        let named = json!({ "provider": "github", "claims": { "repository_id": ["1"], "event_name": ["pull_request"] } });
        assert_eq!(patterns(named, "event_name"), ["pull_request"]);
        assert_eq!(
            patterns(json!({ "issuer": "https://id.test", "claims": { "email": ["a@b.test"] } }), "email_verified"),
            ["true"]
        );
        let entra =
            parse(json!({ "issuer": "https://id.test", "claims": { "email": ["a@b.test"], "xms_edov": ["true"] } })).unwrap();
        assert_eq!(entra.claims.iter().map(|one| one.name.as_str()).collect::<Vec<_>>(), ["email", "xms_edov"]);
    }
}
