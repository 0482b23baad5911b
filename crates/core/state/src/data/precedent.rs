//! What the earlier versions of a worker have established. It outlives the worker, because users delete and apply it again.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_types::ingress::RouteDefinition;
use ring_types::{DataPaths, Name, Revision, Specification, Timestamp};

use crate::commands::refusal::full_name;
use crate::{Deployment, State};

/// The facts with which ring compares the next version of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Precedent {
    pub namespace: Name,
    /// Name of the worker.
    pub name: Name,
    /// A version with data has worked.
    pub has_data: bool,
    /// Where the last such version looks for it.
    pub data_paths: DataPaths,
    /// The routes with rules of access that have ended, the latest last.
    pub guarded_routes: Vec<RouteDefinition>,
    /// The ports of the program that were published only on a loopback address, the latest last.
    pub local_ports: Vec<u16>,
    /// The [outline](Specification::outline) of the last version, while the worker is deleted.
    pub deleted: Option<Arc<Specification>>,
    /// The release of the deleted worker.
    pub release: Option<Name>,
    /// Time of the last change.
    pub updated_at: Timestamp,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

impl Precedent {
    /// The key of the row.
    pub fn key(&self) -> String {
        full_name(&self.namespace, &self.name)
    }
}

impl State {
    pub(crate) fn precedent(&self, namespace: &Name, name: &Name) -> Option<&Arc<Precedent>> {
        self.precedents.get(&full_name(namespace, name))
    }

    pub(crate) fn precedents_in<'a>(&'a self, namespace: &'a Name) -> impl Iterator<Item = &'a Arc<Precedent>> {
        let rows = self.precedents.range(format!("{namespace}/")..).map(|(_, row)| row);
        rows.take_while(move |row| row.namespace == *namespace)
    }

    /// The specification of the current version, or else the outline of the deleted worker with this name.
    pub fn last_specification(&self, namespace: &Name, name: &Name) -> Option<&Arc<Specification>> {
        let current = self.deployment_named(namespace, name).map(|version| &version.spec);
        current.or_else(|| self.precedent(namespace, name)?.deleted.as_ref())
    }

    /// The rows of the deleted workers, each with its outline.
    pub fn deleted_workers(&self) -> impl Iterator<Item = (&Precedent, &Specification)> {
        self.precedents.values().filter_map(|row| Some((row.as_ref(), row.deleted.as_deref()?)))
    }

    /// The destinations of the named and anonymous volumes that still have the data of a deleted worker.
    pub fn left_destinations(&self, outline: &Specification) -> BTreeSet<String> {
        let named = self.slot_mounts(outline, 0).filter(|(mount, volume)| mount.holds_data() && volume.is_some_and(|v| v.used));
        let homes = self.homes_named(&outline.namespace, &outline.name).filter(|home| self.is_left_over(home));
        named.map(|(mount, _)| &mount.destination).chain(homes.flat_map(|home| home.volumes.keys())).cloned().collect()
    }

    /// The paths at which a version has to look for its data. None once it has run, or if a user has accepted others.
    pub fn required_data_paths(&self, version: &Deployment) -> Option<&DataPaths> {
        let is_open = version.data_paths.is_empty() && !version.membership.moves_data;
        self.precedent(&version.spec.namespace, &version.spec.name)
            .filter(|row| is_open && row.has_data)
            .map(|row| &row.data_paths)
    }
}
