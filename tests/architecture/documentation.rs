//! Checks markers of unfinished code, module comments, links of documents and test names in documents.

use crate::architecture::sources::{root, rust_files};

#[test]
fn sources_have_no_unfinished_work_markers() {
    let words = [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("unimple", "mented!"), concat!("to", "do!(")];
    for source in rust_files("crates").into_iter().chain(rust_files("tests")) {
        for (i, text) in source.text.lines().enumerate() {
            let found = words.iter().find(|word| text.contains(**word));
            assert!(found.is_none(), "{}:{} contains {}: finish the code", source.path, i + 1, found.unwrap());
        }
    }
}

#[test]
fn every_module_is_documented() {
    for source in rust_files("crates").into_iter().filter(|s| s.path.contains("/src/")) {
        assert!(source.text.starts_with("//!"), "{} must start with a module comment (`//!`)", source.path);
    }
}

#[test]
fn links_between_documents_have_targets() {
    let mut pages = vec![root().join("README.md")];
    collect_pages(&root().join("docs"), &mut pages);
    collect_pages(&root().join("cluster"), &mut pages);
    for page in pages {
        let text = std::fs::read_to_string(&page).unwrap();
        for target in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            let file = target.split('#').next().unwrap_or_default();
            if file.is_empty() || file.contains("://") {
                continue;
            }
            assert!(page.parent().unwrap().join(file).exists(), "{}: link target {target} does not exist", page.display());
        }
    }
}

pub(crate) fn collect_pages(folder: &std::path::Path, pages: &mut Vec<std::path::PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            collect_pages(&path, pages);
        } else if path.extension().is_some_and(|e| e == "md") {
            pages.push(path);
        }
    }
}

#[test]
fn every_test_in_the_fault_table_exists() {
    let page = std::fs::read_to_string(root().join("docs/reference/faults.md")).unwrap();
    let sources: Vec<_> = rust_files("crates").into_iter().chain(rust_files("tests")).collect();
    let mut named = 0;
    let is_name =
        |text: &&str| text.contains('_') && text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_');
    for name in page.split('`').skip(1).step_by(2).filter(is_name).filter(|name| name.len() > 20) {
        named += 1;
        let start = format!("fn {name}(");
        assert!(sources.iter().any(|source| source.text.contains(&start)), "docs/reference/faults.md: no test is named {name}");
    }
    assert!(named > 30, "docs/reference/faults.md names only {named} tests");
}

#[test]
fn the_readme_shows_the_manifest_that_it_applies() {
    let read = |path: &str| std::fs::read_to_string(root().join(path)).unwrap();
    let block = format!("```yaml\n{}```", read("cluster/manifests/hello.yaml"));
    assert!(read("README.md").contains(&block), "README.md differs from cluster/manifests/hello.yaml");
}

#[test]
fn only_the_upgrade_guide_describes_older_releases() {
    let mut pages = Vec::new();
    collect_pages(&root().join("docs/how-to"), &mut pages);
    for page in pages.iter().filter(|page| !page.ends_with("upgrade.md")) {
        let text = std::fs::read_to_string(page).unwrap().to_lowercase().replace('\n', " ");
        for phrase in ["cluster version", "older release", "earlier release"] {
            assert!(!text.contains(phrase), "{}: move the note with '{phrase}' to reference/versions.md", page.display());
        }
    }
}
