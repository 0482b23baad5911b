//! The kinds of objects that have a name in a namespace, and the same four routes: list, get, create and delete.

use std::fmt::{Debug, Display};
use std::str::FromStr;

use serde::Serialize;
use serde::de::DeserializeOwned;
use utoipa::ToSchema;

use crate::errors::ErrorCode;
use crate::model;

/// A kind of object that has a name in a namespace. The client, the server and the command line derive their code from it.
///
/// Only this crate implements the trait, so that a release can add items to it.
pub trait Resource: listed::Listed + Debug + Serialize + DeserializeOwned + ToSchema + Send + Sync + 'static {
    /// The id in paths.
    type Id: Copy + Display + FromStr + Send + Sync + 'static;
    /// The body of the request that creates an object.
    type Create: Serialize + DeserializeOwned + ToSchema + Send + Sync + 'static;

    /// Path of the list, such as `/configs`. An object is at `PATH/{id}`.
    const PATH: &'static str;
    /// The singular in messages, in lower case.
    const NOUN: &'static str;
    /// The error code for a missing object. New kinds use the default, because a new [`ErrorCode`] breaks a `match` of its users.
    const NOT_FOUND: ErrorCode = ErrorCode::ObjectNotFound;

    /// The id of this object.
    fn id(&self) -> Self::Id;

    /// Namespace and name of this object.
    fn names(&self) -> (&str, &str);

    /// Namespace and name of the object that a request creates.
    fn requested_names(request: &Self::Create) -> (&str, &str);
}

mod listed {
    #[diagnostic::on_unimplemented(message = "add `{Self}` to `with_resources!` in crates/core/api/src/model/mod.rs")]
    pub trait Listed {}
}

macro_rules! list {
    ($($kind:ident),+) => {
        $(impl listed::Listed for model::$kind {})+

        /// The [`Resource::NOUN`] of each kind.
        pub const NOUNS: &[&str] = &[$(model::$kind::NOUN),+];
    };
}
crate::with_resources!(list);
