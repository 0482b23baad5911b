//! The gauge of the problems.

use std::collections::BTreeMap;

use ring_state::{State, Symptom};
use ring_types::Name;

use super::Access;
use super::table::{Metric, Table};
use crate::{App, problems};

pub(super) fn write(table: &mut Table, app: &App, state: &State, access: &Access) {
    let is_visible = |one: &Symptom| one.subject.namespace.as_ref().map_or(access.nodes, |namespace| access.covers(namespace));
    let mut counts = BTreeMap::<_, u32>::new();
    for symptom in problems::current(state, app.store.now(), app.alerts, is_visible) {
        *counts.entry((symptom.kind, symptom.subject)).or_default() += 1;
    }
    for ((kind, subject), count) in counts {
        let (severity, namespace) = (if kind.is_critical() { "critical" } else { "warning" }, subject.namespace.as_ref());
        table.integer(
            Metric::Problem,
            &[kind.as_str(), severity, namespace.map_or("", Name::as_str), &subject.reference()],
            count,
        );
    }
}
