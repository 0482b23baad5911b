//! Commands for users and tokens.

use std::sync::Arc;

use ring_types::{TokenId, UserId};

use super::{CommandResult, Tx};
use crate::commands::refusal::reason;
use crate::{Account, ApiToken, NewUser, RefusalReason, Reply, Role, Row, RowKey, Table, TokenRotation, TokenUse, UserUpdate};

impl Tx<'_> {
    pub(super) fn create_user(&mut self, user: NewUser) -> CommandResult {
        let NewUser { id, username, password_hash, role, namespaces } = user;
        if self.state.user_named(&username).is_some() {
            return Err(RefusalReason::exists(Table::User, &username));
        }
        let (created_at, updated_at, version) = (self.at, self.at, self.revision);
        let account = Account { id, username, password_hash, role, namespaces, created_at, updated_at, version };
        self.put(Row::User(Arc::new(account)));
        Ok(Reply::Done)
    }

    pub(super) fn update_user(&mut self, update: &UserUpdate) -> CommandResult {
        let current = self.user(update.id)?;
        if update.expected_version.is_some_and(|expected| expected != current.version) {
            return Err(reason!(UserChanged, user = current.username));
        }
        if let Some(name) = &update.username
            && self.state.user_named(name).is_some_and(|other| other.id != update.id)
        {
            return Err(RefusalReason::exists(Table::User, name));
        }
        let demoted = update.role.is_some_and(|role| role != Role::Admin);
        if demoted && self.is_last_admin(&current) {
            return Err(reason!(LastAdminDemoted, user = current.username));
        }
        let mut changed = Account::clone(&current);
        changed.username = update.username.clone().unwrap_or(changed.username);
        changed.password_hash = update.password_hash.clone().unwrap_or(changed.password_hash);
        changed.role = update.role.unwrap_or(changed.role);
        if update.all_namespaces || !update.namespaces.is_empty() {
            changed.namespaces.clone_from(&update.namespaces);
        }
        changed.updated_at = self.at;
        changed.version = self.revision;
        let new_rights = changed.role != current.role || changed.namespaces != current.namespaces;
        self.put(Row::User(Arc::new(changed)));
        self.revoke_after(update, new_rights);
        Ok(Reply::Done)
    }

    /// Deletes the sessions and tokens that a change of the user invalidates.
    fn revoke_after(&mut self, update: &UserUpdate, new_rights: bool) {
        let new_password = update.password_hash.is_some();
        if new_rights || update.revoke_tokens {
            self.revoke(update.id, |_| true);
        } else if new_password {
            self.revoke(update.id, |token| token.name.is_empty());
        }
    }

    pub(super) fn delete_user(&mut self, id: UserId) -> CommandResult {
        let user = self.user(id)?;
        if self.is_last_admin(&user) {
            return Err(reason!(LastAdminDeleted, user = user.username));
        }
        self.revoke(id, |_| true);
        self.delete(RowKey::User(id));
        Ok(Reply::Done)
    }

    /// The users stay with their roles, but none can log in before a new password is set.
    pub(super) fn revoke_all_access(&mut self) -> CommandResult {
        for user in self.state.users().cloned().collect::<Vec<_>>() {
            self.revoke(user.id, |_| true);
            let (updated_at, version) = (self.at, self.revision);
            self.put(Row::User(Arc::new(Account { password_hash: String::new(), updated_at, version, ..Account::clone(&user) })));
        }
        for rule in self.state.trust_rules().cloned().collect::<Vec<_>>() {
            self.delete_trust_rule(&rule.name)?;
        }
        for token in self.state.join_tokens().map(|token| token.id).collect::<Vec<_>>() {
            self.revoke_join_token(token)?;
        }
        Ok(Reply::Done)
    }

    fn user(&self, id: UserId) -> Result<Arc<Account>, RefusalReason> {
        self.state.user(id).cloned().ok_or_else(|| RefusalReason::not_found(Table::User, id))
    }

    fn is_last_admin(&self, user: &Account) -> bool {
        let others = self.state.users().filter(|u| u.id != user.id && u.role == Role::Admin).count();
        user.role == Role::Admin && others == 0
    }

    /// Deletes the matching sessions and tokens of a user. Only API tokens have a name.
    pub(super) fn revoke(&mut self, user: UserId, fits: fn(&ApiToken) -> bool) {
        let ids: Vec<_> = self.state.tokens_of(user).filter(|token| fits(token)).map(|t| t.id).collect();
        for id in ids {
            self.delete(RowKey::Token(id));
        }
    }

    pub(super) fn create_token(&mut self, token: &ApiToken) -> CommandResult {
        self.user(token.user)?;
        if self.state.token(token.id).is_some() {
            return Err(reason!(IdExists, kind = Table::Token.object_name(), id = token.id));
        }
        self.delete_expired_tokens(token.user);
        let token = ApiToken { created_at: self.at, version: self.revision, ..token.clone() };
        self.put(Row::Token(Arc::new(token)));
        Ok(Reply::Done)
    }

    /// Deletes expired tokens of a user when the user gets a new one, so that they do not accumulate.
    pub(super) fn delete_expired_tokens(&mut self, user: UserId) {
        let is_expired = |t: &&Arc<ApiToken>| t.expires_at.is_some_and(|end| end <= self.at);
        let ids: Vec<_> = self.state.tokens_of(user).filter(is_expired).map(|t| t.id).collect();
        for id in ids {
            self.delete(RowKey::Token(id));
        }
    }

    pub(super) fn rotate_token(&mut self, rotation: TokenRotation) -> CommandResult {
        let id = rotation.id;
        let missing = || RefusalReason::not_found(Table::Token, id);
        // A login session has no name. It ends with a logout.
        let token = self.state.token(id).filter(|token| !token.name.is_empty()).ok_or_else(missing)?;
        if token.expires_at.is_some_and(|end| end <= self.at) {
            return Err(reason!(TokenExpired, token = token.name));
        }
        let token = ApiToken { hash: rotation.hash, version: self.revision, ..ApiToken::clone(token) };
        self.put(Row::Token(Arc::new(token)));
        Ok(Reply::Done)
    }

    /// The stored time never decreases, because control nodes report uses of the same token in any order.
    pub(super) fn note_token_use(&mut self, uses: &[TokenUse]) -> CommandResult {
        for used in uses {
            let known = self.state.token(used.token).filter(|token| token.last_used_at < Some(used.at));
            if let Some(token) = known {
                let token = ApiToken { last_used_at: Some(used.at), version: self.revision, ..ApiToken::clone(token) };
                self.put(Row::Token(Arc::new(token)));
            }
        }
        Ok(Reply::Done)
    }

    pub(super) fn revoke_tokens(&mut self, ids: &[TokenId]) -> CommandResult {
        for id in ids {
            if self.state.token(*id).is_some() {
                self.delete(RowKey::Token(*id));
            }
        }
        Ok(Reply::Done)
    }
}
