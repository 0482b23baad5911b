//! Merges files, and follows their `include` and `extends`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::{discover, document};
use crate::manifest::compose::model::paths::{clean, resolve};
use crate::manifest::compose::model::{File, Item, Report};
use crate::manifest::compose::project::{Project, Source};
use crate::manifest::variables::Variables;

/// Maximum length of a chain of `extends`.
const MAX_EXTENDS: usize = 32;
/// Maximum number of `include` entries in a project.
const MAX_INCLUDES: usize = 200;

pub(super) struct Resolver<'a> {
    project: &'a Project<'a>,
    report: &'a Report,
    /// The files whose `include` is being read.
    including: Vec<PathBuf>,
    includes: usize,
    /// The env files of included projects.
    pub(super) env_files: Vec<Source>,
}

/// The files that `extends` has read, because many services usually extend the same file.
type Bases = BTreeMap<PathBuf, Rc<Item>>;

impl<'a> Resolver<'a> {
    pub(super) const fn new(project: &'a Project<'a>, report: &'a Report) -> Self {
        Self { project, report, including: Vec::new(), includes: 0, env_files: Vec::new() }
    }

    pub(super) fn merge_files(&mut self, files: &[Source], folder: &Path, variables: &Variables) -> Result<Item, String> {
        let (mut merged, mut bases) = (Item::default(), Bases::new());
        for source in files {
            let mut own = self.read(source, folder, variables)?;
            let mut root = own.with(Item::map([]));
            for include in own.remove("include").items() {
                match self.include(include, variables) {
                    Ok(included) => root.merge(included),
                    Err(error) => self.report.reject(include, error),
                }
            }
            root.merge(own);
            let written = root.clone();
            for (name, service) in written["services"].entries() {
                match self.extend(service, &written, variables, &mut bases, 0) {
                    Ok(extended) => *root.entry("services").entry(name) = extended,
                    Err(error) => self.report.reject(&service["extends"], error),
                }
            }
            merged.merge(root);
        }
        merged.apply_resets();
        Ok(merged)
    }

    fn read(&self, source: &Source, folder: &Path, variables: &Variables) -> Result<Item, String> {
        let file = File { name: source.path.clone(), folder: folder.to_owned(), variables: variables.clone() };
        document::read(&source.text, file, self.report)
    }

    fn source(&self, path: &Item) -> Result<Source, String> {
        if path.as_str().contains("://") || path.as_str().starts_with("git@") {
            return Err("ring reads only local files: download the file, and write its path".to_owned());
        }
        discover::source(self.project, &resolve(path))
    }

    fn include(&mut self, include: &Item, outer: &Variables) -> Result<Item, String> {
        let first = resolve(include["path"].items().first().ok_or("the entry names no file: add path")?);
        if self.including.contains(&first) {
            return Err(format!("{} includes itself: remove one include", self.project.spell(&first)));
        }
        self.includes += 1;
        if self.includes > MAX_INCLUDES {
            return Err(format!("the project includes more than {MAX_INCLUDES} files: join some of them"));
        }
        let directory = &include["project_directory"];
        let folder = if directory.is_empty() { clean(&first.join("..")) } else { resolve(directory) };
        let sources = |key: &str| include[key].children().map(|path| self.source(path)).collect::<Result<Vec<_>, _>>();
        let (files, mut env_files) = (sources("path")?, sources("env_file")?);
        if env_files.is_empty() {
            env_files = discover::default_env_file(self.project, &folder)?;
        }
        let variables = discover::read_env_files(&env_files, outer)?.visible;
        self.including.push(first);
        let included = self.merge_files(&files, &folder, &variables);
        self.including.pop();
        self.env_files.extend(env_files);
        included
    }

    /// A service of the file `root`, merged over the services that it extends.
    fn extend(
        &self,
        service: &Item,
        root: &Item,
        variables: &Variables,
        bases: &mut Bases,
        depth: usize,
    ) -> Result<Item, String> {
        let mut own = service.clone();
        let extends = own.remove("extends");
        if extends.is_null() {
            return Ok(own);
        }
        if depth == MAX_EXTENDS {
            return Err(format!("the services extend each other in a cycle, or over {MAX_EXTENDS} times: remove one extends"));
        }
        let path = (!extends["file"].is_empty()).then(|| resolve(&extends["file"]));
        if let Some(path) = path.as_ref().filter(|path| !bases.contains_key(*path)) {
            let base = self.read(&self.source(&extends["file"])?, &clean(&path.join("..")), variables)?;
            bases.insert(path.clone(), Rc::new(base));
        }
        let other = path.and_then(|path| bases.get(&path).cloned());
        let (root, name) = (other.as_deref().unwrap_or(root), extends["service"].as_str());
        let base = root["services"].find(name).ok_or_else(|| format!("the service '{name}' does not exist: correct the name"))?;
        let mut extended = service.with(self.extend(base, root, variables, bases, depth + 1)?);
        extended.apply_resets();
        let tag = own.tag.take();
        extended.merge(own);
        Ok(Item { tag, ..extended })
    }
}
