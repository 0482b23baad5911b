//! The OpenAPI schemas of types whose JSON form is a text or a number. Other types derive their schema.

use std::borrow::Cow;

use utoipa::openapi::schema::{AnyOfBuilder, ObjectBuilder, SchemaFormat, Type};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use crate::ingress::RouteProtocol;
use crate::{
    BackupMode, CheckAction, Condition, ConsequenceKind, Constraint, Cpu, DependencyCondition, DeploymentStatus, EnvValue,
    IndexStatus, InstanceState, Kind, Memory, Name, NetworkMode, NodeStatus, OnNodeLoss, Overlap, Permission, Protocol,
    PullPolicy, Reason, RuntimeKind, SecurityLevel, Span, Spread, StopCause, Timestamp, TransferKind, TransferPhase,
    VolumeDriver, VolumeKind,
};

fn text(description: &str) -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::String).description(Some(description))
}

fn formatted(description: &str, format: &str) -> ObjectBuilder {
    text(description).format(Some(SchemaFormat::Custom(format.to_owned())))
}

/// A row is `Type, Type => "name in the document", schema;`.
macro_rules! schemas {
    ($($($type:ty),+ => $name:expr, $schema:expr;)+) => {$($(
        impl PartialSchema for $type {
            fn schema() -> RefOr<Schema> {
                $schema.into()
            }
        }

        impl ToSchema for $type {
            fn name() -> Cow<'static, str> {
                Cow::Borrowed($name)
            }
        }
    )+)+};
}

macro_rules! id_schemas {
    ($($(#[$doc:meta])* $id:ident;)+) => {
        schemas! { $(crate::$id),+ => "Id", formatted("A UUID.", "uuid"); }
    };
}
crate::with_uuid_ids!(id_schemas);

schemas! {
    Timestamp => "Timestamp", formatted("A time in the form of RFC 3339, in UTC.", "date-time");
    Span => "Duration", text("A duration such as `250ms`, `10s` or `1m30s`.").pattern(Some(Span::PATTERN));
    Cpu => "Cpu", text("A number of processors, or thousandths of a processor with `m`.").pattern(Some(Cpu::PATTERN));
    Memory => "Memory", text("Bytes, or a number with a unit, such as `512Mi`.").pattern(Some(Memory::PATTERN));
    Name => "Name", text("1 to 100 letters, digits, `-`, `_` and `.`.").pattern(Some(Name::PATTERN));
    Constraint => "Constraint", text("`label==value` or `label!=value`.").pattern(Some("[=!]="));
    Spread => "Spread", text("`node`, or the name of a node label.");
    EnvValue => "EnvValue", env_value();
}

fn env_value() -> Schema {
    let secret =
        ObjectBuilder::new().property("secretRef", text("Name of a secret in the same namespace.")).required("secretRef");
    Schema::AnyOf(AnyOfBuilder::new().item(text("A plain value.")).item(secret).build())
}

fn one_of(words: &[&str]) -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::String).enum_values(Some(words.iter().copied()))
}

macro_rules! word_schemas {
    ($($type:ident),+ $(,)?) => {
        schemas! {
            $($type => stringify!($type), one_of($type::WORDS);)+
        }

        #[cfg(test)]
        #[test]
        fn the_words_of_the_schemas_are_the_json_values() {
            $(assert_eq!(serde_json::json!($type::ALL), serde_json::json!($type::WORDS));)+
        }
    };
}

word_schemas!(
    CheckAction,
    Condition,
    ConsequenceKind,
    DependencyCondition,
    DeploymentStatus,
    IndexStatus,
    InstanceState,
    Kind,
    NetworkMode,
    NodeStatus,
    OnNodeLoss,
    Overlap,
    Permission,
    Protocol,
    PullPolicy,
    Reason,
    RouteProtocol,
    RuntimeKind,
    SecurityLevel,
    StopCause,
    BackupMode,
    TransferKind,
    TransferPhase,
    VolumeDriver,
    VolumeKind
);
