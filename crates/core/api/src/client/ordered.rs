//! Requests in which the order of the deployments matters. A JSON value sorts its keys.

use std::collections::BTreeMap;

use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::Value;

/// A manifest whose deployments with these labels come last, in this order.
pub(super) struct OrderedManifest<'a> {
    pub(super) manifest: &'a Value,
    pub(super) labels: &'a [&'a str],
}

struct Entries<'a>(Vec<(&'a String, &'a Value)>);

impl Serialize for Entries<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().copied())
    }
}

impl Serialize for OrderedManifest<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Value::Object(sections) = self.manifest else { return self.manifest.serialize(serializer) };
        let positions: BTreeMap<&str, usize> = self.labels.iter().copied().zip(0..).collect();
        let mut map = serializer.serialize_map(Some(sections.len()))?;
        for (name, section) in sections {
            if let Some(deployments) = section.as_object().filter(|_| name == "deployments") {
                let mut entries: Vec<_> = deployments.iter().collect();
                entries.sort_by_key(|(label, _)| positions.get(label.as_str()).copied());
                map.serialize_entry(name, &Entries(entries))?;
            } else {
                map.serialize_entry(name, section)?;
            }
        }
        map.end()
    }
}
