//! Checks that the files of some folders do not import each other in a circle. Test code is exempt.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use proc_macro2::{TokenStream, TokenTree};
use syn::visit::Visit;
use syn::{Attribute, Item, UseTree};

use crate::architecture::sources::{Source, rust_files};

/// The sources of a crate, and the part of them that must have no circle.
const CHECKED: [(&str, &str); 5] = [
    ("crates/host/agent/src", "crates/host/agent/src"),
    ("crates/control/dispatcher/src", "crates/control/dispatcher/src"),
    ("crates/client/cli/src", "crates/client/cli/src"),
    ("crates/core/config/src", "crates/core/config/src"),
    ("crates/core/api/src", "crates/core/api/src/manifest"),
];

/// Longest chain of re-exports. It also ends the search for `use name::name` of another crate, which refers to itself.
const MAX_RE_EXPORTS: usize = 8;

type ItemPath = Vec<String>;

/// The paths that one file mentions.
#[derive(Default)]
struct Module {
    file: String,
    /// The names that `use` introduces.
    imports: BTreeMap<String, ItemPath>,
    mentions: Vec<ItemPath>,
    test_modules: Vec<String>,
}

impl Module {
    fn add_use(&mut self, prefix: &[String], tree: &UseTree) {
        let with = |name: String| if name == "self" && !prefix.is_empty() { prefix.to_vec() } else { [prefix, &[name]].concat() };
        let (path, alias) = match tree {
            UseTree::Path(path) => return self.add_use(&with(path.ident.to_string()), &path.tree),
            UseTree::Group(group) => return group.items.iter().for_each(|item| self.add_use(prefix, item)),
            UseTree::Glob(_) => (with("*".to_owned()), None),
            UseTree::Name(name) => (with(name.ident.to_string()), None),
            UseTree::Rename(rename) => (with(rename.ident.to_string()), Some(rename.rename.to_string())),
        };
        // `pub(crate) use name;` only exports a macro of this file.
        if path.len() > 1 {
            self.imports.insert(alias.unwrap_or_else(|| path[path.len() - 1].clone()), path.clone());
            self.mentions.push(path);
        }
    }

    /// Finds `a::b` in the arguments of macros and attributes, which `syn` does not parse.
    fn add_tokens(&mut self, tokens: TokenStream) {
        let mut path = ItemPath::new();
        let mut colons = 0;
        for token in tokens {
            match token {
                TokenTree::Punct(punct) if punct.as_char() == ':' => {
                    colons += 1;
                    continue;
                }
                TokenTree::Ident(name) if colons == 2 => path.push(name.to_string()),
                TokenTree::Ident(name) => self.mentions.push(std::mem::replace(&mut path, vec![name.to_string()])),
                TokenTree::Group(group) => self.add_tokens(group.stream()),
                TokenTree::Punct(_) | TokenTree::Literal(_) => self.mentions.push(std::mem::take(&mut path)),
            }
            colons = 0;
        }
        self.mentions.push(path);
    }
}

fn is_test(attributes: &[Attribute]) -> bool {
    let lists = attributes.iter().filter_map(|attribute| attribute.meta.require_list().ok());
    lists.filter(|list| list.path.is_ident("cfg")).any(|list| list.tokens.to_string() == "test")
}

impl<'ast> Visit<'ast> for Module {
    fn visit_item(&mut self, item: &'ast Item) {
        match item {
            Item::Mod(module) if is_test(&module.attrs) => self.test_modules.push(module.ident.to_string()),
            Item::Use(import) if is_test(&import.attrs) => {}
            Item::Use(import) => self.add_use(&[], &import.tree),
            _ => syn::visit::visit_item(self, item),
        }
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        self.mentions.push(path.segments.iter().map(|segment| segment.ident.to_string()).collect());
        syn::visit::visit_path(self, path);
    }

    fn visit_macro(&mut self, call: &'ast syn::Macro) {
        self.visit_path(&call.path);
        self.add_tokens(call.tokens.clone());
    }

    fn visit_meta_list(&mut self, list: &'ast syn::MetaList) {
        self.add_tokens(list.tokens.clone());
    }
}

/// The files of a crate, by the paths of their modules.
struct Modules(BTreeMap<ItemPath, Module>);

