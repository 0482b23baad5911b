//! The lines of the audit log for each command.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use ring_types::{DeploymentId, Name};

use super::Tx;
use crate::commands::properties::AuditedObjects;
use crate::observation::webhook::origin;
use crate::{
    AuditContext, AuditEntry, AuditObject, AuditRecord, AuditRefusal, DeploymentChange, MigrationRequest, PlainId, PlainObject,
    ReleaseOutcome, Reply, Row, RowKey, State, limits,
};

/// Objects by namespace. None for objects of the cluster.
type Objects = BTreeMap<Option<Name>, Vec<AuditObject>>;

impl Tx<'_> {
    /// Records a command with its result. `before` is the previous state. It is None if the command deletes no audited object.
    pub(super) fn audit_command(
        &mut self,
        note: &AuditContext,
        named: &AuditedObjects<'_>,
        before: Option<&State>,
        reply: &Reply,
    ) {
        let after: &State = self.state;
        let before = before.unwrap_or(after);
        let in_reply = matches!(reply, Reply::Deployments(_) | Reply::Release(_) | Reply::Deleted(_));
        let mut objects = command_objects(before, named, in_reply);
        add_reply_objects(&mut objects, (before, after), reply);
        if objects.is_empty() {
            objects.insert(None, Vec::new());
        }
        let refused = if let Reply::Refused(refusal) = reply {
            Some(AuditRefusal { code: refusal.code.as_str().to_owned(), explanation: refusal.explanation.clone() })
        } else {
            None
        };
        let of = |(namespace, objects)| record(note.clone(), namespace, objects, refused.clone());
        self.audit(objects.into_iter().map(of).collect());
    }

    /// Stores lines, and deletes the oldest ones above the limit of number or age.
    pub(super) fn audit(&mut self, records: Vec<AuditRecord>) {
        for (part, record) in (0_u32..).zip(records) {
            let entry = AuditEntry { revision: self.revision, part, at: self.at, record };
            self.put(Row::Audit(Arc::new(entry)));
        }
        while let Some(oldest) = self.state.audit.values().next() {
            let old = oldest.at.0.saturating_add(i64::try_from(limits::AUDIT_AGE.0).unwrap_or(i64::MAX)) < self.at.0;
            if !old && self.state.audit.len() <= limits::AUDIT_LINES {
                break;
            }
            let key = RowKey::Audit(oldest.revision, oldest.part);
            self.delete(key);
        }
    }
}

fn record(
    note: AuditContext,
    namespace: Option<Name>,
    mut objects: Vec<AuditObject>,
    refused: Option<AuditRefusal>,
) -> AuditRecord {
    let more = u32::try_from(objects.len().saturating_sub(limits::OBJECTS_PER_AUDIT_LINE)).unwrap_or(u32::MAX);
    objects.truncate(limits::OBJECTS_PER_AUDIT_LINE);
    // The line stays for months, and would keep the space for all objects of its command.
    objects.shrink_to_fit();
    AuditRecord { note, namespace, objects, more, refused, count: 1 }
}

fn object(kind: &str, name: impl Display, id: impl Display, outcome: &str) -> AuditObject {
    AuditObject { kind: kind.to_owned(), name: name.to_string(), id: id.to_string(), outcome: outcome.to_owned() }
}

const fn outcome_name(outcome: &DeploymentChange) -> &'static str {
    match outcome {
        DeploymentChange::Created => "created",
        DeploymentChange::Scaled => "scaled",
        DeploymentChange::Replaced(_) => "replaced",
        DeploymentChange::Updated(_) => "updated",
        DeploymentChange::Restored(_) => "restored",
        DeploymentChange::Unchanged => "unchanged",
    }
}

/// Adds the objects of the reply: new ids, and the result for each object.
fn add_reply_objects(objects: &mut Objects, (before, after): (&State, &State), reply: &Reply) {
    let mut deployment = |id: DeploymentId, outcome: &str| {
        if let Some(found) = after.deployment(id).or_else(|| before.deployment(id)) {
            let listed = objects.entry(Some(found.spec.namespace.clone())).or_default();
            listed.push(object("deployment", &found.spec.name, id, outcome));
            if let Some(one_off) = found.spec.one_off.as_ref().filter(|_| before.deployment(id).is_none()) {
                // Arguments can contain secrets.
                let shown = found.spec.without_private();
                let program = shown.program().map_or("", String::as_str);
                listed.push(object("deployment", &one_off.source, "", &format!("source of a job that runs {program:.200}")));
            }
        }
    };
    match reply {
        Reply::Deployments(outcomes) | Reply::Release(ReleaseOutcome { deployments: outcomes, .. }) => {
            for one in outcomes {
                deployment(one.id, outcome_name(&one.outcome));
            }
        }
        Reply::Deleted(ids) => ids.iter().for_each(|id| deployment(*id, "deleting")),
        Reply::Member(id, name) => objects.entry(None).or_default().push(object("member", name, id, "admitted")),
        Reply::Node(id, name) => objects.entry(None).or_default().push(object("node", name, id, "admitted")),
        _ => {}
    }
}

