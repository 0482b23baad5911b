//! Reads the event file of the VMM.
//!
//! The VMM appends JSON objects to a file. A guest that resets in a loop creates events without end. So the log trimmer removes
//! the oldest events (see [`crate::logs::log_trimmer`]). The reader continues with the first complete event after the hole. No
//! information is lost, because the file only grows this large if the same event repeats.
//!
//! White space in and between the objects can differ between versions.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::host::punch_hole;

/// Maximum size of one read in bytes. The VM usually creates some hundred events of some hundred bytes.
const MAX_READ: usize = 16 << 20;

/// An event as the VMM writes it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct RawEvent {
    source: String,
    event: String,
}

/// An event that ring handles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VmmEvent {
    /// The guest boots or has booted.
    Booting,
    /// The guest was reset and boots again.
    Rebooted,
    /// The kernel of the guest has panicked.
    Panicked,
    /// The guest is powered off.
    PoweredOff,
    /// The VMM is exiting, and its guest with it.
    Exiting,
}

impl RawEvent {
    fn known_event(&self) -> Option<VmmEvent> {
        match (self.source.as_str(), self.event.as_str()) {
            ("vm", "booting" | "booted") => Some(VmmEvent::Booting),
            ("vm", "rebooting" | "rebooted") => Some(VmmEvent::Rebooted),
            ("vm", "shutdown") => Some(VmmEvent::PoweredOff),
            ("guest", "panic") => Some(VmmEvent::Panicked),
            ("vmm", "shutdown") => Some(VmmEvent::Exiting),
            _ => None,
        }
    }
}

/// The event file with the read position.
#[derive(Clone, Debug)]
pub(crate) struct Events {
    path: PathBuf,
    offset: u64,
}

impl Events {
    pub(crate) fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), offset: 0 }
    }

    /// Returns the new events. Incomplete events are read the next time.
    pub(crate) fn read(&mut self) -> io::Result<Vec<VmmEvent>> {
        let file = match File::open(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            opened => opened?,
        };
        let Some((at, bytes)) = punch_hole::read_data(&file, self.offset, MAX_READ)? else { return Ok(Vec::new()) };
        let (signs, read) = parse_events(&bytes);
        self.offset = at + read as u64;
        Ok(signs)
    }
}

/// Returns the events in a part of the file, and the offset after the last complete event. If the part starts within an event,
/// this event is skipped.
fn parse_events(bytes: &[u8]) -> (Vec<VmmEvent>, usize) {
    let (mut found, mut read) = (Vec::new(), 0);
    let mut from = 0;
    while let Some(brace) = bytes[from..].iter().position(|byte| *byte == b'{') {
        let begin = from + brace;
        let mut events = serde_json::Deserializer::from_slice(&bytes[begin..]).into_iter::<RawEvent>();
        from = match events.next() {
            Some(Ok(event)) => {
                found.extend(event.known_event());
                read = begin + events.byte_offset();
                read
            }
            // The event is not yet complete.
            Some(Err(error)) if error.is_eof() => break,
            _ => begin + 1,
        };
    }
    (found, read)
}

#[cfg(test)]
mod tests {
    use std::fs::OpenOptions;
    use std::io::Write;

    use super::*;

    fn event(source: &str, event: &str) -> String {
        format!(r#"{{"timestamp":{{"secs":1,"nanos":2}},"source":"{source}","event":"{event}","properties":{{"a":"b"}}}}"#)
    }

    /// Formats an event like the VMM.
    fn pretty(source: &str, name: &str) -> String {
        let event: serde_json::Value = serde_json::from_str(&event(source, name)).unwrap();
        format!("{event:#}\n\n")
    }

    #[test]
    fn only_complete_events_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("events");
        let mut events = Events::new(&path);
        assert_eq!(events.read().unwrap(), []);
        let mut file = OpenOptions::new().create(true).append(true).open(&path).unwrap();
        let (booted, panic) = (event("vm", "booted"), event("guest", "panic"));
        let (half, rest) = panic.split_at(40);
        write!(file, "{}\n{booted}{half}", event("virtio-device", "reset")).unwrap();
        assert_eq!(events.read().unwrap(), [VmmEvent::Booting]);
        assert_eq!(events.read().unwrap(), []);
        write!(file, "{rest}\n\n{}", event("vm", "rebooted")).unwrap();
        assert_eq!(events.read().unwrap(), [VmmEvent::Panicked, VmmEvent::Rebooted]);
    }

    #[test]
    fn a_reader_continues_after_a_punched_hole() {
        for event in [event, pretty] {
            behind_a_hole(event);
        }
    }

    fn behind_a_hole(event: fn(&str, &str) -> String) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("events");
        let resets = event("vm", "rebooted").repeat(30_000);
        std::fs::write(&path, format!("{}{resets}", event("vm", "booted"))).unwrap();
        let hole = 2 << 20;
        let file = OpenOptions::new().append(true).open(&path).unwrap();
        punch_hole::punch(&file, 0, hole).unwrap();
        let mut events = Events::new(&path);
        let signs = events.read().unwrap();
        let each = event("vm", "rebooted").len() as u64;
        let left = (std::fs::metadata(&path).unwrap().len() - hole) / each;
        assert!(signs.iter().all(|sign| *sign == VmmEvent::Rebooted));
        assert_eq!(signs.len() as u64, left);
        assert_eq!(events.read().unwrap(), []);
        (&file).write_all(event("guest", "panic").as_bytes()).unwrap();
        assert_eq!(events.read().unwrap(), [VmmEvent::Panicked]);
    }

    #[test]
    fn a_piece_can_begin_and_end_anywhere_in_an_event() {
        let (panic, off) = (pretty("guest", "panic"), pretty("vm", "shutdown"));
        let text = format!("{panic}{off}");
        for cut in 1..panic.len() {
            assert_eq!(parse_events(&text.as_bytes()[cut..]).0, [VmmEvent::PoweredOff], "from {cut}");
        }
        for end in panic.len()..text.len() - "}\n\n".len() {
            let (found, read) = parse_events(&text.as_bytes()[..end]);
            assert_eq!(
                (found, parse_events(&text.as_bytes()[read..]).0),
                (vec![VmmEvent::Panicked], vec![VmmEvent::PoweredOff]),
                "until {end}"
            );
        }
    }

    #[test]
    fn a_device_that_is_reset_is_no_reboot() {
        assert_eq!(parse_events(event("virtio-device", "reset").as_bytes()).0, []);
        assert_eq!(parse_events(event("vm", "shutdown").as_bytes()).0, [VmmEvent::PoweredOff]);
    }
}
