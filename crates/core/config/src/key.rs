//! The description of one key, for the reference and for messages.

use std::path::PathBuf;

use ring_types::{Memory, Name, SecurityLevel, Span};

/// A key of the configuration file.
#[derive(Clone, Debug)]
pub(crate) struct Key {
    /// The names of all sections and of the key, with dots. Each context is called `NAME`.
    pub(crate) path: String,
    pub(crate) description: &'static str,
    /// A valid value in TOML, other than the default. Messages show it, and a test checks that it is read.
    pub(crate) example: &'static str,
    /// Type and notation of the value.
    pub(crate) kind: &'static str,
    /// The behaviour without the key. It is a text, because many defaults depend on the host.
    pub(crate) default: &'static str,
    /// Another default for one use of a shared section, such as `podman`.
    pub(crate) default_in: Option<(&'static str, &'static str)>,
    pub(crate) rule: Option<Rule>,
}

/// A condition that the type of a key does not express. A violation is a warning, because releases have accepted the value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rule {
    /// Gets the text of the value, or of each element of a list.
    pub(crate) accepts: fn(&str) -> bool,
    pub(crate) next_step: &'static str,
}

/// Starts the declaration of a key. The section adds the path, and the kind that belongs to the type of the field.
pub(crate) fn key(description: &'static str, example: &'static str) -> Key {
    Key { path: String::new(), description, example, kind: "", default: "", default_in: None, rule: None }
}

impl Key {
    /// Replaces the kind of the type by a more exact one.
    pub(crate) fn kind(self, kind: &'static str) -> Self {
        Self { kind, ..self }
    }

    pub(crate) fn default(self, default: &'static str) -> Self {
        Self { default, ..self }
    }

    pub(crate) fn default_in(self, section: &'static str, default: &'static str) -> Self {
        Self { default_in: Some((section, default)), ..self }
    }

    pub(crate) fn warn_unless(self, accepts: fn(&str) -> bool, next_step: &'static str) -> Self {
        Self { rule: Some(Rule { accepts, next_step }), ..self }
    }
}

/// A type that a key can have.
pub(crate) trait Kind {
    /// The name of the type for users.
    const KIND: &'static str;
}

impl<T: Kind> Kind for Option<T> {
    const KIND: &'static str = T::KIND;
}

macro_rules! kinds {
    ($($type:ty => $kind:literal,)+) => {
        $(impl Kind for $type {
            const KIND: &'static str = $kind;
        })+
    };
}

kinds! {
    bool => "boolean",
    u8 => "integer from 0 to 255",
    u16 => "integer from 1 to 65535",
    u32 => "integer, 0 or more",
    usize => "integer, 1 or more",
    String => "string",
    PathBuf => "path",
    Vec<String> => "list of strings",
    Vec<PathBuf> => "list of paths",
    Name => "name",
    Span => "duration, or seconds",
    Memory => "bytes, or a size like `20Mi`",
    SecurityLevel => "`privileged`, `baseline` or `restricted`",
}
