//! The secrets with which trust rules redeem codes at their issuers.

use ring_state::TrustRule;
use zeroize::Zeroizing;

use crate::pki::{SealError, SecretKey};

fn context(rule: &TrustRule) -> String {
    format!("ring/trust-rule/{}/{}", rule.name, rule.issuer.url)
}

/// Stores the secret in a rule for people.
pub fn seal(key: &SecretKey, rule: &mut TrustRule, secret: &str) -> Result<(), SealError> {
    let sealed = key.seal(&context(rule), secret.as_bytes())?;
    rule.browser.as_mut().ok_or(SealError::Seal)?.sealed = sealed;
    Ok(())
}

/// None for a rule without a secret.
pub fn open(key: &SecretKey, rule: &TrustRule) -> Result<Option<Zeroizing<String>>, SealError> {
    let Some(browser) = rule.browser.as_ref().filter(|browser| !browser.sealed.is_empty()) else { return Ok(None) };
    Ok(Some(String::from_utf8_lossy(&key.open(&context(rule), &browser.sealed)?).into_owned().into()))
}
