//! Encodes and decodes protocol messages as frames.

use std::io::{self, Read, Write};
use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::MAX_FRAME;

/// Size of the length field of a frame, in bytes.
const LENGTH_BYTES: usize = 4;

/// An invalid frame, or a message that is too large. The connection cannot be used after this error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The frame is longer than [`MAX_FRAME`].
    #[error("frame of {0} bytes exceeds the limit of {MAX_FRAME} bytes")]
    TooLong(usize),
    /// The frame contains no valid message.
    #[error("frame contains no valid message: {0}")]
    Malformed(String),
    /// The frame contains bytes after its message.
    #[error("frame contains {0} bytes after its message")]
    Trailing(usize),
}

impl From<FrameError> for io::Error {
    fn from(error: FrameError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Encodes a message as one frame.
pub fn encode<T: Serialize>(message: &T) -> Result<Vec<u8>, FrameError> {
    let mut frame = vec![0; LENGTH_BYTES];
    postcard::to_extend(message, &mut frame).map_err(|error| FrameError::Malformed(error.to_string()))?;
    let length = frame.len() - LENGTH_BYTES;
    let head = u32::try_from(length).ok().filter(|_| length <= MAX_FRAME).ok_or(FrameError::TooLong(length))?;
    frame[..LENGTH_BYTES].copy_from_slice(&head.to_le_bytes());
    Ok(frame)
}

/// Decodes messages from pieces of any size.
#[derive(Debug)]
pub struct Decoder<T> {
    buffer: Vec<u8>,
    /// Number of decoded bytes in the buffer.
    consumed: usize,
    message: PhantomData<fn() -> T>,
}

impl<T> Default for Decoder<T> {
    fn default() -> Self {
        Self { buffer: Vec::new(), consumed: 0, message: PhantomData }
    }
}

impl<T: DeserializeOwned> Decoder<T> {
    /// Adds received bytes. Call [`Decoder::next`] until it returns None before the next call. Then the buffer holds at most one
    /// frame and one piece.
    pub fn push(&mut self, bytes: &[u8]) {
        self.buffer.drain(..self.consumed);
        self.consumed = 0;
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the next message, or None if it is incomplete.
    #[expect(clippy::should_implement_trait, reason = "decoding continues after None")]
    pub fn next(&mut self) -> Result<Option<T>, FrameError> {
        let rest = &self.buffer[self.consumed..];
        let Some((head, rest)) = rest.split_first_chunk::<LENGTH_BYTES>() else { return Ok(None) };
        let length = frame_length(*head)?;
        let Some(body) = rest.get(..length) else { return Ok(None) };
        let message = decode(body)?;
        self.consumed += LENGTH_BYTES + length;
        Ok(Some(message))
    }

    /// Returns whether the buffer contains an incomplete message.
    pub fn is_partial(&self) -> bool {
        self.consumed < self.buffer.len()
    }
}

/// Writes one frame.
pub fn write_frame<T: Serialize>(to: &mut impl Write, message: &T) -> io::Result<()> {
    to.write_all(&encode(message)?)?;
    to.flush()
}

/// Waits for one frame. Returns None at the end of the connection, even within a frame.
pub fn read_frame<T: DeserializeOwned>(from: &mut impl Read) -> io::Result<Option<T>> {
    let mut head = [0; LENGTH_BYTES];
    if !is_complete(from.read_exact(&mut head))? {
        return Ok(None);
    }
    let length = frame_length(head)?;
    // The buffer grows with the received bytes, because the announced length can be wrong.
    let mut body = Vec::new();
    from.take(length as u64).read_to_end(&mut body)?;
    if body.len() < length {
        return Ok(None);
    }
    Ok(Some(decode(&body)?))
}

fn frame_length(head: [u8; LENGTH_BYTES]) -> Result<usize, FrameError> {
    let length = u32::from_le_bytes(head) as usize;
    if length > MAX_FRAME { Err(FrameError::TooLong(length)) } else { Ok(length) }
}

fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, FrameError> {
    match postcard::take_from_bytes(body).map_err(|error| FrameError::Malformed(error.to_string()))? {
        (message, []) => Ok(message),
        (_, rest) => Err(FrameError::Trailing(rest.len())),
    }
}

fn is_complete(read: io::Result<()>) -> io::Result<bool> {
    match read {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        other => other.map(|()| true),
    }
}

#[cfg(test)]
mod tests;
