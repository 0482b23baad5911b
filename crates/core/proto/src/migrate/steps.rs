//! The list of steps, one for each older format.

use ring_state::{AppliedEntry, Command, Entry, Row, State, Table};
use ring_types::DataFormat;

use super::replay::AgentFormats;
use super::{format_3, format_4, format_5, format_6};
use crate::state::v1::command::Kind;

/// The step of [`super::OLDEST_FORMAT`] comes first, and each further one belongs to the next format.
const STEPS: [Step; (DataFormat::CURRENT.0 - super::OLDEST_FORMAT.0) as usize] =
    [format_3::STEP, format_4::STEP, format_5::STEP, format_6::STEP];

/// The differences between one format and the next. All but `state` also apply to the data of each earlier format.
pub(super) struct Step {
    /// Rewrites a stored row before it is decoded.
    pub(super) row: fn(Table, Vec<u8>) -> Vec<u8>,
    /// Rewrites a command of the tail before it is decoded.
    pub(super) command: fn(&mut Kind),
    /// Corrects the result of an entry where the old rules gave another one, because hosts may have acted on that.
    pub(super) replayed: fn(&Replayed<'_>, &mut State),
    /// Adds what the next format stores. It runs once, after the last entry of this format.
    pub(super) state: fn(&mut State),
}

impl Step {
    pub(super) const NO_CHANGE: Self = Self { row: |_, bytes| bytes, command: |_| {}, replayed: |_, _| {}, state: |_| {} };
}

/// An entry of the tail that the current rules have accepted.
pub(super) struct Replayed<'a> {
    /// The state without the entry.
    pub(super) before: &'a State,
    pub(super) entry: &'a Entry,
    pub(super) applied: &'a AppliedEntry,
    pub(super) agents: &'a AgentFormats,
}

impl Replayed<'_> {
    pub(super) fn command(&self) -> &Command {
        self.entry.command.without_audit()
    }

    /// Replaces the result by that of the same entry on a state that `prepare` has changed.
    pub(super) fn apply_again(&self, state: &mut State, prepare: impl FnOnce(&mut State)) {
        *state = self.before.clone();
        prepare(state);
        state.apply(self.applied.revision, self.entry);
    }

    /// The rows that the entry has written.
    pub(super) fn written(&self, state: &State) -> Vec<Row> {
        self.applied.rows.iter().filter_map(|key| state.row(key)).collect()
    }

    /// The rows that did not exist before the entry.
    pub(super) fn created(&self, state: &State) -> Vec<Row> {
        self.written(state).into_iter().filter(|row| self.before.row(&row.key()).is_none()).collect()
    }
}

/// The steps that lead from `from` to the current format.
pub(super) fn since(from: DataFormat) -> impl Iterator<Item = &'static Step> {
    between(from, DataFormat::CURRENT)
}

/// The steps that lead from `from` to `to`.
pub(super) fn between(from: DataFormat, to: DataFormat) -> impl Iterator<Item = &'static Step> {
    let numbered = (super::OLDEST_FORMAT.0..).map(DataFormat).zip(&STEPS);
    numbered.filter(move |(format, _)| (from..to).contains(format)).map(|(_, step)| step)
}
