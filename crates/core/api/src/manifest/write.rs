//! Converts specifications and replies to the form of a manifest.

use std::collections::BTreeSet;

use ring_types::{Feature, ReleasePolicy, Specification};
use serde_json::Value as Json;

use super::fields::{DEPLOYMENT, DeploymentFields};
use super::table::{Shape, ToJson, present};
use crate::model::{DeploymentOptions, RouteSpec};

/// A specification as one deployment of a manifest. Reading the result gives the same specification.
///
/// Fields that need a cluster version appear only if the specification uses them, so servers of earlier releases accept the
/// result. A specification has no registry password: a caller has to add `config.password` beside `config.username`.
#[doc(hidden)]
pub fn to_manifest(spec: &Specification) -> Json {
    DeploymentFields::from(spec).to_json()
}

/// The field `release` of a manifest. Servers of earlier releases accept it unless it has `watch`.
#[doc(hidden)]
pub fn release_to_manifest(release: &ReleasePolicy) -> Json {
    let (name, on_failure) = (serde_json::json!(release.name), serde_json::json!(release.on_failure));
    present([("name", name), ("on_failure", on_failure), ("watch", release.watch.to_json())])
}

/// The features of the cluster that the manifest of a specification needs.
#[doc(hidden)]
pub fn required_features(spec: &Specification) -> BTreeSet<Feature> {
    let mut found = BTreeSet::new();
    add_features(&to_manifest(spec), DEPLOYMENT.shape(), &mut found);
    found
}

fn add_features(value: &Json, shape: Shape, found: &mut BTreeSet<Feature>) {
    for item in value.as_array().into_iter().flatten() {
        add_features(item, shape.of_items(), found);
    }
    for (key, entry) in value.as_object().into_iter().flatten() {
        let row = shape.layout().and_then(|layout| layout.row(key));
        let used = row.into_iter().flat_map(|row| row.features).filter(|(_, applies)| applies.is_none_or(|to| to(value)));
        found.extend(used.map(|(feature, _)| *feature));
        add_features(entry, shape.of_entry(key), found);
    }
}

#[doc(hidden)]
impl From<&Specification> for DeploymentOptions {
    fn from(spec: &Specification) -> Self {
        // Each of these fields needs a feature. The check keeps lists of thousands of plain deployments fast.
        if spec.features().next().is_none() {
            return Self::default();
        }
        // The type ignores the other fields. The round-trip test shows that it reads all values of its own.
        let mut manifest = to_manifest(spec);
        // The released form of a route lacks later protocols, so it shows the nearest older one.
        manifest["routes"] = Json::Array(Vec::new());
        let routes = spec.routes.iter().map(|route| RouteSpec::from(&route.clone().into())).collect();
        Self { routes, ..serde_json::from_value(manifest).unwrap_or_default() }
    }
}
