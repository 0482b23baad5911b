//! The macro that declares a section of the configuration file with its keys.

use crate::key::{Key, Kind};

/// A table of the configuration file.
pub(crate) trait Section {
    /// All keys of the section at this path, including those of its subsections.
    fn keys(path: &str) -> Vec<Key>;
}

/// The part after `=>` in the declaration of a field of type `T`.
pub(crate) trait Declaration<T> {
    fn keys(self, section: &str, field: &str) -> Vec<Key>;
}

impl<T: Kind> Declaration<T> for Key {
    fn keys(self, section: &str, field: &str) -> Vec<Key> {
        let kind = if self.kind.is_empty() { T::KIND } else { self.kind };
        let own_default = self.default_in.filter(|(name, _)| section.rsplit('.').next() == Some(*name));
        let default = own_default.map_or(self.default, |(_, default)| default);
        vec![Self { path: format!("{section}.{field}"), kind, default, ..self }]
    }
}

/// Declares a field as a subsection.
pub(crate) struct Nested;

impl<T: Section> Declaration<T> for Nested {
    fn keys(self, section: &str, field: &str) -> Vec<Key> {
        T::keys(&format!("{section}.{field}"))
    }
}

/// Declares a field with `#[serde(flatten)]`: its keys belong to the outer section.
pub(crate) struct Flattened;

impl<T: Section> Declaration<T> for Flattened {
    fn keys(self, section: &str, _field: &str) -> Vec<Key> {
        T::keys(section)
    }
}

/// Declares the struct of a section, its defaults and its keys. A field without a description does not compile.
///
/// A field is `NAME: TYPE => DECLARATION;`. With `= VALUE` after the type, a missing key has this value instead of the default
/// of the type. `#[serde(deny_unknown_fields)]` makes an unknown key of the section an error instead of a warning.
macro_rules! section {
    (
        $(#[$attribute:meta])*
        $visibility:vis struct $section:ident {
            $($(#[$field_attribute:meta])* $field:ident: $type:ty $(= $initial:expr)? => $declaration:expr;)+
        }
    ) => {
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        #[serde(default)]
        $(#[$attribute])*
        $visibility struct $section {
            $(
                #[doc = concat!("The key or section `", stringify!($field), "` of the configuration reference.")]
                $(#[$field_attribute])*
                $visibility $field: $type,
            )+
        }

        impl Default for $section {
            fn default() -> Self {
                Self { $($field: $crate::section::section!(@initial $($initial)?),)+ }
            }
        }

        impl $crate::section::Section for $section {
            fn keys(path: &str) -> Vec<$crate::key::Key> {
                [$($crate::section::Declaration::<$type>::keys($declaration, path, stringify!($field)),)+].concat()
            }
        }
    };
    (@initial) => {
        Default::default()
    };
    (@initial $initial:expr) => {
        $initial
    };
}
pub(crate) use section;