impl Modules {
    fn parse(folder: &str, sources: &[Source]) -> Self {
        let mut modules = BTreeMap::new();
        for source in sources {
            let parts = source.path[folder.len() + 1..].trim_end_matches(".rs").split('/');
            let path: ItemPath = parts.filter(|part| !matches!(*part, "mod" | "lib")).map(str::to_owned).collect();
            let mut module = Module { file: source.path.clone(), ..Module::default() };
            module.visit_file(&syn::parse_file(&source.text).unwrap_or_else(|error| panic!("{}: {error}", source.path)));
            modules.insert(path, module);
        }
        let mut tests = Vec::new();
        for (path, module) in &modules {
            tests.extend(module.test_modules.iter().map(|name| [path.as_slice(), std::slice::from_ref(name)].concat()));
        }
        modules.retain(|path, _| !tests.iter().any(|test| path.starts_with(test)));
        Self(modules)
    }

    /// The file that defines an item. `None` for a whole module: only the items that a file takes from it count.
    /// An item of another crate has no import that leads anywhere, so the search ends without a file.
    fn defining_file(&self, from: &[String], path: &[String], re_exports: usize) -> Option<&str> {
        let mut at = from.to_vec();
        for (position, name) in path.iter().enumerate() {
            let child = [at.as_slice(), std::slice::from_ref(name)].concat();
            match name.as_str() {
                "crate" => at.clear(),
                "super" => drop(at.pop()),
                "self" => {}
                _ if self.0.contains_key(&child) => at = child,
                _ => {
                    let module = self.0.get(&at)?;
                    let Some(import) = module.imports.get(name).filter(|_| name != "*") else {
                        return (position > 0).then_some(module.file.as_str());
                    };
                    let complete = [import.as_slice(), &path[position + 1..]].concat();
                    return self.defining_file(&at, &complete, re_exports.checked_sub(1)?);
                }
            }
        }
        None
    }

    /// One shortest circle for each group of files below `folder`.
    fn circles(&self, folder: &str) -> Vec<String> {
        let mut imports: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for (path, module) in self.0.iter().filter(|(_, module)| module.file.starts_with(folder)) {
            let files = module.mentions.iter().filter_map(|mention| self.defining_file(path, mention, MAX_RE_EXPORTS));
            imports.insert(&module.file, files.filter(|file| *file != module.file).collect());
        }
        let mut circles: Vec<Vec<&str>> = Vec::new();
        for file in imports.keys() {
            if !circles.iter().any(|circle| circle.contains(file)) {
                circles.extend(shortest_circle(&imports, file));
            }
        }
        circles.iter().map(|circle| circle.join(" -> ")).collect()
    }
}

fn shortest_circle<'a>(imports: &BTreeMap<&'a str, BTreeSet<&'a str>>, start: &'a str) -> Option<Vec<&'a str>> {
    let mut seen = BTreeSet::new();
    let mut routes = VecDeque::from([vec![start]]);
    while let Some(route) = routes.pop_front() {
        for &next in imports.get(route[route.len() - 1]).into_iter().flatten() {
            let longer = [route.as_slice(), &[next]].concat();
            if next == start {
                return Some(longer);
            }
            if seen.insert(next) {
                routes.push_back(longer);
            }
        }
    }
    None
}

#[test]
fn files_do_not_import_each_other_in_a_circle() {
    let circles = CHECKED.map(|(sources, folder)| Modules::parse(sources, &rust_files(sources)).circles(folder)).concat();
    assert!(circles.is_empty(), "move the shared items to a file that imports none of these:\n{}", circles.join("\n"));
}

#[test]
fn every_form_of_an_import_is_found() {
    let circles = |child: &str| {
        let files = [
            ("lib.rs", "mod a; pub use a::Parent;"),
            ("a/mod.rs", "mod b; mod c; #[cfg(test)] mod tests; use b::Child; pub use c::Shared; pub struct Parent(Child);"),
            ("a/b.rs", child),
            ("a/c.rs", "pub struct Shared;"),
            ("a/tests.rs", "use super::*;"),
        ];
        Modules::parse("s", &files.map(|(path, text)| Source { path: format!("s/{path}"), text: text.to_owned() })).circles("s")
    };
    for child in [
        "use super::Parent;",
        "use super::*;",
        "use crate::{Parent as Renamed};",
        "use crate::a::{self}; fn f(_: a::Parent) {}",
        "fn f() { assert!(crate::a::Parent::is_valid()); }",
        "#[arg(value_parser = super::parse)] struct Child;",
    ] {
        assert_eq!(circles(child), ["s/a/b.rs -> s/a/mod.rs -> s/a/b.rs"], "{child}");
    }
    for child in ["use super::Shared;", "use other::other; pub(super) struct Child;", "#[cfg(test)] mod t { use crate::Parent; }"]
    {
        assert!(circles(child).is_empty(), "{child}");
    }
}
