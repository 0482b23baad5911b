//! The order in which an apply handles the deployments of a manifest.

use std::collections::BTreeMap;

use super::smoke_tests::tested_names;
use crate::ApplyDeployment;

/// The positions of the deployments. One that reacts to the new version of another comes after it: a worker with `restart` in
/// `depends_on`, and a job with the condition `deployed`. All others keep their order, which is that of concurrency groups.
pub(in crate::apply) fn apply_order(requests: &[ApplyDeployment]) -> Vec<usize> {
    let mut depths = BTreeMap::new();
    let mut order: Vec<usize> = (0..requests.len()).collect();
    order.sort_by_cached_key(|at| (tested_names(&requests[*at].spec).next().is_some(), depth(requests, *at, &mut depths)));
    order
}

/// The longest chain of `restart` that ends at a position. The caller has refused cycles.
fn depth(requests: &[ApplyDeployment], position: usize, known: &mut BTreeMap<usize, usize>) -> usize {
    if let Some(depth) = known.get(&position) {
        return *depth;
    }
    let (spec, mut longest) = (&requests[position].spec, 0);
    for dependency in spec.depends_on.iter().filter(|one| one.restart) {
        let is_named =
            |other: &ApplyDeployment| other.spec.namespace == spec.namespace && other.spec.name.as_str() == dependency.deployment;
        if let Some(other) = requests.iter().position(is_named) {
            longest = longest.max(depth(requests, other, known) + 1);
        }
    }
    known.insert(position, longest);
    longest
}
