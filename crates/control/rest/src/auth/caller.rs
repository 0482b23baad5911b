//! The caller of a request: a token with its user or its trust rule.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use ring_dispatcher::Clearance;
use ring_state::{Account, ApiToken, AuditContext, Role, State, TrustRule, TrustedIdentity};
use ring_types::{Name, Timestamp};

use super::table::permission;
use super::{Resource, Verb};
use crate::App;
use crate::error::{ApiError, Result};

/// The authenticated caller of a request.
#[derive(Clone)]
pub(crate) struct Caller {
    /// For the token of a trust rule, this account is not stored, and stands for the rule.
    pub(crate) user: Arc<Account>,
    /// It also has the limits of its user to namespaces.
    pub(crate) token: Arc<ApiToken>,
}

impl Caller {
    /// Finds the caller by the hash of its token. Returns `None` if the token is unknown or expired.
    pub(crate) fn from_token_hash(state: &State, hash: &[u8; 32], now: Timestamp) -> Option<Self> {
        let mut token = state.token_by_hash(hash)?.clone();
        if token.expires_at.is_some_and(|end| end <= now) {
            return None;
        }
        let user = match &token.identity {
            None => state.user(token.user)?.clone(),
            Some(identity) => Arc::new(account_of(state.trust_rule(identity.rule.as_str())?)),
        };
        // Such a user has only login sessions, because only administrators create API tokens.
        if !user.namespaces.is_empty() {
            Arc::make_mut(&mut token).namespaces.clone_from(&user.namespaces);
        }
        Some(Self { user, token })
    }

    pub(crate) fn name(&self) -> String {
        self.token.identity.as_ref().map_or_else(|| self.user.username.to_string(), identity_name)
    }

    /// The name with that of an API token, because its user has only created it.
    pub(crate) fn actor(&self) -> String {
        if self.token.identity.is_some() || self.token.name.is_empty() {
            return self.name();
        }
        format!("{} (token {})", self.name(), self.token.name)
    }

    /// The actor with the repository, commit and run of a job.
    pub(crate) fn author(&self) -> String {
        match &self.token.identity {
            Some(identity) if !identity.origin.is_empty() => format!("{} ({})", self.name(), identity.origin),
            _ => self.actor(),
        }
    }

    /// Adds the caller to the audit data of a request.
    pub(crate) fn attribute(&self, note: AuditContext) -> AuditContext {
        let token_name = self.token.identity.as_ref().map_or(&self.token.name, |identity| &identity.origin).clone();
        AuditContext { user: self.name(), user_id: Some(self.user.id), token: Some(self.token.id), token_name, ..note }
    }

    /// Users, API tokens and rules would outlast the token of a trust rule, and the account of its holder at the issuer.
    fn would_extend_access(&self, verb: Verb, resource: Resource) -> bool {
        self.token.identity.is_some() && verb == Verb::Write && matches!(resource, Resource::Users | Resource::Tokens)
    }

    /// Checks a permission. Access to single namespaces is checked separately.
    pub(crate) fn has_permission(&self, verb: Verb, resource: Resource) -> bool {
        let everywhere = self.token.namespaces.is_empty();
        role_allows(self.user.role, verb, resource)
            && !self.would_extend_access(verb, resource)
            && scopes_allow(&self.token.scopes, verb, resource)
            && (everywhere || resource.in_namespace() || (verb == Verb::Read && !resource.is_cluster_wide()))
    }

    /// Fails if the caller lacks the permission.
    pub(crate) fn require(&self, verb: Verb, resource: Resource) -> Result<()> {
        if self.has_permission(verb, resource) {
            return Ok(());
        }
        let error = ApiError::forbidden(self.describe_lack(verb, resource));
        Err(match &self.token.identity {
            Some(_) if self.would_extend_access(verb, resource) => {
                error.hint("no trust rule gives the right to change users, tokens or rules; log in as a local administrator")
            }
            Some(TrustedIdentity { rule, .. }) => error.hint(&format!("ask an administrator to extend the trust rule '{rule}'")),
            None => error,
        })
    }

    /// Names the token if it has fewer rights than its user.
    fn describe_lack(&self, verb: Verb, resource: Resource) -> String {
        let (user, token, wanted) = (self.name(), &self.token.name, permission(verb, resource));
        if self.token.identity.is_some() || !role_allows(self.user.role, verb, resource) {
            format!("user '{user}' lacks the permission {wanted}")
        } else if !self.user.namespaces.is_empty() {
            format!("user '{user}' is limited to namespaces, but the permission {wanted} concerns the cluster")
        } else if scopes_allow(&self.token.scopes, verb, resource) {
            format!("token '{token}' of user '{user}' is limited to namespaces, but the permission {wanted} concerns the cluster")
        } else {
            format!("token '{token}' of user '{user}' lacks the permission {wanted}")
        }
    }

