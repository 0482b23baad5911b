//! Commands for trust rules and their tokens.

use std::sync::Arc;

use ring_types::{Name, Revision, TokenId};

use super::{CommandResult, Tx};
use crate::commands::refusal::reason;
use crate::{ApiToken, Reply, Row, RowKey, TrustCommand, TrustRule, TrustedIdentity, limits};

impl Tx<'_> {
    pub(super) fn apply_trust_command(&mut self, command: &TrustCommand) -> CommandResult {
        match command {
            TrustCommand::Put { rule, replace: false } if self.state.trust_rules.contains_key(&rule.name) => {
                Err(reason!(TrustRuleExists, rule = rule.name))
            }
            TrustCommand::Put { rule, .. } => self.put_trust_rule(rule),
            TrustCommand::Delete { name } => self.delete_trust_rule(name),
            TrustCommand::Issue { id, hash, identity, checked } => self.issue_token(*id, *hash, identity, *checked),
        }
    }

    fn put_trust_rule(&mut self, rule: &TrustRule) -> CommandResult {
        match self.state.trust_rules.get(&rule.name).map(|old| old.id) {
            Some(old) => self.revoke(old, |_| true),
            None if self.state.trust_rules.len() >= limits::TRUST_RULES => {
                return Err(reason!(TooManyTrustRules, limit = limits::TRUST_RULES));
            }
            None => {}
        }
        self.put(Row::TrustRule(Arc::new(TrustRule { updated_at: self.at, version: self.revision, ..rule.clone() })));
        Ok(Reply::Done)
    }

    pub(super) fn delete_trust_rule(&mut self, name: &Name) -> CommandResult {
        let owner = self.state.trust_rules.get(name).ok_or_else(|| reason!(TrustRuleMissing, rule = name))?.id;
        self.revoke(owner, |_| true);
        self.delete(RowKey::TrustRule(name.clone()));
        Ok(Reply::Done)
    }

    fn issue_token(&mut self, id: TokenId, hash: [u8; 32], identity: &TrustedIdentity, checked: Revision) -> CommandResult {
        let rule = self.state.trust_rules.get(&identity.rule).filter(|rule| rule.version == checked).cloned();
        let rule = rule.ok_or_else(|| reason!(TrustRuleChanged, rule = identity.rule))?;
        self.delete_expired_tokens(rule.id);
        if self.state.token(id).is_some() {
            return Ok(Reply::Done);
        }
        if self.state.tokens_of(rule.id).count() >= limits::TOKENS_PER_TRUST_RULE {
            return Err(reason!(TooManyTrustTokens, rule = rule.name, limit = limits::TOKENS_PER_TRUST_RULE));
        }
        self.put(Row::Token(Arc::new(ApiToken {
            id,
            user: rule.id,
            // Like a login session, it is neither listed nor rotated.
            name: String::new(),
            hash,
            scopes: rule.scopes.clone(),
            namespaces: rule.namespaces.clone(),
            created_at: self.at,
            expires_at: Some(self.at + rule.ttl),
            last_used_at: None,
            identity: Some(identity.clone()),
            version: self.revision,
        })));
        Ok(Reply::Done)
    }
}
