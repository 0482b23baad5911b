//! Macros that define the mapping between Rust types and protobuf messages. In tests, they also implement [`Sample`], so that the
//! round-trip tests cover every field.
//!
//! [`Sample`]: crate::testing::Sample

/// Implements [`Field`](crate::field::Field) for an [`Item`](crate::field::Item) with the same generated type.
macro_rules! field_is_item {
    ($type:ty) => {
        impl $crate::field::Field for $type {
            type Form = <Self as $crate::field::Item>::Form;

            fn put(&self) -> Self::Form {
                $crate::field::Item::put(self)
            }

            fn get(form: Self::Form, at: $crate::field::At) -> Result<Self, $crate::WireError> {
                <Self as $crate::field::Item>::get(form, at)
            }
        }
    };
}
pub(crate) use field_is_item;

/// Decodes one field of a message.
macro_rules! take {
    ($name:expr, $message:ident . $field:ident) => {
        $crate::field::Field::get($message.$field, $crate::field::At { message: $name, field: stringify!($field) })?
    };
}

/// `Type => Message { fields }` maps a struct to a message with the same fields.
///
/// A field after a `;` is a message that is absent while it has its default value. It leaves older stored bytes unchanged.
macro_rules! message {
    ($($type:ty => $message:ident { $($field:ident),* $(,)? $(; $added:ident)* })*) => {$(
        impl $crate::Wire for $type {
            type Message = $crate::state::v1::$message;

            fn to_wire(&self) -> Self::Message {
                Self::Message {
                    $($field: $crate::field::Field::put(&self.$field),)*
                    $($added: $crate::field::put_unless_default(&self.$added),)*
                }
            }

            fn from_wire(message: Self::Message) -> Result<Self, $crate::WireError> {
                Ok(Self {
                    $($field: take!(stringify!($message), message.$field),)*
                    $($added: $crate::field::get_or_default(message.$added)?,)*
                })
            }
        }

        #[cfg(test)]
        impl $crate::testing::Sample for $type {
            fn sample(source: &mut $crate::testing::Source<'_>) -> Self {
                Self {
                    $($field: $crate::testing::Sample::sample(source),)*
                    $($added: $crate::testing::Sample::sample(source),)*
                }
            }
        }
    )*};
}

/// `Type => Message in module { … }` maps an enum to a message with a oneof `kind`.
///
/// - `values`: variants with one value, which is the member of the oneof;
/// - `records`: variants with named fields or without fields, and a nested message with the same name and fields;
/// - `tuples`: variants with unnamed fields, and a nested message with the field names given here.
macro_rules! oneof {
    ($type:ty => $message:ident in $module:ident {
        values { $($value:ident),* $(,)? }
        records { $($record:ident { $($field:ident),* $(,)? }),* $(,)? }
        tuples { $($tuple:ident ( $($part:ident),* )),* $(,)? }
    }) => {
        const _: () = {
            use $crate::field::At;
            use $crate::state::v1::$module as wire;

            impl $crate::Wire for $type {
                type Message = $crate::state::v1::$message;

                fn to_wire(&self) -> Self::Message {
                    let kind = match self {
                        $(Self::$value(value) => wire::Kind::$value($crate::field::Item::put(value)),)*
                        $(Self::$record { $($field),* } => {
                            wire::Kind::$record(wire::$record { $($field: $crate::field::Field::put($field)),* })
                        })*
                        $(Self::$tuple($($part),*) => wire::Kind::$tuple(wire::$tuple { $($part: $crate::field::Field::put($part)),* }),)*
                    };
                    Self::Message { kind: Some(kind) }
                }

                #[allow(unused_variables)] // For records without fields.
                fn from_wire(message: Self::Message) -> Result<Self, $crate::WireError> {
                    let at = At { message: stringify!($message), field: "kind" };
                    Ok(match message.kind.ok_or_else(|| at.missing())? {
                        $(wire::Kind::$value(form) => {
                            Self::$value($crate::field::Item::get(form, At { field: stringify!($value), ..at })?)
                        })*
                        $(wire::Kind::$record(record) => {
                            Self::$record { $($field: take!(concat!(stringify!($message), ".", stringify!($record)), record.$field)),* }
                        })*
                        $(wire::Kind::$tuple(tuple) => {
                            Self::$tuple($(take!(concat!(stringify!($message), ".", stringify!($tuple)), tuple.$part)),*)
                        })*
                    })
                }
            }

            #[cfg(test)]
            impl $crate::testing::Sample for $type {
                fn sample(source: &mut $crate::testing::Source<'_>) -> Self {
                    let makers: &[fn(&mut $crate::testing::Source<'_>) -> Self] = &[
                        $(|source| Self::$value($crate::testing::Sample::sample(source)),)*
                        $(|_source| Self::$record { $($field: $crate::testing::Sample::sample(_source)),* },)*
                        $(|source| Self::$tuple($({ stringify!($part); $crate::testing::Sample::sample(source) }),*),)*
                    ];
                    source.one_of(makers)(source)
                }
            }
        };
    };
}

/// `Type => Enum { variants }` maps an enum without data. The protobuf enum has the same variants, and `Unspecified` for a field
/// without a value.
macro_rules! enumeration {
    ($($type:ty => $wire:ident { $($variant:ident),* $(,)? })*) => {$(
        impl From<$type> for $crate::state::v1::$wire {
            fn from(value: $type) -> Self {
                match value { $(<$type>::$variant => Self::$variant),* }
            }
        }

        impl TryFrom<$crate::state::v1::$wire> for $type {
            type Error = $crate::WireError;

            fn try_from(value: $crate::state::v1::$wire) -> Result<Self, $crate::WireError> {
                match value {
                    $($crate::state::v1::$wire::$variant => Ok(Self::$variant),)*
                    $crate::state::v1::$wire::Unspecified => {
                        Err($crate::WireError::Missing { message: stringify!($wire), field: "value" })
                    }
                }
            }
        }

        impl $crate::field::Item for $type {
            type Form = i32;

            fn put(&self) -> i32 {
                $crate::state::v1::$wire::from(*self) as i32
            }

            fn get(form: i32, at: $crate::field::At) -> Result<Self, $crate::WireError> {
                if form == 0 {
                    return Err(at.missing());
                }
                let known = $crate::state::v1::$wire::try_from(form).map_err(|_| at.unknown(form))?;
                Self::try_from(known)
            }
        }

        $crate::macros::field_is_item!($type);

        #[cfg(test)]
        impl $crate::testing::Sample for $type {
            fn sample(source: &mut $crate::testing::Source<'_>) -> Self {
                *source.one_of(&[$(Self::$variant),*])
            }
        }
    )*};
}
