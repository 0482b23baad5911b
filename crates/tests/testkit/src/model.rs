//! A sequential model of apply, scale, update, rollback, restart and delete. One order of concurrent requests must explain all
//! their responses.
//!
//! The model covers workers with a health check that never run. A name has one active version, and a second one during a rolling
//! update. No instance becomes ready, so only a request ends an update.

use std::collections::{BTreeMap, BTreeSet};

/// A deployment record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The id of the record.
    pub id: String,
    /// The version in the manifest.
    pub version: u32,
    /// The number of replicas.
    pub replicas: u32,
    /// The previous version.
    pub previous: Option<u32>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameRecords {
    /// The active version.
    pub active: Option<Record>,
    /// The new version during a rolling update.
    pub update: Option<Record>,
}

impl NameRecords {
    /// Returns the record that a new manifest is compared with.
    fn current(&self) -> Option<&Record> {
        self.update.as_ref().or(self.active.as_ref())
    }

    fn records(&self) -> impl Iterator<Item = &Record> {
        self.active.iter().chain(&self.update)
    }
}

/// A deployment of a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeploymentRequest {
    pub name: String,
    pub version: u32,
    /// The number of replicas.
    pub replicas: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// `POST /deployments`.
    Apply {
        /// The deployments of the manifest.
        wanted: Vec<DeploymentRequest>,
        /// Replaces all instances at once.
        force: bool,
    },
    /// `DELETE /deployments/{id}`.
    Delete(String),
    /// `POST /deployments/{id}/rollback`.
    Rollback(String),
    /// `POST /deployments/{id}/restart`.
    Restart(String),
}

/// The result for one deployment: the id of its record, and the outcome.
pub type DeploymentResult = (String, &'static str);

/// The response to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The request was applied.
    Done(Vec<DeploymentResult>),
    /// The deployment does not exist.
    NotFound,
    /// The request was rejected in the current state.
    Refused,
}

/// All deployments.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Model {
    /// The records by name.
    pub names: BTreeMap<String, NameRecords>,
    /// Deleted records. The cluster may still contain them.
    deleted: BTreeSet<String>,
}

impl Model {
    /// Applies a request. The control nodes choose the ids of new records, so `answered` contains those of the real response.
    pub fn apply_request(&mut self, request: &Request, answered: &[String]) -> Answer {
        match request {
            Request::Apply { wanted, force } => {
                let each = wanted.iter().enumerate().map(|(i, one)| {
                    let new = answered.get(i).cloned().unwrap_or_default();
                    self.apply(one, *force, new)
                });
                Answer::Done(each.collect())
            }
            Request::Delete(id) => self.delete(id),
            Request::Rollback(id) => self.rollback(id, answered.first().cloned().unwrap_or_default()),
            Request::Restart(id) => self.restart(id, answered.first().cloned().unwrap_or_default()),
        }
    }

    /// Returns the response to the request without applying it.
    pub fn predict(&self, request: &Request) -> Answer {
        self.clone().apply_request(request, &[])
    }

    fn apply(&mut self, wanted: &DeploymentRequest, force: bool, new: String) -> DeploymentResult {
        let named = self.names.entry(wanted.name.clone()).or_default();
        let Some(current) = named.current().cloned() else {
            named.active = Some(Record { id: new.clone(), version: wanted.version, replicas: wanted.replicas, previous: None });
            return (new, "created");
        };
        if !force && current.version == wanted.version {
            let same = current.replicas == wanted.replicas;
            // During an update, both versions get the new number of replicas.
            for record in named.active.iter_mut().chain(&mut named.update) {
                record.replicas = if same { record.replicas } else { wanted.replicas };
            }
            return (current.id, if same { "unchanged" } else { "updated" });
        }
        let back = named.active.as_ref().is_some_and(|standing| standing.version == wanted.version);
        if !force && back && named.update.is_some() {
            return self.cancel_update(&wanted.name, Some(wanted.replicas));
        }
        self.replace_version(&wanted.name, (wanted.version, wanted.replicas), force, new)
    }

    /// Cancels the update. The old version stays.
    fn cancel_update(&mut self, name: &str, replicas: Option<u32>) -> DeploymentResult {
        let named = self.names.entry(name.to_owned()).or_default();
        self.deleted.extend(named.update.take().map(|update| update.id));
        let standing = named.active.as_mut().map(|standing| {
            standing.replicas = replicas.unwrap_or(standing.replicas);
            standing.id.clone()
        });
        (standing.unwrap_or_default(), "restored")
    }

