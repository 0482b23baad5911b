//! The error of an invalid manifest.

use ring_types::Violation;

/// The text is not a valid manifest.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    /// The text is not valid YAML or JSON, or exceeds a limit.
    #[error("{message}")]
    Syntax {
        /// The problem and its position.
        message: String,
    },
    /// The text is a file of another program, such as Kubernetes.
    #[error("{message}")]
    Foreign {
        /// The kind of the file, and how to convert it.
        message: String,
    },
    /// The manifest violates validation rules.
    #[error("the manifest has {} violation(s)", .0.len())]
    Invalid(Vec<Violation>),
}

pub(crate) fn syntax_error(message: &str) -> ManifestError {
    ManifestError::Syntax { message: message.to_owned() }
}
