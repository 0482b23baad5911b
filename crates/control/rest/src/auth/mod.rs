//! Authentication and authorization.

mod authorize;
mod caller;
mod foreign_names;
mod last_used;
mod login_limit;
mod password;
mod security_levels;
mod table;
mod token;

pub(super) use authorize::{authorize, bearer};
pub(super) use caller::{Caller, identity_name};
pub(super) use foreign_names::hide_foreign_names;
pub use last_used::LastUsedRecorder;
pub(super) use login_limit::LoginLimiter;
pub(super) use password::Passwords;
pub use password::hash_password;
pub(super) use security_levels::{check_command, check_entry, check_security_levels};
#[cfg(test)]
pub(super) use table::ROUTES;
pub(super) use table::{AccessRule, Resource, Verb, access_rule, has_permissions, scopes};
pub(super) use token::{SESSION_LIFE, derive_api_token, derive_trust_token, hash_of, new_session_token, random_text};