    /// Checks for unrestricted rights. A token with limited scopes or namespaces has none, even if its user is an administrator.
    pub(crate) fn is_administrator(&self) -> bool {
        let (scopes, namespaces) = (&self.token.scopes, &self.token.namespaces);
        let unlimited = scopes.is_empty() || scopes.iter().any(|scope| scope == "admin");
        self.user.role == Role::Admin && unlimited && namespaces.is_empty()
    }

    pub(crate) fn clearance(&self) -> Clearance {
        if self.is_administrator() { Clearance::Administrator } else { Clearance::Ordinary }
    }

    /// Fails if the caller is not an administrator. `what` completes "only an administrator can …".
    pub(crate) fn require_administrator(&self, what: &str) -> Result<()> {
        if self.is_administrator() {
            return Ok(());
        }
        let why = if self.user.role == Role::Admin { "its token has limited rights" } else { "its role is not admin" };
        let detail = format!("only an administrator can {what}; '{}' cannot, because {why}", self.name());
        Err(ApiError::forbidden(detail).hint("log in as an administrator, or use a token with the scope admin"))
    }

    /// Fails if `role` has permissions that the caller lacks. So no caller can grant more than its own rights.
    pub(crate) fn require_rights_of(&self, role: Role) -> Result<()> {
        if role == Role::Admin {
            return self.require_administrator("grant the role admin");
        }
        // Users see only their own tokens, and no scope covers tokens.
        let others = Resource::ALL.iter().copied().filter(|resource| *resource != Resource::Tokens);
        let rights = others.flat_map(|resource| [(Verb::Read, resource), (Verb::Write, resource)]);
        let lacking =
            rights.filter(|&(verb, resource)| role_allows(role, verb, resource) && !self.has_permission(verb, resource));
        let lacking: Vec<_> = lacking.map(|(verb, resource)| permission(verb, resource)).collect();
        if lacking.is_empty() && self.token.namespaces.is_empty() {
            return Ok(());
        }
        let detail = format!(
            "user '{}' cannot grant the role {}, because the token lacks permissions of that role: {}",
            self.user.username,
            if role == Role::Operator { "operator" } else { "viewer" },
            lacking.join(", ")
        );
        Err(ApiError::forbidden(detail).hint("log in as an administrator, or use a token with the scope admin"))
    }

    /// Fails if the token is limited to namespaces, because the request affects all of them.
    pub(crate) fn require_all_namespaces(&self) -> Result<()> {
        if self.token.namespaces.is_empty() {
            return Ok(());
        }
        Err(ApiError::forbidden("the token is limited to namespaces, but this request affects all; use an unlimited token"))
    }

    /// Whether the token gives access to a namespace.
    pub(crate) fn may_access_namespace(&self, namespace: &Name) -> bool {
        self.token.namespaces.is_empty() || self.token.namespaces.contains(namespace)
    }

    /// Fails if the token is limited to other namespaces.
    pub(crate) fn require_namespace(&self, namespace: &Name) -> Result<()> {
        if self.may_access_namespace(namespace) {
            return Ok(());
        }
        let who =
            if self.user.namespaces.is_empty() { "the token gives".to_owned() } else { format!("user '{}' has", self.name()) };
        Err(ApiError::forbidden(format!("{who} no access to namespace '{namespace}'")).with_denied_namespace(namespace))
    }

    /// For a list whose empty answer would mean that all is well.
    pub(crate) fn require_filtered_namespaces(&self, query: &str) -> Result<()> {
        let wanted = ring_api::query::namespaces(query);
        wanted.iter().filter_map(|name| Name::new(name).ok()).try_for_each(|name| self.require_namespace(&name))
    }
}

/// No local user has a colon in the name.
pub(crate) fn identity_name(identity: &TrustedIdentity) -> String {
    format!("{}:{}", identity.rule, identity.actor)
}

/// The account has the lowest role that allows the scopes of the rule.
fn account_of(rule: &TrustRule) -> Account {
    let written = || Resource::ALL.iter().filter(|resource| scopes_allow(&rule.scopes, Verb::Write, **resource));
    let suffices = |role: &Role| written().all(|resource| role_allows(*role, Verb::Write, *resource));
    Account {
        id: rule.id,
        username: rule.name.clone(),
        password_hash: String::new(),
        role: [Role::Viewer, Role::Operator].into_iter().find(suffices).unwrap_or(Role::Admin),
        namespaces: Vec::new(),
        created_at: rule.updated_at,
        updated_at: rule.updated_at,
        version: rule.version,
    }
}