    /// Replaces the active version, either at once or with a rolling update.
    fn replace_version(&mut self, name: &str, (version, replicas): (u32, u32), force: bool, new: String) -> DeploymentResult {
        let named = self.names.entry(name.to_owned()).or_default();
        let base = named.active.clone();
        let previous = base.and_then(|base| if base.version == version { base.previous } else { Some(base.version) });
        let record = Record { id: new.clone(), version, replicas, previous };
        self.deleted.extend(named.update.take().map(|update| update.id));
        if force {
            self.deleted.extend(named.active.replace(record).map(|standing| standing.id));
            return (new, "replaced");
        }
        named.update = Some(record);
        (new, "updated")
    }

    fn name_of(&self, id: &str) -> Option<String> {
        let has = |named: &NameRecords| named.records().any(|record| record.id == id);
        self.names.iter().find(|(_, named)| has(named)).map(|(name, _)| name.clone())
    }

    fn delete(&mut self, id: &str) -> Answer {
        let Some(name) = self.name_of(id) else {
            // A record that is being deleted can be deleted again.
            return if self.deleted.contains(id) { Answer::Done(Vec::new()) } else { Answer::NotFound };
        };
        let named = self.names.entry(name).or_default();
        self.deleted.insert(id.to_owned());
        if named.update.as_ref().is_some_and(|update| update.id == id) {
            named.update = None;
        } else {
            named.active = named.update.take();
        }
        Answer::Done(Vec::new())
    }

    fn rollback(&mut self, id: &str, new: String) -> Answer {
        let Some(name) = self.name_of(id) else { return Answer::NotFound };
        let named = &self.names[&name];
        if named.update.is_some() {
            return Answer::Done(vec![self.cancel_update(&name, None)]);
        }
        let Some((previous, replicas)) = named.active.as_ref().and_then(|one| Some((one.previous?, one.replicas))) else {
            return Answer::Refused;
        };
        Answer::Done(vec![self.replace_version(&name, (previous, replicas), false, new)])
    }

    fn restart(&mut self, id: &str, new: String) -> Answer {
        let Some(name) = self.name_of(id) else { return Answer::NotFound };
        let named = &self.names[&name];
        match &named.active {
            Some(one) if named.update.is_none() => {
                let same = (one.version, one.replicas);
                Answer::Done(vec![self.replace_version(&name, same, false, new)])
            }
            _ => Answer::Refused,
        }
    }

    /// Returns true if the record was deleted.
    pub fn is_deleted(&self, id: &str) -> bool {
        self.deleted.contains(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn apply(model: &mut Model, version: u32, replicas: u32, new: &str) -> Answer {
        let wanted = vec![DeploymentRequest { name: "web".into(), version, replicas }];
        model.apply_request(&Request::Apply { wanted, force: false }, &[new.to_owned()])
    }

    fn done(id: &str, outcome: &'static str) -> Answer {
        Answer::Done(vec![(id.to_owned(), outcome)])
    }

    #[test]
    fn versions_follow_each_other_and_go_back() {
        let mut model = Model::default();
        assert_eq!(apply(&mut model, 1, 2, "a"), done("a", "created"));
        assert_eq!(apply(&mut model, 1, 2, "x"), done("a", "unchanged"));
        assert_eq!(apply(&mut model, 1, 3, "x"), done("a", "updated"));
        assert_eq!(apply(&mut model, 2, 3, "b"), done("b", "updated"));
        assert_eq!(model.apply_request(&Request::Restart("a".into()), &[]), Answer::Refused);
        assert_eq!(apply(&mut model, 1, 4, "x"), done("a", "restored"));
        assert_eq!(model.names["web"].active.as_ref().map(|one| one.replicas), Some(4));
        assert_eq!(model.apply_request(&Request::Rollback("a".into()), &[]), Answer::Refused, "there is no previous version");
        assert_eq!(apply(&mut model, 2, 4, "c"), done("c", "updated"));
        assert_eq!(model.apply_request(&Request::Delete("a".into()), &[]), Answer::Done(Vec::new()));
        assert_eq!(model.names["web"].active.as_ref().map(|one| one.id.as_str()), Some("c"), "the new version is the only one");
        assert_eq!(model.apply_request(&Request::Rollback("c".into()), &["d".into()]), done("d", "updated"));
        assert_eq!(model.apply_request(&Request::Rollback("b".into()), &[]), Answer::NotFound);
        assert!(model.is_deleted("b") && !model.is_deleted("c"));
    }
}
