//! Tests that the JSON schema accepts all manifests of this repository, and finds common mistakes.

use std::path::{Path, PathBuf};

use crate::validator::Schema;

fn files(folder: &Path, extension: &str, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files(&path, extension, found);
        } else if path.extension().is_some_and(|e| e == extension) {
            found.push(path);
        }
    }
}

fn files_of(folders: &[&str], extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    for folder in folders {
        files(&root.join(folder), extension, &mut found);
    }
    found
}

/// The complete manifests in the code blocks of a document.
fn manifests(page: &str) -> Vec<String> {
    let blocks = page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
    let is_manifest = |text: &str| {
        let has = |keys: &[&str]| text.lines().any(|line| keys.iter().any(|key| line.starts_with(key)));
        has(&["deployments:", "configs:", "namespaces:"]) && !has(&["services:"])
    };
    blocks.filter(|text| is_manifest(text)).map(str::to_owned).collect()
}

#[test]
fn every_manifest_of_the_documentation_and_the_examples_is_valid() {
    let schema = Schema::new();
    let mut count = 0;
    for path in files_of(&["cluster/manifests"], "yaml") {
        assert_eq!(schema.errors(&std::fs::read_to_string(&path).unwrap()), [""; 0], "{}", path.display());
        count += 1;
    }
    for path in files_of(&["docs", "cluster"], "md") {
        for text in manifests(&std::fs::read_to_string(&path).unwrap()) {
            assert_eq!(schema.errors(&text), [""; 0], "{}: {text}", path.display());
            count += 1;
        }
    }
    assert!(count > 20, "only {count} manifests");
}

#[test]
fn mistakes_are_found() {
    let schema = Schema::new();
    for text in [
        "deployments: {a: {imgae: x}}",
        "deployments: {a: {image: x, runtime: dokcer}}",
        "deployments: {a: {image: x, replicas: many}}",
        "deployments: {a: {image: x, stop_grace: 10}}",
        "deployments: {a: {image: x, ports: [{published: 80}]}}",
        "image: x",
        "configs: {a: {name: a}}",
    ] {
        assert!(!schema.errors(text).is_empty(), "{text}");
    }
    assert_eq!(schema.errors("name: a\nimage: x\nreplicas: $COUNT\nruntime: ${RUNTIME:-docker}\nx-note: 1\n"), [""; 0]);
}
