//! Conversion between Rust values and the fields of protobuf messages.
//!
//! In protobuf, a message in a list, map or oneof is always present, but a message as a field is optional. Therefore there are
//! two traits: [`Item`] for the first case and [`Field`] for the second. For numbers and texts, both are the same.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use ring_state::{
    AuditedCommand, BackupCommand, Command, Migration, PushImage, Registration, ReleaseCommand, TransferCommand, TrustCommand,
};
use ring_types::ingress::{IpNet, PortSet};
use ring_types::network::{Ipv4Net, NodeNetwork};
use ring_types::{
    BackupPolicy, ClusterIncarnation, ContainerOptions, Cpu, DataFormat, Epoch, EventFilter, ExitStatus, Generation, Health,
    KeyId, MemberId, Memory, Name, OneOff, PullProgress, Reason, Revision, Span, Timestamp, Upload,
};

use crate::state::v1::Labels;
use crate::{Wire, WireError};

/// The field that is being decoded, for errors.
#[derive(Clone, Copy)]
pub(crate) struct At {
    pub(crate) message: &'static str,
    pub(crate) field: &'static str,
}

impl At {
    pub(crate) fn missing(self) -> WireError {
        WireError::Missing { message: self.message, field: self.field }
    }

    pub(crate) fn unknown(self, value: impl ToString) -> WireError {
        WireError::Unknown { message: self.message, field: self.field, value: value.to_string() }
    }
}

/// A value that is always present: an element of a list or map, a member of a oneof, or the content of an option.
pub(crate) trait Item: Sized {
    /// The type in the generated code.
    type Form;

    fn put(&self) -> Self::Form;

    fn get(form: Self::Form, at: At) -> Result<Self, WireError>;
}

/// A field of a message. It can be absent.
pub(crate) trait Field: Sized {
    /// The type in the generated code.
    type Form;

    fn put(&self) -> Self::Form;

    fn get(form: Self::Form, at: At) -> Result<Self, WireError>;
}

impl<T: Wire> Item for T {
    type Form = T::Message;

    fn put(&self) -> T::Message {
        self.to_wire()
    }

    fn get(form: T::Message, _: At) -> Result<Self, WireError> {
        T::from_wire(form)
    }
}

impl<T: Wire> Field for T {
    type Form = Option<T::Message>;

    fn put(&self) -> Self::Form {
        Some(self.to_wire())
    }

    fn get(form: Self::Form, at: At) -> Result<Self, WireError> {
        T::from_wire(form.ok_or_else(|| at.missing())?)
    }
}

pub(crate) fn put_unless_default<T: Wire + Default + PartialEq>(value: &T) -> Option<T::Message> {
    (*value != T::default()).then(|| value.to_wire())
}

pub(crate) fn get_or_default<T: Wire + Default>(form: Option<T::Message>) -> Result<T, WireError> {
    form.map_or_else(|| Ok(T::default()), T::from_wire)
}

impl<T: Wire> Field for Arc<T> {
    type Form = Option<T::Message>;

    fn put(&self) -> Self::Form {
        Field::put(&**self)
    }

    fn get(form: Self::Form, at: At) -> Result<Self, WireError> {
        <T as Field>::get(form, at).map(Arc::new)
    }
}

impl<T: Wire> Item for Arc<T> {
    type Form = T::Message;

    fn put(&self) -> T::Message {
        self.to_wire()
    }

    fn get(form: T::Message, _: At) -> Result<Self, WireError> {
        T::from_wire(form).map(Arc::new)
    }
}

/// `prost` boxes recursive messages.
impl Field for Box<Command> {
    type Form = Option<Box<<Command as Wire>::Message>>;

    fn put(&self) -> Self::Form {
        Some(Box::new(self.to_wire()))
    }

    fn get(form: Self::Form, at: At) -> Result<Self, WireError> {
        Command::from_wire(*form.ok_or_else(|| at.missing())?).map(Self::new)
    }
}

impl Item for Box<AuditedCommand> {
    type Form = Box<<AuditedCommand as Wire>::Message>;

    fn put(&self) -> Self::Form {
        Box::new(self.to_wire())
    }

    fn get(form: Self::Form, _: At) -> Result<Self, WireError> {
        AuditedCommand::from_wire(*form).map(Self::new)
    }
}

impl<T: Item> Field for Option<T> {
    type Form = Option<T::Form>;

    fn put(&self) -> Self::Form {
        self.as_ref().map(T::put)
    }

    fn get(form: Self::Form, at: At) -> Result<Self, WireError> {
        form.map(|form| T::get(form, at)).transpose()
    }
}

impl<T: Item> Field for Vec<T> {
    type Form = Vec<T::Form>;

    fn put(&self) -> Self::Form {
        self.iter().map(T::put).collect()
    }

    fn get(form: Self::Form, at: At) -> Result<Self, WireError> {
        form.into_iter().map(|form| T::get(form, at)).collect()
    }
}

impl<K: Clone + Ord, T: Item> Field for BTreeMap<K, T> {
    type Form = BTreeMap<K, T::Form>;

    fn put(&self) -> Self::Form {
        self.iter().map(|(key, value)| (key.clone(), value.put())).collect()
    }

    fn get(form: Self::Form, at: At) -> Result<Self, WireError> {
        form.into_iter().map(|(key, form)| Ok((key, T::get(form, at)?))).collect()
    }
}

