//! Checks markers of unfinished code, module comments, links of documents, test names in documents, and crates in scripts.

use std::path::{Path, PathBuf};

use crate::architecture::sources::{crates, root, rust_files};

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
    let mut pages = ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"].map(|page| root().join(page)).to_vec();
    collect_pages(&root().join("docs"), &mut pages);
    collect_pages(&root().join("cluster"), &mut pages);
    let manual = root().join("docs").canonicalize().unwrap();
    for page in pages {
        let text = std::fs::read_to_string(&page).unwrap();
        for link in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()).filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            assert!(exists(&target, anchor), "{}: link target {link} does not exist", page.display());
            let is_inside = |path: &Path| path.canonicalize().unwrap().starts_with(&manual);
            assert!(!is_inside(&page) || is_inside(&target), "{}: the site lacks {link}, so only name the file", page.display());
        }
    }
}

#[test]
fn pages_that_the_code_names_exist() {
    for source in rust_files("crates") {
        for rest in source.text.split("docs/").skip(1) {
            let link = rest.split(|c: char| !c.is_ascii_alphanumeric() && !"/-.#".contains(c)).next().unwrap_or_default();
            let Some((name, anchor)) = link.split_once(".md") else { continue };
            let page = root().join(format!("docs/{name}.md"));
            assert!(exists(&page, anchor.trim_matches(['#', '.'])), "{}: docs/{link} does not exist", source.path);
        }
    }
}

/// Returns whether the file exists, and has a heading for the anchor.
fn exists(file: &Path, anchor: &str) -> bool {
    let anchor_of = |heading: &str| {
        let title = heading.trim_start_matches('#').trim().to_lowercase();
        title.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c)).collect::<String>().replace(' ', "-")
    };
    let has_anchor = |text: String| text.lines().filter(|line| line.starts_with('#')).any(|line| anchor_of(line) == anchor);
    if anchor.is_empty() { file.exists() } else { std::fs::read_to_string(file).is_ok_and(has_anchor) }
}

#[test]
fn the_site_has_each_page() {
    let manual = root().join("docs");
    let mut pages = Vec::new();
    collect_pages(&manual, &mut pages);
    let summary = std::fs::read_to_string(manual.join("SUMMARY.md")).unwrap();
    for page in pages.iter().filter_map(|page| page.strip_prefix(&manual).ok()?.to_str()).filter(|page| *page != "SUMMARY.md") {
        assert!(summary.contains(&format!("]({page})")), "add {page} to docs/SUMMARY.md");
    }
}

#[test]
fn the_guides_take_an_hour() {
    let mut pages = Vec::new();
    collect_pages(&root().join("docs/guides"), &mut pages);
    let words: usize = pages.iter().map(|page| std::fs::read_to_string(page).unwrap().split_whitespace().count()).sum();
    assert!(words <= 12_000, "the guides have {words} words: move rare cases to the reference");
}

pub(crate) fn collect_pages(folder: &Path, pages: &mut Vec<PathBuf>) {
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
    collect_pages(&root().join("docs/guides"), &mut pages);
    collect_pages(&root().join("docs/reference"), &mut pages);
    // In the help of `ring release`, a release is that of an application.
    for page in pages.iter().filter(|page| !page.ends_with("upgrade.md") && !page.ends_with("cli.md")) {
        let text = std::fs::read_to_string(page).unwrap().to_lowercase().replace('\n', " ");
        for phrase in ["cluster version", "older release", "earlier release"] {
            assert!(!text.contains(phrase), "{}: move the note with '{phrase}' to CHANGELOG.md", page.display());
        }
    }
}

/// No test of each change runs these scripts, and a release fails only after its long build.
#[test]
fn long_scripts_select_crates_that_exist() {
    let crates = crates();
    for script in ["scripts/release", "scripts/figures"] {
        let text = std::fs::read_to_string(root().join(script)).unwrap().replace("-p ring-", "-pring-");
        let lists = text.split_whitespace().filter_map(|word| word.strip_prefix("-pring-"));
        let names: Vec<_> = lists.flat_map(|list| list.trim_matches(['{', '}']).split(',')).collect();
        assert!(!names.is_empty(), "{script} selects no crate");
        for name in names {
            assert!(
                crates.contains_key(name) || ["orchestrator", "benches"].contains(&name),
                "{script}: ring-{name} is no crate"
            );
        }
    }
}
