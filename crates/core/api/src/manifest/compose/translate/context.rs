//! The inputs and results that all parts of the translation share.

use std::collections::BTreeSet;
use std::ops::Index;

use ring_types::Span;

use crate::manifest::compose::loader::Merged;
use crate::manifest::compose::model::{Item, Report, scalars};
use crate::manifest::compose::project::{NestedVolume, Project};

#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) project: &'a Project<'a>,
    pub(super) merged: &'a Merged,
    pub(super) report: &'a Report,
    /// The services of the active profiles.
    pub(super) services: &'a [Service<'a>],
    pub(super) keep_variables: bool,
}

/// The objects that the caller must compare with the cluster.
#[derive(Default)]
pub(crate) struct Needs {
    pub(crate) volumes: BTreeSet<String>,
    pub(crate) secrets: BTreeSet<String>,
    pub(crate) configs: BTreeSet<String>,
    pub(crate) nested: BTreeSet<NestedVolume>,
    pub(crate) grouped_for_ports: Vec<String>,
    pub(crate) unset: Vec<(String, String)>,
}

pub(super) struct Service<'a> {
    pub(super) name: &'a str,
    pub(super) item: &'a Item,
    pub(super) is_job: bool,
}

impl Index<&str> for Service<'_> {
    type Output = Item;

    fn index(&self, key: &str) -> &Item {
        &self.item[key]
    }
}

impl Service<'_> {
    pub(super) fn uses_host_network(&self) -> bool {
        self["x-ring"]["network"]["mode"].or(&self["network_mode"]).as_str() == "host"
    }

    pub(super) fn replicas(&self) -> &Item {
        self["x-ring"]["replicas"].or(&self["scale"]).or(&self["deploy"]["replicas"])
    }

    pub(super) fn is_global(&self) -> bool {
        self["deploy"]["mode"].as_str() == "global" || self.replicas().as_str() == "all"
    }

    pub(super) fn has_several_instances(&self) -> bool {
        self.is_global() || !matches!(self.replicas().as_str(), "" | "0" | "1") || !self["x-ring"]["autoscale"].is_empty()
    }
}

/// A top-level volume, network, config or secret.
pub(super) struct Definition<'a> {
    pub(super) item: &'a Item,
    /// The name outside of the Compose file.
    pub(super) name: Item,
    pub(super) is_external: bool,
}

impl<'a> Context<'a> {
    pub(super) fn service(&self, name: &str) -> Option<&'a Service<'a>> {
        self.services.iter().find(|service| service.name == name)
    }

    /// The definition that `reference` names. A missing one is reported, and treated as empty.
    pub(super) fn definition(&self, section: &str, reference: &Item) -> Definition<'a> {
        let (all, key) = (&self.merged.root[section], reference.as_str());
        if all.find(key).is_none() && (section, key) != ("networks", "default") {
            self.report.reject(reference, format!("'{key}' is not defined: add it to the top-level {section}"));
        }
        let (item, external) = (&all[key], &all[key]["external"]);
        let name = external["name"].or(&item["name"]).or(reference).clone();
        // Compose keeps them apart, because it adds the project to a name that the file does not set.
        let rival = all.find(name.as_str()).filter(|other| other["name"].is_empty() && other["external"].is_empty());
        if rival.is_some() && name.as_str() != key && section != "networks" {
            self.report.reject(&name, format!("'{}' is also the key of another entry: rename that entry", name.as_str()));
        }
        Definition { item, name, is_external: external.is_map() || !(external.is_empty() || external.is_false()) }
    }

    /// The same duration in the syntax of manifests.
    pub(super) fn duration(&self, item: &Item) -> Item {
        if item.is_empty() || item.as_str().parse::<Span>().is_ok() {
            return item.clone();
        }
        let Some(milliseconds) = scalars::milliseconds(item.as_str()) else {
            self.report.reject(item, "the value is not a duration: write a number with a unit, such as 30s");
            return Item::default();
        };
        item.with(format!("{milliseconds}ms"))
    }
}