/// The objects that a command names, with the names that are only in the state. `in_reply` excludes deployments, because the
/// reply contains them.
fn command_objects(state: &State, named: &AuditedObjects<'_>, in_reply: bool) -> Objects {
    let known = |kind: &str, found: Option<(&Name, &Name)>, id: &dyn Display| {
        (found.map(|(namespace, _)| namespace.clone()), object(kind, found.map_or("", |(_, name)| name.as_str()), id, ""))
    };
    let global = |kind, name: Option<&str>, id: &dyn Display| (None, object(kind, name.unwrap_or_default(), id, ""));
    let plain = |id: PlainId, found: Option<&PlainObject>| {
        known(&id.key().table().object_name().replace('_', "-"), found.map(PlainObject::names), &id)
    };
    let found = match *named {
        AuditedObjects::None => Vec::new(),
        AuditedObjects::Manifest(namespaces, configs, secrets, deployments) => {
            let namespaces = namespaces.iter().map(|name| (Some(name.clone()), object("namespace", name, "", "")));
            let configs = configs.iter().map(|one| (Some(one.namespace.clone()), object("config", &one.name, "", "")));
            let secrets = secrets.iter().map(|one| (Some(one.namespace.clone()), object("secret", &one.name, one.id, "")));
            let deployments = deployments.iter().filter(|_| !in_reply).map(|one| &one.spec);
            let deployments = deployments.map(|spec| (Some(spec.namespace.clone()), object("deployment", &spec.name, "", "")));
            namespaces.chain(configs).chain(secrets).chain(deployments).collect()
        }
        AuditedObjects::Named(kind, namespace, name, id) => vec![known(kind, Some((namespace, name)), id)],
        AuditedObjects::Global(kind, name, id) => vec![global(kind, Some(name), id)],
        AuditedObjects::Namespace(name) => vec![(Some(name.clone()), object("namespace", name, "", ""))],
        AuditedObjects::Deployments(_) if in_reply => Vec::new(),
        AuditedObjects::Deployments(ids) => {
            let spec = |id: &DeploymentId| state.deployment(*id).map(|one| (&one.spec.namespace, &one.spec.name));
            ids.iter().map(|id| known("deployment", spec(id), id)).collect()
        }
        AuditedObjects::Image(namespace, name, tag, digest) => {
            let name = tag.map_or_else(|| name.to_owned(), |tag| format!("{name}:{tag}"));
            vec![(Some(namespace.clone()), object("image", name, digest, ""))]
        }
        AuditedObjects::Secret(id) => vec![known("secret", state.secret(id).map(|one| (&one.namespace, &one.name)), &id)],
        AuditedObjects::Plain(new) => vec![plain(new.id(), Some(new))],
        AuditedObjects::PlainById(id) => vec![plain(id, id.find(state).as_ref())],
        AuditedObjects::Volume(id) => vec![known("volume", state.volume(id).map(|one| (&one.namespace, &one.name)), &id)],
        AuditedObjects::User(id) => vec![global("user", state.user(id).map(|one| one.username.as_str()), &id)],
        AuditedObjects::Tokens(ids) => {
            ids.iter().map(|id| global("token", state.token(*id).map(|one| one.name.as_str()), id)).collect()
        }
        AuditedObjects::Member(id) => vec![global("member", state.member(id).map(|one| one.name.as_str()), &id)],
        AuditedObjects::Node(id) => vec![global("node", state.node(id).map(|one| one.name.as_str()), &id)],
        AuditedObjects::Migrations(moves) => moves.iter().map(|one| (None, migration(state, one))).collect(),
        AuditedObjects::Webhook(id) => vec![global("webhook", state.webhook(id).map(|one| origin(&one.url)), &id)],
        AuditedObjects::Authority(outcome) => vec![(None, object("authority", "", "", outcome))],
    };
    let mut objects = Objects::new();
    for (namespace, object) in found {
        objects.entry(namespace).or_default().push(object);
    }
    objects
}

/// A migrating instance, with the name of its deployment and the target node.
fn migration(state: &State, request: &MigrationRequest) -> AuditObject {
    let deployment = state.instance(request.instance).and_then(|instance| state.deployment(instance.deployment));
    let name = deployment.map_or_default(|d| format!("{}/{}", d.spec.namespace, d.spec.name));
    let to = state.node(request.to).map_or_default(|to| format!("to {}", to.name));
    object("instance", name, request.instance, &to)
}
