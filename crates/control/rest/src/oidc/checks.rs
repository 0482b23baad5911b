//! Compares an ID token with a rule. A login and `ring trust test` use the same checks.

use ring_api::model::TrustCheck;
use ring_state::TrustRule;
use ring_types::{Timestamp, counted};

use crate::oidc::http::is_same_issuer;
use crate::oidc::id_token::{IdToken, LEEWAY, Verified};
use crate::oidc::{Error, Issuers, printable, providers};

/// Characters of one value in a check, and of the reason in the audit log.
const MAX_VALUE: usize = 300;
const MAX_REASON: usize = 1000;

impl Issuers {
    /// Checks the ID token of a job.
    pub(crate) async fn verify_job(&self, rule: &TrustRule, token: &IdToken<'_>, now: Timestamp) -> Result<Verified, Error> {
        if rule.browser.is_some() {
            return Err(Error::Rejected("the rule is for people, who log in with `ring login --trust`".to_owned()));
        }
        self.authenticate(rule, token, now).await?;
        authorize(rule, token)
    }

    /// Checks that the issuer has made the token for this cluster. Tokens for others cause no request to the issuer.
    pub(crate) async fn authenticate(&self, rule: &TrustRule, token: &IdToken<'_>, now: Timestamp) -> Result<(), Error> {
        require(standard_checks(rule, token, now))?;
        require(vec![signature_check(token, Ok(self.has_signed(&rule.issuer, token).await?))])
    }

    /// All checks of a token, followed by the claims that the rule ignores. Without a token, it checks the issuer.
    pub(crate) async fn explain(&self, rule: &TrustRule, text: Option<&str>, now: Timestamp) -> Vec<TrustCheck> {
        let token = match text.map(IdToken::parse) {
            Some(Ok(token)) => token,
            Some(Err(error)) => return vec![check("format", "a signed JSON Web Token", Some(error.to_string()), false)],
            None => {
                let count = self.count_keys(&rule.issuer).await;
                let found = count.as_ref().map_or_else(ToString::to_string, |count| counted(*count, "key"));
                return vec![check("keys", "at least 1 key", Some(found), count.is_ok())];
            }
        };
        let mut checks = vec![signature_check(&token, self.has_signed(&rule.issuer, &token).await)];
        checks.extend(standard_checks(rule, &token, now).into_iter().chain(claim_checks(rule, &token)));
        let ignored: Vec<_> = token.claims.0.keys().filter(|name| checks.iter().all(|one| one.name != **name)).collect();
        checks.extend(ignored.into_iter().map(|name| claim_check(&token, name, "", true)));
        checks
    }
}

/// Checks the claims of an authentic token.
pub(crate) fn authorize(rule: &TrustRule, token: &IdToken<'_>) -> Result<Verified, Error> {
    let identity = providers::identity(rule, &token.claims);
    let holder = format!("{} {}", identity.actor, identity.origin);
    require(claim_checks(rule, token)).map_err(|error| Error::Rejected(format!("{error} ({})", holder.trim_end())))?;
    Ok(token.accepted_as(identity))
}

fn require(checks: Vec<TrustCheck>) -> Result<(), Error> {
    let failed = checks.into_iter().filter(|one| !one.passed);
    let reasons: Vec<_> = failed
        .map(|one| format!("{}: expected {}, found {}", one.name, one.expected, one.found.as_deref().unwrap_or("no such claim")))
        .collect();
    if reasons.is_empty() { Ok(()) } else { Err(Error::Rejected(printable(&reasons.join("; "), MAX_REASON))) }
}

fn check(name: &str, expected: &str, found: Option<String>, passed: bool) -> TrustCheck {
    let mut check = TrustCheck::default();
    (check.name, check.expected) = (printable(name, MAX_VALUE), printable(expected, MAX_VALUE));
    (check.found, check.passed) = (found.map(|text| printable(&text, MAX_VALUE)), passed);
    check
}

fn claim_check(token: &IdToken<'_>, name: &str, expected: &str, passed: bool) -> TrustCheck {
    check(name, expected, token.claims.text(name).or_else(|| token.claims.get(name).map(ToString::to_string)), passed)
}

fn signature_check(token: &IdToken<'_>, is_signed: Result<bool, Error>) -> TrustCheck {
    let key = format!("{:?} with the key id '{}'", token.algorithm, token.key_id.as_deref().unwrap_or_default());
    let found = is_signed.as_ref().map_or_else(ToString::to_string, |_| key);
    check("signature", "one by a key of the issuer", Some(found), is_signed == Ok(true))
}

fn standard_checks(rule: &TrustRule, token: &IdToken<'_>, now: Timestamp) -> Vec<TrustCheck> {
    let (claims, issuer) = (&token.claims, &rule.issuer.url);
    let time = |name: &str, expected: String, passed| check(name, &expected, token.time(name).map(|at| at.to_string()), passed);
    let mut checks = vec![
        claim_check(token, "iss", issuer, claims.text("iss").is_some_and(|found| is_same_issuer(&found, issuer))),
        claim_check(token, "aud", &rule.audience, claims.values("aud").contains(&rule.audience)),
        claim_check(token, "sub", "any value", claims.text("sub").is_some_and(|subject| !subject.is_empty())),
        time("exp", format!("after {now}"), token.time("exp").is_some() && !token.has_expired(now)),
    ];
    let starts = ["nbf", "iat"].into_iter().filter(|name| claims.get(name).is_some());
    checks.extend(starts.map(|name| time(name, format!("before {now}"), token.time(name).is_some_and(|at| at <= now + LEEWAY))));
    // Another client of the same provider can have requested a token that also names ring.
    if let Some(client) = claims.text("azp").filter(|_| rule.browser.is_some()) {
        checks.push(claim_check(token, "azp", &rule.audience, client == rule.audience));
    }
    checks
}

fn claim_checks(rule: &TrustRule, token: &IdToken<'_>) -> Vec<TrustCheck> {
    let required = rule.claims.iter();
    required
        .map(|one| claim_check(token, &one.name, &one.patterns.join(" or "), token.claims.matches(&one.name, &one.patterns)))
        .collect()
}
