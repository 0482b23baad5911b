//! Format 6 did not store the origin of a value. So each one is private until an apply names its origin.

use std::sync::Arc;

use ring_state::{Config, ConfigVersion, Row, State};
use ring_types::{Specification, ValuePlace};

/// The name of the program stays, because errors need it.
pub(super) fn mark_values(spec: &mut Arc<Specification>) {
    let is_program = |place: ValuePlace<'_>, text: &str| {
        let is_first =
            place == ValuePlace::Entrypoint(0) || (place == ValuePlace::Command(0) && spec.process.entrypoint.is_none());
        is_first && !text.contains([' ', '='])
    };
    let places = spec.places_with(|place, text| !is_program(place, text));
    if !places.is_empty() {
        Arc::make_mut(spec).mark_private(places);
    }
}

pub(super) fn mark_configs(state: &mut State) {
    let mark = |config: &Config| {
        let mut private: Vec<_> = config.data.keys().chain(config.binary.keys()).cloned().collect();
        private.sort_unstable();
        Arc::new(Config { private, ..config.clone() })
    };
    let marked = state.rows().filter_map(|row| match row {
        Row::Config(config) => Some(Row::Config(mark(&config))),
        Row::ConfigVersion(old) => {
            Some(Row::ConfigVersion(Arc::new(ConfigVersion { number: old.number, config: mark(&old.config) })))
        }
        _ => None,
    });
    for row in marked.collect::<Vec<_>>() {
        state.put_migrated(row);
    }
}
