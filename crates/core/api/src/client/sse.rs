//! Server-sent events that continue on another control node after a failure.

use std::collections::VecDeque;
use std::marker::PhantomData;
use std::time::Duration;

use reqwest::Response;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep_until};

use super::{Client, ClientError};

const AT_ONCE: Duration = Duration::from_secs(1);

/// A stream of objects. If its control node fails, the stream continues on another one after the last received object.
pub struct Follow<T> {
    client: Client,
    path: String,
    response: Option<Response>,
    parser: Parser,
    last_id: Option<String>,
    /// The current connection has delivered an event.
    received_event: bool,
    /// The stream has reconnected at least once.
    reconnected: bool,
    opened: Instant,
    ended: bool,
    kind: PhantomData<fn() -> T>,
}

impl<T: DeserializeOwned> Follow<T> {
    pub(super) fn new(client: Client, path: String) -> Self {
        Self {
            client,
            path,
            response: None,
            parser: Parser::default(),
            last_id: None,
            received_event: false,
            reconnected: false,
            opened: Instant::now(),
            ended: false,
            kind: PhantomData,
        }
    }

    /// The next object. `None` at the end of the stream.
    ///
    /// # Errors
    /// [`ClientError`] if no control node serves the stream.
    pub async fn next(&mut self) -> Result<Option<T>, ClientError> {
        loop {
            if let Some(event) = self.parser.next_event() {
                self.received_event = true;
                if event.name == "end" {
                    self.ended = true;
                    return Ok(None);
                }
                if event.id.is_some() {
                    self.last_id = event.id;
                }
                return self.parse_object(&event.data).map(Some);
            }
            if self.ended || !self.read().await? {
                return Ok(None);
            }
        }
    }

    /// Continues with another path, after the last received object.
    pub(super) fn continue_at(&mut self, path: String) {
        self.path = path;
        self.drop_connection();
    }

    fn parse_object(&self, data: &str) -> Result<T, ClientError> {
        serde_json::from_str(data)
            .map_err(|error| ClientError::Unexpected { host: self.client.hosts.to_string(), reason: error.to_string() })
    }

    /// Reads more data. Returns false at the end of the stream.
    async fn read(&mut self) -> Result<bool, ClientError> {
        if self.response.is_none() {
            self.response = Some(self.client.open(&self.path, self.last_id.as_deref()).await?);
            (self.received_event, self.opened) = (false, Instant::now());
            self.parser = Parser::default();
        }
        let Some(response) = &mut self.response else { return Ok(true) };
        match tokio::time::timeout(self.client.timeouts.idle, response.chunk()).await {
            Ok(Ok(Some(bytes))) => self.parser.push(&bytes),
            // The server has closed a repeated connection at once and without an event. The stream is complete, unless the cause can
            // be the end of a short-lived token.
            Ok(Ok(None)) if self.reconnected && !self.received_event && self.opened.elapsed() < AT_ONCE => {
                self.ended = self.client.source.is_none();
                self.drop_connection();
                if !self.ended {
                    sleep_until(self.opened + AT_ONCE).await;
                }
            }
            Ok(Ok(None)) => self.drop_connection(),
            Ok(Err(_)) | Err(_) => {
                self.client.hosts.prefer_next();
                self.drop_connection();
            }
        }
        Ok(!self.ended)
    }

    fn drop_connection(&mut self) {
        self.response = None;
        self.reconnected = true;
    }
}

/// A server-sent event.
#[derive(Debug, PartialEq, Eq)]
struct Event {
    id: Option<String>,
    name: String,
    data: String,
}

/// Parses events. Lines are truncated after 1 MiB.
#[derive(Debug, Default)]
struct Parser {
    buffer: Vec<u8>,
    id: Option<String>,
    name: String,
    data: Option<String>,
    ready: VecDeque<Event>,
}

const MAX_LINE: usize = 1 << 20;

impl Parser {
    fn push(&mut self, bytes: &[u8]) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let text = piece.strip_suffix(b"\n").unwrap_or(piece);
            let remaining = MAX_LINE.saturating_sub(self.buffer.len());
            self.buffer.extend_from_slice(&text[..text.len().min(remaining)]);
            if text.len() < piece.len() {
                let line = std::mem::take(&mut self.buffer);
                let line = String::from_utf8_lossy(&line);
                self.parse_line(line.strip_suffix('\r').unwrap_or(&line));
            }
        }
    }

    fn parse_line(&mut self, line: &str) {
        if line.is_empty() {
            let name = std::mem::take(&mut self.name);
            let (id, data) = (self.id.take(), self.data.take());
            if data.is_some() || !name.is_empty() {
                self.ready.push_back(Event { id, name, data: data.unwrap_or_default() });
            }
            return;
        }
        let (field, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            "id" => self.id = Some(value.to_owned()),
            "event" => value.clone_into(&mut self.name),
            "data" => match &mut self.data {
                Some(data) => {
                    data.push('\n');
                    data.push_str(value);
                }
                None => self.data = Some(value.to_owned()),
            },
            _ => {}
        }
    }

    fn next_event(&mut self) -> Option<Event> {
        self.ready.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_parsed_across_any_chunk_boundaries() {
        let text = ": hello\n\nid: 1\ndata: {\"a\":\ndata: 1}\r\n\r\nevent: end\n\nid: 9\n\n";
        for size in 1..text.len() {
            let mut parser = Parser::default();
            text.as_bytes().chunks(size).for_each(|chunk| parser.push(chunk));
            let first = parser.next_event().unwrap();
            assert_eq!((first.id.as_deref(), first.data.as_str()), (Some("1"), "{\"a\":\n1}"));
            assert_eq!(parser.next_event().unwrap().name, "end");
            assert_eq!(parser.next_event(), None);
        }
    }
}
