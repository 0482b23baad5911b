//! Reads a complete manifest, and checks the rules that concern several deployments.

use std::collections::BTreeMap;

use ring_types::{Rule, Violation};

use super::entries::{DeploymentEntry, Manifest};
use super::fields::{ClientOnly, MANIFEST, check_count, read_deployment};
use super::syntax::{ManifestError, Node, documents, foreign};
use super::table::{FieldPath, Reader};

impl Manifest {
    /// Reads the JSON form that the command line sends. A single deployment is also valid.
    ///
    /// # Errors
    /// [`ManifestError`] if the JSON is invalid or violates rules.
    pub fn from_json(text: &[u8]) -> Result<Self, ManifestError> {
        Self::from_tree(&Node::from_json(text)?)
    }

    /// Converts a tree to a manifest. The variables must be replaced, and the files must be read.
    ///
    /// # Errors
    /// [`ManifestError::Invalid`] with all violations, or [`ManifestError::Foreign`] for a file of another program.
    pub fn from_tree(tree: &Node) -> Result<Self, ManifestError> {
        if let Some(message) = foreign::explain_tree(tree) {
            return Err(ManifestError::Foreign { message });
        }
        let mut reader = Reader::default();
        let manifest = Self::read(&mut reader, tree);
        match manifest {
            Some(manifest) if reader.violations.is_empty() => Ok(manifest),
            _ => Err(ManifestError::Invalid(reader.into_violations())),
        }
    }

    /// Reads the JSON form and returns the valid parts together with all violations. Callers use this to add violations of their
    /// own rules.
    ///
    /// # Errors
    /// [`ManifestError::Syntax`] if the JSON is invalid.
    pub fn check_json(text: &[u8]) -> Result<(Self, Vec<Violation>), ManifestError> {
        let mut reader = Reader::default();
        let manifest = Self::read(&mut reader, &Node::from_json(text)?).unwrap_or_default();
        Ok((manifest, reader.into_violations()))
    }

    /// Checks the rules that concern several entries, for a manifest that a program has changed or put together.
    ///
    /// # Errors
    /// [`ManifestError::Invalid`] with all violations.
    pub fn check_entries(&self) -> Result<(), ManifestError> {
        let mut reader = Reader::default();
        check_count(&mut reader, self.deployments.len(), &FieldPath::new("deployments", "manifest.deployments"));
        self.check_deployments(&mut reader);
        self.check_release(&mut reader);
        if reader.violations.is_empty() { Ok(()) } else { Err(ManifestError::Invalid(reader.into_violations())) }
    }

    fn read(reader: &mut Reader, tree: &Node) -> Option<Self> {
        if documents::is_deployment(tree) {
            let entry = read_deployment(reader, documents::label(tree), None, tree)?;
            return Some(Self { deployments: vec![entry], ..Self::default() });
        }
        let mut read = (Self::default(), ClientOnly);
        let fields = MANIFEST.read(reader, tree, &FieldPath::new("", "manifest"), &mut read)?;
        let (manifest, _) = read;
        if ["deployments", "configs", "namespaces"].iter().all(|field| fields.get(field).is_none()) {
            let at = FieldPath::new("deployments", "manifest.deployments");
            reader.fail(&at, 0, Rule::Required, "a manifest needs deployments, configs or namespaces");
            return None;
        }
        manifest.check_deployments(reader);
        manifest.check_release(reader);
        Some(manifest)
    }

    fn check_release(&self, reader: &mut Reader) {
        let Some(release) = &self.release else { return };
        let at = FieldPath::new("release", "manifest.release");
        let Some(first) = self.deployments.first() else {
            // Invalid deployments are missing here, and have their own violations.
            if reader.violations.is_empty() {
                reader.fail(&at, 0, Rule::Required, "a release needs a deployment: add one, or remove release");
            }
            return;
        };
        let deployments = self.deployments.iter().map(|one| ("deployment", &one.label, &one.spec.namespace));
        let configs = self.configs.iter().map(|one| ("config", &one.label, &one.namespace));
        if let Some((kind, label, other)) = deployments.chain(configs).find(|(.., namespace)| **namespace != first.spec.namespace)
        {
            let message = format!(
                "release '{}' has one namespace, but deployment '{}' is in '{}' and {kind} '{label}' in '{other}': use one \
                 manifest for each namespace",
                release.name, first.label, first.spec.namespace
            );
            reader.fail(&at, 0, Rule::Mismatch, message);
        }
    }

    /// Checks the rules that concern several deployments.
    fn check_deployments(&self, reader: &mut Reader) {
        let mut names = BTreeMap::new();
        for entry in &self.deployments {
            let identity = (&entry.spec.namespace, &entry.spec.name);
            if let Some(first) = names.insert(identity, &entry.label) {
                let at = FieldPath::new(format!("deployments.{}.name", entry.label), "deployment.name");
                let message = format!("'{}' has the same namespace and name: '{}/{}'", first, identity.0, identity.1);
                reader.fail(&at, 0, Rule::Duplicate, message);
            }
        }
        for label in find_cycle(&self.deployments) {
            let at = FieldPath::new(format!("deployments.{label}.depends_on"), "deployment.depends_on");
            reader.fail(&at, 0, Rule::Cycle, format_args!("'{label}' depends on itself, directly or through other deployments"));
        }
    }
}

/// The labels of deployments in a dependency cycle. Empty if there is none.
fn find_cycle(entries: &[DeploymentEntry]) -> Vec<String> {
    let mut by_name = BTreeMap::new();
    for (i, entry) in entries.iter().enumerate() {
        by_name.insert((entry.spec.namespace.as_str(), entry.spec.name.as_str()), i);
    }
    let next = |i: usize| {
        let spec = &entries[i].spec;
        spec.depends_on.iter().filter_map(|d| by_name.get(&(spec.namespace.as_str(), d.deployment.as_str())).copied()).collect()
    };
    // Repeatedly removes deployments without remaining dependencies. The rest is part of a cycle or depends on one.
    let edges: Vec<Vec<usize>> = (0..entries.len()).map(next).collect();
    let mut waiters: Vec<Vec<usize>> = vec![Vec::new(); entries.len()];
    let mut left: Vec<usize> = edges.iter().map(Vec::len).collect();
    for (from, to) in edges.iter().enumerate().flat_map(|(from, all)| all.iter().map(move |to| (from, *to))) {
        waiters[to].push(from);
    }
    let mut free: Vec<usize> = (0..entries.len()).filter(|i| left[*i] == 0).collect();
    while let Some(done) = free.pop() {
        for waiter in &waiters[done] {
            left[*waiter] -= 1;
            if left[*waiter] == 0 {
                free.push(*waiter);
            }
        }
    }
    (0..entries.len()).filter(|i| left[*i] > 0).map(|i| entries[i].label.clone()).collect()
}
