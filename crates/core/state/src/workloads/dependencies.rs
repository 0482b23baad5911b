//! Dependencies between deployments: an index by name, and the search for cycles.

use std::collections::{BTreeMap, BTreeSet};

use ring_types::{DeploymentId, Name, Specification};

use crate::state::uuid_from;
use crate::{Deployment, State};

#[derive(Clone, Copy)]
pub(crate) struct Dependency<'a> {
    pub(crate) version: &'a Deployment,
    /// See [`crate::Membership::skipped_dependencies`].
    pub(crate) is_skipped: bool,
}

impl State {
    /// Deployments that depend on this name.
    pub fn dependents_of<'s>(&'s self, namespace: &Name, name: &Name) -> impl Iterator<Item = DeploymentId> + use<'s> {
        let id = |bytes| DeploymentId(uuid_from(bytes));
        let key = |bytes| (namespace.clone(), name.to_string(), id(bytes));
        self.dependents.range(key(0)..=key(u128::MAX)).map(|(.., id)| *id)
    }

    /// The current versions of the direct and indirect dependencies, the nearest first.
    pub(crate) fn all_dependencies<'s>(&'s self, deployment: &'s Deployment) -> Vec<Dependency<'s>> {
        let (mut found, mut seen) = (Vec::<Dependency<'s>>::new(), BTreeSet::from([deployment.id]));
        let (mut next, mut position) = (Some(Dependency { version: deployment, is_skipped: false }), 0);
        while let Some(Dependency { version: dependent, is_skipped }) = next {
            for name in dependent.spec.depends_on.iter().map(|one| &one.deployment) {
                let version = Name::new(name).ok().and_then(|name| self.deployment_named(&dependent.spec.namespace, &name));
                if let Some(version) = version.filter(|version| seen.insert(version.id)) {
                    let is_skipped = is_skipped || dependent.membership.skipped_dependencies.contains(name);
                    found.push(Dependency { version, is_skipped });
                }
            }
            next = found.get(position).copied();
            position += 1;
        }
        found
    }
}

type Key = (Name, String);

/// Returns the names of a dependency cycle that `specs` would create, or nothing. Each name depends on the next, and the last one
/// on the first.
///
/// Specifications without dependencies cause no work.
pub fn dependency_cycle<'s>(state: &State, specs: impl Iterator<Item = &'s Specification>) -> Vec<String> {
    let all: BTreeMap<Key, &Specification> = specs.map(|spec| ((spec.namespace.clone(), spec.name.to_string()), spec)).collect();
    let begin = all.iter().filter(|(_, spec)| !spec.depends_on.is_empty()).map(|(key, _)| key.clone());
    let mut graph = dependency_graph(state, &all, begin.collect());
    // Remove names without dependencies in the graph until none is left.
    loop {
        let free: Vec<Key> =
            graph.iter().filter(|(_, next)| !next.iter().any(|to| graph.contains_key(to))).map(|(k, _)| k.clone()).collect();
        if free.is_empty() {
            break;
        }
        graph.retain(|key, _| !free.contains(key));
    }
    find_cycle(&graph)
}

/// The graph of dependencies that starts at these names.
fn dependency_graph(state: &State, specs: &BTreeMap<Key, &Specification>, mut open: Vec<Key>) -> BTreeMap<Key, BTreeSet<Key>> {
    let mut graph = BTreeMap::new();
    while let Some(key) = open.pop() {
        if graph.contains_key(&key) {
            continue;
        }
        let current = || Name::new(&key.1).ok().and_then(|name| state.deployment_named(&key.0, &name)).map(|d| &*d.spec);
        let spec = specs.get(&key).copied().or_else(current);
        let next: BTreeSet<Key> =
            spec.iter().flat_map(|spec| &spec.depends_on).map(|d| (key.0.clone(), d.deployment.clone())).collect();
        open.extend(next.iter().cloned());
        graph.insert(key, next);
    }
    graph
}

/// Follows a graph in which each node has a successor, until a name repeats.
fn find_cycle(graph: &BTreeMap<Key, BTreeSet<Key>>) -> Vec<String> {
    let mut path: Vec<&Key> = Vec::new();
    let mut current = graph.keys().next();
    while let Some(key) = current {
        if let Some(first) = path.iter().position(|known| *known == key) {
            return path[first..].iter().map(|(_, name)| name.clone()).collect();
        }
        path.push(key);
        current = graph.get(key).and_then(|next| next.iter().find(|to| graph.contains_key(*to)));
    }
    Vec::new()
}