/// Labels as an optional field. Protobuf cannot distinguish an empty map from an absent one, so the map has its own message.
impl Item for BTreeMap<String, String> {
    type Form = Labels;

    fn put(&self) -> Labels {
        Labels { entries: self.clone() }
    }

    fn get(form: Labels, _: At) -> Result<Self, WireError> {
        Ok(form.entries)
    }
}

/// Types that are boxed because they are rare, which keeps the objects around them small.
macro_rules! boxed {
    ($($type:ident)*) => {$(
        impl Item for Box<$type> {
            type Form = <$type as Wire>::Message;

            fn put(&self) -> Self::Form {
                self.to_wire()
            }

            fn get(form: Self::Form, _: At) -> Result<Self, WireError> {
                $type::from_wire(form).map(Box::new)
            }
        }
    )*};
}

boxed! { BackupCommand BackupPolicy Upload ContainerOptions ExitStatus Health Migration NodeNetwork OneOff PullProgress PushImage Registration ReleaseCommand TransferCommand TrustCommand }

/// Types that are one number, text or byte string: `Type as Form: |value| to form, |form, at| from form`.
macro_rules! scalars {
    ($($type:ty as $form:ty: $put:expr, $get:expr;)*) => {$(
        impl Item for $type {
            type Form = $form;

            fn put(&self) -> $form {
                let put: fn(&Self) -> $form = $put;
                put(self)
            }

            fn get(form: $form, at: At) -> Result<Self, WireError> {
                let get: fn($form, At) -> Result<Self, WireError> = $get;
                get(form, at)
            }
        }

        $crate::macros::field_is_item!($type);
    )*};
}

scalars! {
    bool as bool: |v| *v, |v, _| Ok(v);
    i32 as i32: |v| *v, |v, _| Ok(v);
    i64 as i64: |v| *v, |v, _| Ok(v);
    u32 as u32: |v| *v, |v, _| Ok(v);
    u64 as u64: |v| *v, |v, _| Ok(v);
    u16 as u32: |v| u32::from(*v), |v, at| u16::try_from(v).map_err(|_| at.unknown(v));
    String as String: Clone::clone, |v, _| Ok(v);
    Box<str> as String: |v| v.to_string(), |v, _| Ok(v.into());
    Vec<u8> as Vec<u8>: Clone::clone, |v, _| Ok(v);
    [u8; 32] as Vec<u8>: |v| v.to_vec(), digest;
    Timestamp as i64: |v| v.0, |v, _| Ok(Self(v));
    Span as u64: |v| v.0, |v, _| Ok(Self(v));
    ring_types::ErrorRate as u32: |v| v.0, |v, _| Ok(Self(v));
    ring_types::network::HostSuffix as u32: |v| v.0, |v, _| Ok(Self(v));
    Cpu as u64: |v| v.0, |v, _| Ok(Self(v));
    Memory as u64: |v| v.0, |v, _| Ok(Self(v));
    MemberId as u64: |v| v.0, |v, _| Ok(Self(v));
    ClusterIncarnation as u64: |v| v.0, |v, _| Ok(Self(v));
    KeyId as u64: |v| v.0, |v, _| Ok(Self(v));
    DataFormat as u32: |v| if v.0 == 1 { 0 } else { v.0 }, |v, _| Ok(Self::of(v));
    Epoch as u64: |v| v.0, |v, _| Ok(Self(v));
    Generation as u64: |v| v.0, |v, _| Ok(Self(v));
    Revision as u64: |v| v.0, |v, _| Ok(Self(v));
    Name as String: |v| v.as_str().to_owned(), name;
    Ipv4Addr as u32: |v| v.to_bits(), |v, _| Ok(Self::from_bits(v));
    Ipv4Net as String: ToString::to_string, |v, at| v.parse().map_err(|_| at.unknown(v));
    IpNet as String: ToString::to_string, |v, at| v.parse().map_err(|_| at.unknown(v));
    PortSet as String: ToString::to_string, |v, at| v.parse().map_err(|_| at.unknown(v));
    SocketAddr as String: ToString::to_string, |v, at| v.parse().map_err(|_| at.unknown(v));
    Reason as String: ToString::to_string, |v, at| v.parse().map_err(|_| at.unknown(v));
    EventFilter as String: ToString::to_string, |v, at| v.parse().map_err(|_| at.unknown(v));
}

macro_rules! uuid_ids {
    ($($(#[$doc:meta])* $id:ident;)*) => {
        scalars! { $(ring_types::$id as Vec<u8>: |v| v.0.into_bytes().to_vec(), |v, at| uuid(&v, at).map(Self);)* }
    };
}
ring_types::with_uuid_ids!(uuid_ids);

fn uuid(bytes: &[u8], at: At) -> Result<uuid::Uuid, WireError> {
    if bytes.is_empty() {
        return Err(at.missing());
    }
    uuid::Uuid::from_slice(bytes).map_err(|_| at.unknown(format!("of {} bytes", bytes.len())))
}

fn name(text: String, at: At) -> Result<Name, WireError> {
    if text.is_empty() {
        return Err(at.missing());
    }
    Name::new(&text).map_err(|_| at.unknown(text))
}

fn digest(bytes: Vec<u8>, at: At) -> Result<[u8; 32], WireError> {
    if bytes.is_empty() {
        return Err(at.missing());
    }
    bytes.try_into().map_err(|bytes: Vec<u8>| at.unknown(format!("of {} bytes", bytes.len())))
}
