//! Gives hyper one complete request head at a time, escapes its target, and logs the heads that never become a request.

use std::rc::Rc;

use memchr::{memchr, memchr_iter};

use super::chunks::Chunks;
use crate::access_log::LoggedRequest;
use crate::answer::Failure;
use crate::client::{Client, Phase};
use crate::escape;
use crate::exchange::Active;
use crate::forwarded::Peer;
use crate::limits::{LOG_REJECTED_LINE_BYTES, MAX_HEADER_BYTES};
use crate::screen::{Filter, Step};

#[derive(Clone, Copy)]
enum State {
    /// This many bytes of the next head contain no end.
    Head(usize),
    /// hyper has a head, and will accept or reject it.
    Offered,
    Body(u64),
    Chunked(Chunks),
    Stopped,
}

pub(super) struct Heads {
    client: Rc<Client>,
    peer: Rc<Peer>,
    state: State,
    escaped: bool,
    /// All earlier responses have left hyper, so its next output belongs to the offered head.
    flushed: bool,
    hidden: bool,
    /// The start of the last request line, because hyper discards a rejected head.
    line: ([u8; LOG_REJECTED_LINE_BYTES], usize),
}

/// Method, target and version.
pub(super) fn words(line: &[u8]) -> Option<[&[u8]; 3]> {
    let mut words = line.split(|byte| *byte == b' ').filter(|word| !word.is_empty());
    let three = [words.next()?, words.next()?, words.next()?];
    words.next().is_none().then_some(three)
}

/// The position after the first empty line.
fn find_end(input: &[u8], from: usize) -> Option<usize> {
    memchr_iter(b'\n', &input[from..]).map(|index| from + index + 1).find_map(|next| match input[next..] {
        [b'\r', b'\n', ..] => Some(next + 2),
        [b'\n', ..] => Some(next + 1),
        _ => None,
    })
}

impl Heads {
    pub(super) fn new(client: Rc<Client>, peer: Rc<Peer>) -> Self {
        let line = ([0; LOG_REJECTED_LINE_BYTES], 0);
        Self { client, peer, state: State::Head(0), escaped: false, flushed: true, hidden: false, line }
    }

    /// hyper has accepted the head, with this length of the body. Returns whether the target is escaped.
    pub(super) fn accept(&mut self, length: Option<u64>) -> bool {
        self.state = match (self.state, length) {
            (State::Offered, Some(0)) => State::Head(0),
            (State::Offered, Some(length)) => State::Body(length),
            (State::Offered, None) => State::Chunked(Chunks::START),
            _ => State::Stopped,
        };
        self.flushed = false;
        std::mem::take(&mut self.escaped)
    }

    /// Whether the client has not received the empty response with which hyper rejects a head.
    pub(super) fn has_hidden_answer(&self) -> bool {
        self.hidden
    }

    /// The input starts again with the rejected head.
    pub(super) fn restart(&mut self) {
        (self.state, self.hidden) = (State::Head(0), false);
    }

    pub(super) fn stop(&mut self) {
        self.state = State::Stopped;
    }

    pub(super) fn reject(&mut self, failure: Failure) {
        self.stop();
        let mut words = self.line.0[..self.line.1].split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        let (method, target) = (words.next(), words.next());
        let protocol = if words.next() == Some(b"HTTP/1.0") { "HTTP/1.0" } else { "HTTP/1.1" };
        Active::new(self.client.clone(), self.peer.clone()).reject(LoggedRequest::invalid(protocol, method, target), failure);
    }

    fn inspect_head(&mut self, input: &[u8], searched: usize) -> Step {
        if matches!(input[0], b'\r' | b'\n') {
            return Step::Pass(input.iter().take_while(|byte| matches!(byte, b'\r' | b'\n')).count());
        }
        let line = &input[..memchr(b'\n', input).unwrap_or(input.len())];
        if !self.escaped {
            self.line.1 = line.len().min(LOG_REJECTED_LINE_BYTES);
            self.line.0[..self.line.1].copy_from_slice(&line[..self.line.1]);
        }
        self.state = State::Offered;
        let Some(end) = find_end(input, searched.saturating_sub(2).max(line.len())) else {
            // Other protocols send no empty line, so hyper must see them at once.
            let has_new_line = (searched..input.len()).contains(&line.len());
            let is_http = input[0].is_ascii_graphic() && (!has_new_line || words(line.trim_ascii_end()).is_some());
            if is_http && input.len() < MAX_HEADER_BYTES {
                self.state = State::Head(input.len());
                return Step::Pass(0);
            }
            return Step::Pass(input.len());
        };
        if line.iter().fold(false, |found, byte| found | escape::is_unusual(*byte))
            && !self.escaped
            && let Some([method, target, version]) = words(line.strip_suffix(b"\r").unwrap_or(line))
            && !escape::is_representable(target)
        {
            self.escaped = true;
            let target = escape::escape(target);
            return Step::Replace(end, [method, b" ", target.as_bytes(), b" ", version, b"\r", &input[line.len()..end]].concat());
        }
        Step::Pass(end)
    }
}

impl Filter for Heads {
    fn inspect(&mut self, input: &[u8]) -> Step {
        let end = match &mut self.state {
            &mut State::Head(searched) => return self.inspect_head(input, searched),
            State::Body(left) if *left > input.len() as u64 => {
                *left -= input.len() as u64;
                None
            }
            State::Body(left) => Some(*left as usize),
            State::Chunked(chunks) => chunks.find_end(input),
            // hyper wants more than the head, so the start of the next one is unknown.
            State::Offered | State::Stopped => {
                self.stop();
                None
            }
        };
        if end.is_some() {
            self.state = State::Head(0);
        }
        Step::Pass(end.unwrap_or(input.len()))
    }

    fn on_flush(&mut self) {
        self.flushed = !matches!(self.client.phase.get(), Phase::Busy);
    }

    fn hides(&mut self, output: &[u8]) -> bool {
        // hyper answers with the version of the previous request.
        let is_rejection = || output.starts_with(b"HTTP/1.") && output.get(9) == Some(&b'4');
        self.hidden |= self.flushed && matches!(self.state, State::Offered) && is_rejection();
        self.hidden
    }
}

impl Drop for Heads {
    fn drop(&mut self) {
        if matches!(self.state, State::Head(1..)) {
            let (worker, phase) = (&self.client.worker, self.client.phase.get());
            let is_late = matches!(phase, Phase::Header(since) if worker.expired(since, worker.shared.limits.header_timeout));
            self.reject(if is_late { Failure::SlowClient } else { Failure::Cancelled });
        }
    }
}
