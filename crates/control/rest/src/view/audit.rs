//! Audit records in the form of the API.

use ring_api::model::{self, AuditOutcome};
use ring_state::{AuditEntry, AuditObject, AuditRefusal, State};
use ring_types::Revision;

use crate::auth::{Caller, hide_foreign_names};

const HIDDEN_REASON: &str = "the reason is not shown, because the request can name objects of another namespace";

/// An audit record, as the caller may read it.
pub(crate) fn audit(state: &State, entry: &AuditEntry, caller: &Caller) -> model::AuditEntry {
    let (record, note) = (&entry.record, &entry.record.note);
    let refused = record.refused.as_ref();
    model::AuditEntry {
        at: entry.at,
        user: note.user.clone(),
        user_id: note.user_id,
        token_id: note.token,
        token: note.token_name.clone(),
        address: note.address.clone(),
        served_by: note.served_by.clone(),
        action: note.action.clone(),
        namespace: record.namespace.as_ref().map(ToString::to_string),
        objects: record.objects.iter().map(object).collect(),
        more: record.more,
        outcome: if refused.is_some() { AuditOutcome::Refused } else { AuditOutcome::Allowed },
        code: refused.map(|refused| refused.code.clone()),
        message: refused.map(|refused| message(state, entry, refused, caller)),
        count: record.count,
        revision: entry.revision.0,
    }
}

fn message(state: &State, entry: &AuditEntry, refused: &AuditRefusal, caller: &Caller) -> String {
    if caller.token.namespaces.is_empty() || may_read_whole_request(state, entry, caller) {
        return hide_foreign_names(caller, &refused.explanation.to_string(), refused.explanation.owner());
    }
    HIDDEN_REASON.to_owned()
}

/// A command has one record for each of its namespaces, all with the same refusal. That text can contain names without their
/// namespace, hosts and ports, so no filter can tell which parts belong to the caller.
fn may_read_whole_request(state: &State, entry: &AuditEntry, caller: &Caller) -> bool {
    let from_its_log_entry = state.audit_after(Revision(entry.revision.0.saturating_sub(1)));
    let mut parts = from_its_log_entry.take_while(|part| part.revision == entry.revision).peekable();
    // The limits of the audit log can delete the first records of a log entry before the others.
    let is_complete = parts.peek().is_some_and(|first| first.part == 0);
    // One log entry can also contain a batch of unrelated requests.
    let mut records =
        parts.map(|part| &part.record).filter(|one| one.note == entry.record.note && one.refused == entry.record.refused);
    is_complete && records.all(|one| one.namespace.as_ref().is_some_and(|namespace| caller.may_access_namespace(namespace)))
}

fn object(object: &AuditObject) -> model::AuditObject {
    let AuditObject { kind, name, id, outcome } = object.clone();
    model::AuditObject { kind, name, id, outcome }
}
