//! Merges several manifest files into one request.

use std::collections::{BTreeMap, BTreeSet};

use ring_api::MAX_BODY;
use ring_api::manifest::{ConfigEntry, DeploymentEntry, Manifest, NamespaceEntry};
use ring_types::{ReleasePolicy, Violation};

use super::loaded::LoadedManifest;
use crate::error::CliError;

/// A manifest file that has passed all checks.
pub(super) struct LoadedFile {
    /// Name of the file, for messages.
    pub(super) name: String,
    pub(super) manifest: LoadedManifest,
}

/// Collects the results of all files, so that all errors are reported together.
///
/// # Errors
/// The first error that is not a violation, else all violations.
pub(super) fn collect(results: Vec<Result<LoadedFile, CliError>>) -> Result<Vec<LoadedFile>, CliError> {
    let (mut loaded, mut invalid) = (Vec::new(), Vec::new());
    for result in results {
        match result {
            Ok(file) => loaded.push(file),
            Err(CliError::Invalid { file, violations }) => invalid.push((file, violations)),
            Err(error) => return Err(error),
        }
    }
    match invalid.len() {
        0 => Ok(loaded),
        1 => Err(invalid.pop().map_or_else(
            || CliError::Usage("no manifest".to_owned()),
            |(file, violations)| CliError::Invalid { file, violations },
        )),
        count => {
            let with_file = |(file, violations): (String, Vec<Violation>)| {
                violations.into_iter().map(move |violation| Violation {
                    property_path: format!("{file}: {}", violation.property_path).trim_end_matches([':', ' ']).to_owned(),
                    ..violation
                })
            };
            Err(CliError::Invalid {
                file: format!("{count} files"),
                violations: invalid.into_iter().flat_map(with_file).collect(),
            })
        }
    }
}

/// Merges the files into one manifest.
///
/// # Errors
/// [`CliError::Failed`] if two files contain the same object, and [`CliError::Invalid`] if the files together violate rules.
pub(super) fn merge(mut files: Vec<LoadedFile>) -> Result<LoadedManifest, CliError> {
    if files.len() == 1
        && let Some(only) = files.pop()
    {
        return Ok(only.manifest);
    }
    let mut merged = Merged::default();
    for file in &files {
        merged.add(file)?;
    }
    let all = format!("{} files together", files.len());
    let manifest = merged.manifest;
    let size = manifest.to_json().to_string().len();
    if size > MAX_BODY {
        let message = format!("they have {size} bytes, at most {MAX_BODY} are allowed: apply them in several commands");
        return Err(CliError::Syntax { file: all, message });
    }
    manifest.check_entries().map_err(|error| CliError::in_file(&all, error))?;
    let mut loaded = LoadedManifest { manifest, ..LoadedManifest::default() };
    for LoadedFile { name, manifest } in files {
        loaded.warnings.extend(manifest.warnings.iter().map(|warning| format!("{name}: {warning}")));
        loaded.local.append(manifest.local);
        loaded.unset.extend(manifest.unset);
    }
    Ok(loaded)
}

