//! The trait that all stored and transmitted types implement.

/// A message that cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// A required field is missing.
    #[error("{message}.{field} is missing")]
    Missing { message: &'static str, field: &'static str },
    /// A field has a value that this release does not know.
    #[error("{message}.{field} has the unknown value {value}")]
    Unknown { message: &'static str, field: &'static str, value: String },
    /// The bytes are not a message of this type.
    #[error("not a {message}: {cause}")]
    Malformed {
        message: &'static str,
        /// The error of the decoder.
        cause: String,
    },
}

/// A type with a protobuf message. `from_wire(to_wire(x)) == x` holds for every value.
pub trait Wire: Sized {
    /// The generated message type.
    type Message: prost::Message + Default;

    /// Converts the value to its message.
    fn to_wire(&self) -> Self::Message;

    /// Converts a message to a value.
    ///
    /// # Errors
    /// [`WireError`] if a field is missing or has an unknown value.
    fn from_wire(message: Self::Message) -> Result<Self, WireError>;

    /// Encodes the value.
    fn encode(&self) -> Vec<u8> {
        prost::Message::encode_to_vec(&self.to_wire())
    }

    /// Decodes a value.
    ///
    /// # Errors
    /// [`WireError`] if the bytes are not a valid message, or a field is missing or unknown.
    fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let message = <Self::Message as prost::Message>::decode(bytes)
            .map_err(|e| WireError::Malformed { message: std::any::type_name::<Self>(), cause: e.to_string() })?;
        Self::from_wire(message)
    }
}
