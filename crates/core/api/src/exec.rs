//! The WebSocket protocol of `GET /deployments/{id}/exec`.
//!
//! Every message is binary. The first byte is the channel. On the control channel, a JSON object follows; on the others, input or
//! output of the command. Flow control limits the unread data in both directions, see [`Control::Taken`].

use bytes::{BufMut, Bytes, BytesMut};
use ring_types::InstanceId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::problem::Problem;

/// Name of the WebSocket subprotocol.
pub const PROTOCOL: &str = "ring.exec.v1";

/// Maximum number of input or output bytes in one message.
pub const PIECE: usize = 16 * 1024;

/// Maximum value of `window`: output messages that the server may send before the client confirms them.
pub const WINDOW: u32 = 64;

/// Maximum size of a message in bytes.
pub const LONGEST: usize = 64 * 1024;

/// One message.
#[derive(Clone, Debug, PartialEq)]
pub enum Frame {
    /// Channel 0, from the client: input of the command.
    Stdin(Bytes),
    /// Channel 1, from the server: standard output, or all output of a terminal.
    Stdout(Bytes),
    /// Channel 2, from the server: standard error.
    Stderr(Bytes),
    /// Channel 3, from both sides: control messages.
    Control(Control),
}

/// A message on the control channel.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Control {
    /// From the server, first message: the command is running.
    Started(Started),
    /// From the client: the new size of its terminal.
    Resize(TerminalSize),
    /// From the client, `true`: end of the input. From the server, last message of `output`: end of the output.
    Close(bool),
    /// From the server: the command has read this number of input messages, and the client can send as many more. From a client
    /// that set `window`: it has processed this number of output messages, and the server can send as many more.
    Taken(u32),
    /// From the server, last message: the exit code of the command, or 128 plus the number of the signal that ended it.
    ExitCode(i32),
    /// From the server, last message: the reason why there is no exit code.
    Error(Box<Problem>),
}

/// The instance in which the command runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Started {
    /// The instance.
    pub instance: InstanceId,
    /// Name of the node.
    pub node: String,
    /// Number of other running instances, if the client did not select an instance.
    pub others: u32,
    /// Number of input messages that the client can send before the first `taken`.
    pub input_window: u32,
}

/// Size of a terminal in characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TerminalSize {
    /// Lines.
    #[schema(maximum = 65535)]
    pub rows: u16,
    /// Columns.
    #[schema(maximum = 65535)]
    pub columns: u16,
}

impl TerminalSize {
    /// The size of a terminal that does not report one.
    pub const USUAL: Self = Self { rows: 24, columns: 80 };
}

/// The message is not part of the protocol.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The message has no channel byte.
    #[error("the message is empty")]
    Empty,
    /// The channel does not exist.
    #[error("channel {0} does not exist")]
    Channel(u8),
    /// The message contains too many bytes.
    #[error("the message has {0} bytes, at most {PIECE} are allowed")]
    Long(usize),
    /// The control message is invalid or unknown.
    #[error("invalid control message: {0}")]
    Control(String),
}

impl Frame {
    /// Encodes the message.
    pub fn encode(&self) -> Bytes {
        let (channel, content): (u8, &[u8]) = match self {
            Self::Stdin(bytes) => (0, bytes),
            Self::Stdout(bytes) => (1, bytes),
            Self::Stderr(bytes) => (2, bytes),
            // Serialization cannot fail: the content consists of numbers and texts.
            Self::Control(control) => (3, &serde_json::to_vec(control).unwrap_or_default()),
        };
        let mut message = BytesMut::with_capacity(1 + content.len());
        message.put_u8(channel);
        message.put_slice(content);
        message.freeze()
    }

    /// Decodes a message.
    ///
    /// # Errors
    /// [`FrameError`] if the message is not part of the protocol.
    pub fn decode(mut message: Bytes) -> Result<Self, FrameError> {
        if message.is_empty() {
            return Err(FrameError::Empty);
        }
        let content = message.split_off(1);
        match message[0] {
            0..=2 if content.len() > PIECE => Err(FrameError::Long(content.len())),
            0 => Ok(Self::Stdin(content)),
            1 => Ok(Self::Stdout(content)),
            2 => Ok(Self::Stderr(content)),
            3 => serde_json::from_slice(&content).map(Self::Control).map_err(|error| FrameError::Control(error.to_string())),
            other => Err(FrameError::Channel(other)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::errors::ErrorCode;

    #[test]
    fn messages_round_trip() {
        let instance = InstanceId(uuid::Uuid::from_u128(7));
        let started = Started { instance, node: "a1".to_owned(), others: 2, input_window: 32 };
        let problem = Box::new(Problem::new(ErrorCode::ExecInterrupted, "gone"));
        let controls = [
            Control::Started(started),
            Control::Resize(TerminalSize { rows: 24, columns: 80 }),
            Control::Close(true),
            Control::Taken(3),
            Control::ExitCode(137),
            Control::Error(problem),
        ];
        let frames = [Frame::Stdin("in".into()), Frame::Stdout(Bytes::new()), Frame::Stderr("err".into())];
        for frame in frames.into_iter().chain(controls.map(Frame::Control)) {
            assert_eq!(Frame::decode(frame.encode()), Ok(frame));
        }
    }

    #[test]
    fn the_encoding_matches_the_reference() {
        assert_eq!(&Frame::Stdin("ls\n".into()).encode()[..], b"\0ls\n");
        assert_eq!(&Frame::Control(Control::ExitCode(3)).encode()[..], b"\x03{\"exit_code\":3}");
        let resize = Frame::Control(Control::Resize(TerminalSize { rows: 24, columns: 80 }));
        assert_eq!(&resize.encode()[..], b"\x03{\"resize\":{\"rows\":24,\"columns\":80}}");
    }

    #[test]
    fn invalid_messages_are_rejected_with_a_reason() {
        let decode = |bytes: &'static [u8]| Frame::decode(Bytes::from_static(bytes)).unwrap_err();
        assert_eq!(decode(b""), FrameError::Empty);
        assert_eq!(decode(b"\x04x"), FrameError::Channel(4));
        assert!(matches!(decode(b"\x03{\"rezise\":1}"), FrameError::Control(_)));
        let long = [&[0], vec![b'x'; PIECE + 1].as_slice()].concat();
        assert_eq!(Frame::decode(long.into()), Err(FrameError::Long(PIECE + 1)));
    }
}