fn role_allows(role: Role, verb: Verb, resource: Resource) -> bool {
    let kept_from_operators = matches!(resource, Resource::Users | Resource::Tokens | Resource::Nodes | Resource::Cluster);
    match (role, verb) {
        (Role::Admin, _) | (_, Verb::Read) => true,
        (Role::Operator, Verb::Write) => !kept_from_operators,
        (Role::Viewer, Verb::Write) => false,
    }
}

/// A token without scopes has all permissions of its user. A write scope includes the read scope.
fn scopes_allow(scopes: &[String], verb: Verb, resource: Resource) -> bool {
    let is = |scope: &str, verb: Verb| scope.split_once(':') == Some((resource.as_str(), verb.as_str()));
    scopes.is_empty() || scopes.iter().any(|s| s == "admin" || is(s, Verb::Write) || is(s, verb))
}

impl FromRequestParts<App> for Caller {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &App) -> Result<Self> {
        parts.extensions.get::<Self>().cloned().ok_or_else(|| ApiError::internal("the route has no authenticated caller"))
    }
}

#[cfg(test)]
mod tests {
    use ring_types::{Revision, TokenId, UserId};

    use super::*;

    fn caller(role: Role, scopes: &[&str], namespaces: &[&str]) -> Caller {
        let id = uuid::Uuid::from_u128(1);
        let user = Account {
            id: UserId(id),
            username: Name::new("u").unwrap(),
            password_hash: String::new(),
            role,
            namespaces: Vec::new(),
            created_at: Timestamp(0),
            updated_at: Timestamp(0),
            version: Revision(1),
        };
        let token = ApiToken {
            id: TokenId(id),
            user: UserId(id),
            name: String::new(),
            hash: [0; 32],
            scopes: scopes.iter().map(|&s| s.to_owned()).collect(),
            namespaces: namespaces.iter().map(|n| Name::new(n).unwrap()).collect(),
            created_at: Timestamp(0),
            expires_at: None,
            last_used_at: None,
            identity: None,
            version: Revision(1),
        };
        Caller { user: Arc::new(user), token: Arc::new(token) }
    }

    #[test]
    fn a_role_limits_permissions() {
        use Resource::{Cluster, Deployments, Nodes, Secrets, Tokens, Users, Webhooks};
        for resource in [Deployments, Secrets, Users, Tokens, Webhooks, Nodes, Cluster] {
            assert!(caller(Role::Admin, &[], &[]).has_permission(Verb::Write, resource), "{resource:?}");
            assert!(caller(Role::Viewer, &[], &[]).has_permission(Verb::Read, resource), "{resource:?}");
            assert!(!caller(Role::Viewer, &[], &[]).has_permission(Verb::Write, resource), "{resource:?}");
        }
        for (resource, may) in [
            (Deployments, true),
            (Secrets, true),
            (Webhooks, true),
            (Users, false),
            (Tokens, false),
            (Nodes, false),
            (Cluster, false),
        ] {
            assert_eq!(caller(Role::Operator, &[], &[]).has_permission(Verb::Write, resource), may, "{resource:?}");
        }
    }

    #[test]
    fn scopes_narrow_a_role_and_never_widen_it() {
        use Resource::{Deployments, Secrets, Users};
        let ci = caller(Role::Admin, &["deployments:write", "secrets:read"], &[]);
        assert!(
            ci.has_permission(Verb::Write, Deployments)
                && ci.has_permission(Verb::Read, Deployments)
                && ci.has_permission(Verb::Read, Secrets)
        );
        assert!(!ci.has_permission(Verb::Write, Secrets) && !ci.has_permission(Verb::Read, Users));
        assert!(!caller(Role::Viewer, &["admin"], &[]).has_permission(Verb::Write, Deployments));
        assert!(caller(Role::Admin, &["admin"], &[]).has_permission(Verb::Write, Users));
    }

    #[test]
    fn a_token_bound_to_namespaces_changes_nothing_outside() {
        let bound = caller(Role::Admin, &[], &["ci"]);
        assert!(
            bound.may_access_namespace(&Name::new("ci").unwrap()) && !bound.may_access_namespace(&Name::new("prod").unwrap())
        );
        assert!(bound.has_permission(Verb::Write, Resource::Deployments) && bound.has_permission(Verb::Read, Resource::Nodes));
        assert!(!bound.has_permission(Verb::Read, Resource::Webhooks) && !bound.has_permission(Verb::Write, Resource::Webhooks));
        assert!(!bound.has_permission(Verb::Write, Resource::Users) && !bound.has_permission(Verb::Write, Resource::Cluster));
    }
}
