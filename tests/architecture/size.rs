//! Limits the size of files and functions. Longer ones are in a list with their size, and the list may only shrink.

use std::collections::BTreeMap;

use syn::visit::Visit;

use crate::architecture::sources::{root, rust_files};

const MAX_FILE: usize = 500;
const MAX_FUNCTION: usize = 70;

/// Returns the allowed sizes. A line has `path` or `path::function`, white space and the number of lines. The reason is a comment
/// in the code.
fn allowed_sizes() -> BTreeMap<String, usize> {
    let text = std::fs::read_to_string(root().join("tests/architecture/size-exceptions.txt")).unwrap();
    let lines = text.lines().filter(|l| !l.starts_with('#') && !l.trim().is_empty());
    lines
        .map(|line| {
            let (what, size) = line.rsplit_once(' ').unwrap_or_else(|| panic!("invalid exception: {line}"));
            (what.trim().to_owned(), size.parse().unwrap())
        })
        .collect()
}

struct FunctionSizes<'a> {
    path: &'a str,
    found: Vec<(String, usize)>,
}

impl FunctionSizes<'_> {
    fn record_size(&mut self, name: &syn::Ident, block: &syn::Block) {
        // `block.span()` would convert the whole block to tokens again.
        let span = block.brace_token.span.join();
        let lines = span.end().line - span.start().line + 1;
        self.found.push((format!("{}::{name}", self.path), lines));
    }
}

impl<'ast> Visit<'ast> for FunctionSizes<'_> {
    fn visit_item_fn(&mut self, item: &'ast syn::ItemFn) {
        self.record_size(&item.sig.ident, &item.block);
        syn::visit::visit_item_fn(self, item);
    }

    fn visit_impl_item_fn(&mut self, item: &'ast syn::ImplItemFn) {
        self.record_size(&item.sig.ident, &item.block);
        syn::visit::visit_impl_item_fn(self, item);
    }
}

#[test]
fn files_and_functions_stay_small() {
    let allowed = allowed_sizes();
    let mut too_long = BTreeMap::new();
    for source in rust_files("crates").into_iter().chain(rust_files("tests")) {
        let lines = source.text.lines().count();
        if lines > MAX_FILE {
            too_long.insert(source.path.clone(), lines);
        }
        let file = syn::parse_file(&source.text).unwrap_or_else(|e| panic!("{}: {e}", source.path));
        let mut functions = FunctionSizes { path: &source.path, found: Vec::new() };
        functions.visit_file(&file);
        too_long.extend(functions.found.into_iter().filter(|(_, lines)| *lines > MAX_FUNCTION));
    }
    let mut errors = Vec::new();
    for (what, lines) in &too_long {
        match allowed.get(what) {
            None => errors.push(format!("{what} has {lines} lines: split it")),
            Some(limit) if lines > limit => errors.push(format!("{what} grew from {limit} to {lines} lines")),
            Some(_) => {}
        }
    }
    errors.extend(
        allowed
            .keys()
            .filter(|what| !too_long.contains_key(*what))
            .map(|what| format!("{what} is small now: remove the exception")),
    );
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}
