//! Finds the end of the received output when the engine sends this output again.
//!
//! A time does not suffice for this. Standard output and standard error get their times separately, so a message can have an
//! earlier time than the message before it.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use ring_runtime::LogSource;
use ring_types::Timestamp;

use super::Message;

/// Number of remembered messages.
const MAX_RECENT: usize = 1024;

/// The position after the last received message.
#[derive(Clone, Debug, Default)]
pub(super) struct Position {
    /// Hashes of the last messages, each with its number of consecutive repetitions.
    recent: VecDeque<(u64, u64)>,
    /// Time of the last message.
    time: Option<Timestamp>,
    /// The time of the unfinished line of each output. Its further parts have that time too.
    open_lines: [Option<Timestamp>; 2],
    /// The newest time of all messages, in the format of the engine.
    newest: Bytes,
}

/// The relation of a repeated message to a position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// The message was already received.
    Before,
    /// The message is new.
    After,
    /// The message is new, and the engine has deleted output before it.
    AfterGap,
}

/// Compares output that the engine sends again with a position.
#[derive(Clone, Debug)]
pub(super) struct Replay {
    /// Hash of the last received message.
    last: u64,
    /// Number of its occurrences that the engine has not sent again.
    left: u64,
    /// The newest time of all received messages.
    newest: Bytes,
}

impl Position {
    /// Moves the position behind the next message.
    pub(super) fn pass(&mut self, message: &Message) {
        let hash = hash(message);
        match self.recent.back_mut() {
            Some((last, times)) if *last == hash => *times += 1,
            _ => self.recent.push_back((hash, 1)),
        }
        if self.recent.len() > MAX_RECENT {
            self.recent.pop_front();
        }
        self.time = Some(message.line.at);
        self.open_lines[usize::from(message.line.source == LogSource::Stderr)] = message.line.partial.then_some(message.line.at);
        if message.time > self.newest {
            self.newest = message.time.clone();
        }
    }

    /// The earliest time that the next message can have, apart from a slight disorder.
    pub(super) fn time(&self) -> Option<Timestamp> {
        self.open_lines.into_iter().chain([self.time]).flatten().min()
    }

    /// Prepares the comparison with repeated output. None before the first message.
    pub(super) fn replay(&self) -> Option<Replay> {
        let (hash, _) = *self.recent.back()?;
        let times = self.recent.iter().filter(|(other, _)| *other == hash).map(|(_, times)| times).sum();
        Some(Replay { last: hash, left: times, newest: self.newest.clone() })
    }
}

impl Replay {
    /// Compares the next repeated message. The first new message ends the comparison.
    pub(super) fn place(&mut self, message: &Message) -> Place {
        if self.left == 0 {
            return Place::After;
        }
        if hash(message) == self.last {
            self.left -= 1;
            return Place::Before;
        }
        // The last received message is missing, because no received message has a later time.
        if message.time > self.newest { Place::AfterGap } else { Place::Before }
    }
}

fn hash(message: &Message) -> u64 {
    let mut hasher = DefaultHasher::new();
    (&message.time, message.line.source == LogSource::Stderr, &message.line.line, message.line.partial).hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use bollard::container::LogOutput;

    use super::super::parse_message;
    use super::*;

    /// Messages from a second and a text each. Upper case is standard error.
    fn messages(all: &[(u8, &str)]) -> Vec<Message> {
        let message = |(second, text): &(u8, &str)| {
            let message = Bytes::from(format!("2026-04-12T13:20:0{second}.000000000Z {text}\n"));
            let stderr = text.starts_with(char::is_uppercase);
            let output = if stderr { LogOutput::StdErr { message } } else { LogOutput::StdOut { message } };
            parse_message(output, Timestamp(0))
        };
        all.iter().map(message).collect()
    }

    fn position(received: &[Message]) -> Position {
        let mut position = Position::default();
        for message in received {
            position.pass(message);
        }
        position
    }

    /// The places of the repeated messages until the first new one.
    fn places(received: &[Message], repeated: &[Message]) -> Vec<Place> {
        let mut replay = position(received).replay().unwrap();
        let places: Vec<_> = repeated.iter().map(|message| replay.place(message)).collect();
        let end = places.iter().position(|place| *place != Place::Before).map_or(places.len(), |first| first + 1);
        places[..end].to_vec()
    }

    #[test]
    fn repeated_output_is_recognized_at_every_position() {
        let equal: &[_] = &[(1, "a"), (2, "a"), (2, "a"), (2, "a"), (3, "a")];
        let interleaved: &[_] = &[(1, "a"), (3, "b"), (2, "B"), (3, "b"), (2, "B"), (2, "C"), (4, "d")];
        for all in [equal, interleaved] {
            let all = messages(all);
            for count in 1..all.len() {
                let mut expected = vec![Place::Before; count];
                expected.push(Place::After);
                assert_eq!(places(&all[..count], &all), expected, "after {count} messages of {all:?}");
            }
        }
    }

    #[test]
    fn a_request_includes_the_rest_of_a_long_line() {
        let mut all = messages(&[(1, "begin"), (9, "NOTE"), (1, "end"), (9, "NOTE")]);
        all[0].line.partial = true;
        assert_eq!((position(&all[..2]).time(), position(&all).time()), (Some(all[0].line.at), Some(all[3].line.at)));
    }

    #[test]
    fn deleted_output_is_a_gap() {
        let all = messages(&[(1, "a"), (3, "b"), (2, "B"), (4, "c"), (5, "d")]);
        assert_eq!(places(&all[..3], &all[3..]), [Place::AfterGap]);
        assert_eq!(places(&all[..3], &all[1..]), [Place::Before, Place::Before, Place::After]);
    }

    #[test]
    fn a_long_line_of_equal_parts_takes_little_memory() {
        let part = messages(&[(1, "a")]).remove(0);
        let received = vec![part; 5 * MAX_RECENT];
        let position = position(&received);
        assert_eq!(position.recent.len(), 1);
        let mut replay = position.replay().unwrap();
        assert!(received.iter().all(|part| replay.place(part) == Place::Before));
        assert_eq!(replay.place(&received[0]), Place::After);
    }
}