#[derive(Default)]
struct Merged<'a> {
    manifest: Manifest,
    /// The first file that names the release.
    release_file: Option<&'a str>,
    /// The labels in use, by type.
    labels: BTreeSet<(&'static str, String)>,
    /// The file of each secret, config and deployment, by type and full name.
    sources: BTreeMap<(&'static str, String), &'a str>,
}

impl<'a> Merged<'a> {
    fn add(&mut self, file: &'a LoadedFile) -> Result<(), CliError> {
        let manifest = &file.manifest.manifest;
        if let Some(release) = &manifest.release {
            self.claim_release(release, &file.name)?;
        }
        for entry in &manifest.namespaces {
            // Each file can name the namespaces that it uses.
            if self.labels.insert(("namespace", entry.name.to_string())) {
                self.manifest.namespaces.push(NamespaceEntry { label: entry.name.to_string(), name: entry.name.clone() });
            }
        }
        for secret in file.manifest.secret_names() {
            self.claim("secret", secret.to_string(), &file.name)?;
        }
        for entry in &manifest.configs {
            self.claim("config", format!("{}/{}", entry.namespace, entry.name), &file.name)?;
            let label = self.free_label("config", &entry.label, &file.name);
            self.manifest.configs.push(ConfigEntry { label, ..entry.clone() });
        }
        for entry in &manifest.deployments {
            self.claim("deployment", format!("{}/{}", entry.spec.namespace, entry.spec.name), &file.name)?;
            let label = self.free_label("deployment", &entry.label, &file.name);
            self.manifest.deployments.push(DeploymentEntry { label, ..entry.clone() });
        }
        Ok(())
    }

    fn claim_release(&mut self, release: &ReleasePolicy, file: &'a str) -> Result<(), CliError> {
        let other = *self.release_file.get_or_insert(file);
        if self.manifest.release.get_or_insert_with(|| release.clone()) == release {
            return Ok(());
        }
        Err(CliError::Failed {
            message: format!("the field release differs in {other} and in {file}"),
            details: Vec::new(),
            hint: Some(
                "all files of a command are one release: keep one of the fields, or apply the files separately".to_owned(),
            ),
        })
    }

    /// Rejects an object that another file also contains.
    fn claim(&mut self, kind: &'static str, name: String, file: &'a str) -> Result<(), CliError> {
        let Some(other) = self.sources.insert((kind, name.clone()), file) else { return Ok(()) };
        Err(CliError::Failed {
            message: format!("{kind} '{name}' is in {other} and in {file}"),
            details: Vec::new(),
            hint: Some("remove it from one of the files, or give the other one a different name".to_owned()),
        })
    }

    /// Labels have a meaning only in their file, so two files can use the same one.
    fn free_label(&mut self, kind: &'static str, label: &str, file: &str) -> String {
        let mut free = label.to_owned();
        while !self.labels.insert((kind, free.clone())) {
            free = format!("{free} ({file})");
        }
        free
    }
}

#[cfg(test)]
mod tests {
    use ring_api::manifest::Node;

    use super::*;

    fn file(name: &str, text: &str) -> LoadedFile {
        let tree = Node::from_yaml(text).unwrap();
        let manifest = Manifest::from_tree(&tree).unwrap();
        LoadedFile {
            name: name.to_owned(),
            manifest: LoadedManifest { manifest, warnings: vec!["check it".to_owned()], ..LoadedManifest::default() },
        }
    }

    const WEB: &str = "namespaces: {shop: }\ndeployments: {web: {name: web, namespace: shop, image: 'w:1', replicas: 2}}";

    #[test]
    fn all_objects_are_in_one_request() {
        let staging = WEB.replace("shop", "staging");
        let single = "name: api\nnamespace: shop\nimage: 'a:1'\n";
        let config = "configs: {c: {name: c, namespace: shop, data: {k: v}}}";
        let files = vec![file("a.yaml", WEB), file("b.yaml", &staging), file("c.yaml", single), file("d.yaml", config)];
        let merged = merge(files).unwrap();
        let names: Vec<_> =
            merged.manifest.deployments.iter().map(|one| format!("{}/{}", one.spec.namespace, one.spec.name)).collect();
        assert_eq!(names, ["shop/web", "staging/web", "shop/api"]);
        assert_eq!(merged.manifest.to_json()["deployments"]["web (b.yaml)"]["replicas"], 2);
        assert_eq!((merged.manifest.namespaces.len(), merged.manifest.configs.len()), (2, 1));
        assert_eq!(merged.warnings[0], "a.yaml: check it");
    }

    #[test]
    fn an_object_in_two_files_is_an_error_that_names_both() {
        let error = merge(vec![file("a.yaml", WEB), file("b.yaml", WEB)]).unwrap_err();
        assert_eq!(error.to_string(), "deployment 'shop/web' is in a.yaml and in b.yaml");
    }

    #[test]
    fn rules_for_several_deployments_apply_to_all_files() {
        let with = |name: &str, other: &str| {
            format!(
                "deployments: {{{name}: {{name: {name}, namespace: n, image: i, kind: job, depends_on: [{{deployment: {other}}}]}}}}"
            )
        };
        let error = merge(vec![file("a.yaml", &with("a", "b")), file("b.yaml", &with("b", "a"))]).unwrap_err();
        assert!(error.to_string().starts_with("2 files together: "), "{error}");
    }

    #[test]
    fn the_errors_of_all_files_are_reported_together() {
        let invalid = |file: &str| {
            let violation = Violation { property_path: "deployments.a".into(), message: "wrong".into(), code: "x".into() };
            Err(CliError::Invalid { file: file.to_owned(), violations: vec![violation] })
        };
        let report = collect(vec![invalid("a.yaml"), Ok(file("c.yaml", WEB)), invalid("b.yaml")]).err().unwrap().report();
        assert_eq!(report.message, "2 files: 2 errors");
        assert_eq!(report.details, ["a.yaml: deployments.a: wrong", "b.yaml: deployments.a: wrong"]);
    }
}
