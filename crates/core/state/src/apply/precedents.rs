//! Records the data paths and the rules of access that a version leaves to its successors.

use std::sync::Arc;

use ring_types::{
    Accepted, ConsequenceKind, DataPaths, DeploymentId, ImageSettings, Kind, LossName, MountSpec, Name, Obstacle, Specification,
};

use super::Tx;
use crate::commands::refusal::name_of;
use crate::consequences::has_run;
use crate::ingress::routes_of;
use crate::{Deployment, Precedent, Reply, Row, RowKey, limits};

impl Tx<'_> {
    pub(super) fn record_data_paths(&mut self, id: DeploymentId, paths: &DataPaths) {
        if let Some(version) = self.state.deployment(id).filter(|one| !paths.is_empty() && one.data_paths != *paths).cloned() {
            self.edit_deployment(&version, |d| d.data_paths.clone_from(paths));
        }
    }

    /// Runs when a version gets a successor, and when it is deleted.
    pub(super) fn record_precedent(&mut self, old: &Deployment) {
        if old.spec.kind != Kind::Worker || !has_run(self.state, old) {
            return;
        }
        // A version that only crashes has no data at its own paths, so users can return to the earlier ones.
        let has_worked = !old.untested || self.state.serving_count(old) > 0;
        let has_data = old.spec.volumes.iter().any(MountSpec::holds_data) || !old.anonymous_volumes.is_empty();
        self.edit_precedent(&old.spec.namespace, &old.spec.name, |row| {
            for route in routes_of(&old.spec).filter(|route| route.rules.access_rules().next().is_some()) {
                row.guarded_routes.retain(|other| other.key() != route.key());
                row.guarded_routes.push(route);
            }
            row.guarded_routes.drain(..row.guarded_routes.len().saturating_sub(limits::GUARDED_ROUTES));
            for port in old.spec.local_ports() {
                row.local_ports.retain(|other| *other != port);
                row.local_ports.push(port);
            }
            row.local_ports.drain(..row.local_ports.len().saturating_sub(limits::GUARDED_ROUTES));
            if has_worked && has_data {
                row.has_data = true;
                row.data_paths = old.spec.data_paths(&ImageSettings::default());
                row.data_paths.extend(old.data_paths.clone());
            }
        });
    }

    /// The next worker of this name is compared with the deleted one, as an update would be.
    pub(super) fn record_deleted_worker(&mut self, old: &Deployment) {
        self.record_precedent(old);
        if old.spec.kind == Kind::Worker && !old.untested {
            self.edit_precedent(&old.spec.namespace, &old.spec.name, |row| {
                row.deleted = Some(Arc::new(old.spec.outline()));
                row.release.clone_from(&old.membership.release);
            });
            self.trim_precedents();
        }
    }

    /// A new version has its own routes and settings, with which its successor is compared.
    pub(super) fn supersede_precedent(&mut self, spec: &Specification) {
        if spec.kind != Kind::Worker {
            return;
        }
        self.edit_precedent(&spec.namespace, &spec.name, |row| {
            row.deleted = None;
            row.release = None;
            row.local_ports.retain(|port| spec.ports.iter().all(|own| own.target != *port));
        });
        for key in routes_of(spec).map(|route| route.key()) {
            let rows = self.state.precedents_in(&spec.namespace);
            let rows: Vec<_> = rows.filter(|row| row.guarded_routes.iter().any(|route| route.key() == key)).cloned().collect();
            for row in rows {
                self.edit_precedent(&row.namespace, &row.name, |row| row.guarded_routes.retain(|route| route.key() != key));
            }
        }
    }

    /// A row without facts is not stored.
    fn edit_precedent(&mut self, namespace: &Name, name: &Name, edit: impl FnOnce(&mut Precedent)) {
        let (updated_at, version) = (self.at, self.revision);
        let empty = Precedent {
            namespace: namespace.clone(),
            name: name.clone(),
            has_data: false,
            data_paths: DataPaths::new(),
            guarded_routes: Vec::new(),
            local_ports: Vec::new(),
            deleted: None,
            release: None,
            updated_at,
            version,
        };
        let known = self.state.precedent(namespace, name).map(|row| Precedent { updated_at, version, ..Precedent::clone(row) });
        let known = known.unwrap_or_else(|| empty.clone());
        let mut row = known.clone();
        edit(&mut row);
        if row == known {
            return;
        }
        if row == empty {
            self.delete(RowKey::Precedent(row.key()));
        } else {
            self.put(Row::Precedent(Arc::new(row)));
        }
    }

    fn trim_precedents(&mut self) {
        if self.state.precedents.len() <= limits::PRECEDENTS_OF_DELETED_WORKERS {
            return;
        }
        let rows = self.state.precedents.values().filter(|row| !self.state.has_worker(&row.namespace, &row.name));
        let mut rows: Vec<_> = rows.cloned().collect();
        rows.sort_by_key(|row| std::cmp::Reverse(row.version));
        for row in rows.iter().skip(limits::PRECEDENTS_OF_DELETED_WORKERS) {
            self.delete(RowKey::Precedent(row.key()));
        }
    }

    pub(super) fn delete_precedents_in(&mut self, namespace: &Name) {
        for key in self.state.precedents_in(namespace).map(|row| row.key()).collect::<Vec<_>>() {
            self.delete(RowKey::Precedent(key));
        }
    }

    /// Only the node knows the paths of an image, so the version carries the acceptance of its request there.
    pub(super) fn accept_moved_data(&mut self, accepted: &Accepted, reply: &Reply) {
        let outcomes = match reply {
            Reply::Deployments(outcomes) => outcomes,
            Reply::Release(outcome) => &outcome.deployments,
            _ => return,
        };
        let is_named = |version: &&Arc<Deployment>| {
            let loss = LossName { kind: ConsequenceKind::DataHidden, object: Some(name_of(&version.spec)) };
            accepted.contains(&loss) && self.state.required_data_paths(version).is_some()
        };
        let ids: Vec<_> =
            outcomes.iter().filter_map(|one| self.state.deployment(one.id)).filter(is_named).map(|d| d.id).collect();
        for id in ids {
            self.edit_membership(id, |membership| membership.moves_data = true);
            if self.clear_ended(id, |instance| instance.start_obstacle() == Some(Obstacle::DataMoved)) {
                self.reopen_verdict(id);
            }
        }
    }
}
