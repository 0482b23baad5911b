//! Identifiers. This module does not generate them: commands contain their ids, so that each replay of the log creates the same
//! ids.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

macro_rules! uuid_id {
    ($($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub Uuid);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self.0)
            }
        }

        impl FromStr for $name {
            type Err = uuid::Error;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                text.parse().map(Self)
            }
        }
    )*};
}

/// The list of all ids that are a UUID. The schemas and the stored format pass a macro that generates their code for each row.
#[doc(hidden)]
#[macro_export]
macro_rules! with_uuid_ids {
    ($generate:ident) => {
        $generate! {
            /// A cluster. `ring cluster init` or the first start of a single host creates the id.
            ClusterId;
            /// One deployment record. A replaced deployment has a new id; users identify it by `(namespace, name)`.
            DeploymentId;
            /// One instance: one execution on one node. It starts at most once.
            InstanceId;
            /// A node.
            NodeId;
            /// A secret.
            SecretId;
            /// A config.
            ConfigId;
            /// A named volume.
            VolumeId;
            /// A move, import, backup or restore of volumes.
            TransferId;
            /// A webhook.
            WebhookId;
            /// One delivery to a webhook. All its attempts have the same id.
            DeliveryId;
            /// A user.
            UserId;
            /// An API token or a login session.
            TokenId;
            /// A join token.
            JoinTokenId;
            /// A client request. Requests with the same id are applied once, except those with [`RequestId::NONE`].
            RequestId;
        }
    };
}
with_uuid_ids!(uuid_id);

impl RequestId {
    /// No id: the command is idempotent and needs no deduplication.
    pub const NONE: Self = Self(Uuid::nil());
}

impl DeliveryId {
    /// The id of the delivery of event `number` to `webhook`. It is computed, so it need not be stored.
    pub fn of(webhook: WebhookId, number: u64) -> Self {
        Self(Uuid::new_v5(&webhook.0, &number.to_be_bytes()))
    }
}

macro_rules! counter {
    ($($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl $name {
            /// The next value.
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0 + 1)
            }
        }
    )*};
}

counter! {
    /// A control node as a Raft member. The log assigns the ids and never reuses one.
    MemberId;
    /// One registration of an agent. Each new registration, and each declaration that the node is lost, increases it. Claims with
    /// an older epoch are rejected.
    Epoch;
    /// The version of an assignment. It only grows.
    Generation;
    /// A data key. The highest id is in use. 0 means the secret key itself, which encrypts the values of clusters without data
    /// keys.
    KeyId;
    /// An index of the Raft log: the entry that last changed an object, or the position of a reader.
    Revision;
}
