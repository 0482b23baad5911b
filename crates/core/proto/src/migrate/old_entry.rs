//! Decodes the log entries of older formats.

use prost::Message;
use ring_state::{Command, Entry};
use ring_types::{DataFormat, RequestId, Timestamp};

use super::steps;
use crate::state::v1 as wire;
use crate::state::v1::command::Kind;
use crate::{Wire, WireError};

/// An entry with the command `RaiseLevel`, by which a running cluster up to format 6 reached its next format.
#[derive(Clone, PartialEq, Message)]
pub(super) struct RaisingEntry {
    #[prost(message, optional, tag = "3")]
    pub(super) command: Option<RaisingCommand>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct RaisingCommand {
    #[prost(message, optional, tag = "72")]
    pub(super) raise_level: Option<wire::ClusterLevel>,
}

/// Returns the entry for the current rules, and the format of the entries after it.
pub(super) fn decode(bytes: &[u8], format: DataFormat) -> Result<(Entry, DataFormat), WireError> {
    let malformed = |error: prost::DecodeError| WireError::Malformed { message: "Entry", cause: error.to_string() };
    let mut entry = wire::Entry::decode(bytes).map_err(malformed)?;
    if let Some(kind) = entry.command.as_mut().and_then(kind_of) {
        steps::since(format).for_each(|step| (step.command)(kind));
    } else if let Some(raised) = RaisingEntry::decode(bytes).map_err(malformed)?.command.and_then(|command| command.raise_level) {
        // An empty plan only advances the revision and the clock.
        let command = Command::Plan { actions: Vec::new() };
        let entry = Entry { at: Timestamp(entry.at), request: RequestId::NONE, command };
        return Ok((entry, format.max(DataFormat::of(raised.format))));
    }
    Ok((Entry::from_wire(entry)?, format))
}

/// The command without its audit record. None for a command that the current format lacks.
pub(super) fn kind_of(command: &mut wire::Command) -> Option<&mut Kind> {
    match command.kind.as_mut()? {
        Kind::Audited(audited) => kind_of(audited.command.as_mut()?),
        other => Some(other),
    }
}
