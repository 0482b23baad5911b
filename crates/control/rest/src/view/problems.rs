//! Problems and the timeline in the form of the API, for one caller.

use ring_api::model::{self, OpenProblem, PriorRelease, TimelineEvent};
use ring_planner::problems::release_before;
use ring_state::{State, Subject, Symptom, TimelineEntry};
use ring_types::{ProblemKind, SubjectKind, TimelineKind, Timestamp};

use super::deployment::level;
use crate::auth::{Caller, Resource, Verb, hide_foreign_names};

pub(crate) fn may_read(caller: &Caller, subject: &Subject) -> bool {
    let resource = match subject.kind {
        SubjectKind::Deployment | SubjectKind::Release | SubjectKind::Route | SubjectKind::Certificate | SubjectKind::Image => {
            Resource::Deployments
        }
        SubjectKind::Volume => Resource::Volumes,
        SubjectKind::Secret => Resource::Secrets,
        SubjectKind::Config => Resource::Configs,
        SubjectKind::Node => Resource::Nodes,
        SubjectKind::Webhook => Resource::Webhooks,
        SubjectKind::ControlNode | SubjectKind::BackupTarget | SubjectKind::Cluster => Resource::Cluster,
    };
    caller.has_permission(Verb::Read, resource) && subject.namespace.as_ref().is_none_or(|name| caller.may_access_namespace(name))
}

/// The problem of a node can name the workers of all namespaces.
pub(crate) fn may_read_entry(caller: &Caller, entry: &TimelineEntry) -> bool {
    let is_shared = entry.kind == TimelineKind::Problem && entry.subject.namespace.is_none();
    may_read(caller, &entry.subject) && (!is_shared || caller.token.namespaces.is_empty())
}

pub(crate) fn problem(state: &State, symptom: Symptom, caller: &Caller, now: Timestamp) -> OpenProblem {
    let names_others = matches!(
        symptom.kind,
        ProblemKind::NodeDown
            | ProblemKind::RuntimeDown
            | ProblemKind::NodeFault
            | ProblemKind::IngressDown
            | ProblemKind::IngressFault
    );
    let mut view = OpenProblem::default();
    (view.kind, view.critical, view.subject) = (symptom.kind.to_string(), symptom.kind.is_critical(), subject(&symptom.subject));
    if !names_others || caller.token.namespaces.is_empty() {
        view.cause = hide_foreign_names(caller, &symptom.cause, None);
    }
    view.release = release_before(state, &symptom.subject, symptom.since.unwrap_or(now)).map(|release| {
        let mut prior = PriorRelease::default();
        (prior.name, prior.number) = (release.name.to_string(), release.number);
        (prior.author, prior.created_at) = (release.author.clone(), release.created_at);
        prior
    });
    view.silenced_until = state.silenced_until(&symptom.subject, now);
    (view.summary, view.next_step, view.since) = (symptom.summary, symptom.next_step, symptom.since);
    view
}

pub(crate) fn event(entry: &TimelineEntry, caller: &Caller) -> TimelineEvent {
    let mut view = TimelineEvent::default();
    (view.id, view.at, view.last_at, view.count, view.version) =
        (entry.id, entry.at, entry.last_at, entry.count, entry.version.0);
    (view.level, view.kind, view.subject) = (level(entry.level), entry.kind.to_string(), subject(&entry.subject));
    (view.message, view.node) = (hide_foreign_names(caller, &entry.message, None), entry.node.as_ref().map(ToString::to_string));
    view
}

fn subject(subject: &Subject) -> model::Subject {
    let mut view = model::Subject::default();
    (view.kind, view.namespace) = (subject.kind.to_string(), subject.namespace.as_ref().map(ToString::to_string));
    (view.name, view.title) = (subject.name.clone(), subject.to_string());
    view
}
