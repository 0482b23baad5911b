//! Former names and shapes, which exist only for programs that were written for a release. Their modules export them.

pub(crate) mod manifest;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::model::{ChangeUser, Role};
use crate::query::QueryError;

/// The former name of [`ClientTimeouts`](crate::client::ClientTimeouts).
#[cfg(feature = "client")]
#[deprecated(note = "use ClientTimeouts")]
pub type Patience = crate::client::ClientTimeouts;

/// The former name of [`ExpandError`](crate::manifest::ExpandError).
#[deprecated(note = "use ExpandError")]
pub type NotReplaced = crate::manifest::ExpandError;

/// The former name of [`RevisionReply`](crate::model::RevisionReply).
#[deprecated(note = "use RevisionReply")]
pub type Done = crate::model::RevisionReply;

/// The former name of [`ObjectReply`](crate::model::ObjectReply).
#[deprecated(note = "use ObjectReply")]
pub type Changed<T> = crate::model::ObjectReply<T>;

/// The former name of [`PresentedChain`](crate::tls::PresentedChain).
#[cfg(feature = "tls")]
#[deprecated(note = "use PresentedChain")]
pub type Shown<'a> = crate::tls::PresentedChain<'a>;

/// The former name of [`is_untrusted_chain`](crate::tls::is_untrusted_chain).
#[cfg(feature = "tls")]
#[deprecated(note = "use is_untrusted_chain")]
pub fn of_nobody_known(error: &rustls::Error) -> bool {
    crate::tls::is_untrusted_chain(error)
}

/// The former name of [`parse_query_value`](crate::query::parse_query_value).
#[deprecated(note = "use parse_query_value")]
pub fn word_of<T: std::str::FromStr<Err: std::fmt::Display>>(query: &str, key: &str) -> Result<Option<T>, QueryError> {
    crate::query::parse_query_value(query, key)
}

/// Body of `PUT /users/{id}` from clients of earlier releases. Absent fields keep their values.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct UpdateUser {
    /// New user name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// New password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// New role. It revokes the API tokens of the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
}

impl From<UpdateUser> for ChangeUser {
    fn from(UpdateUser { username, password, role }: UpdateUser) -> Self {
        Self { username, password, role, revoke_tokens: false }
    }
}
