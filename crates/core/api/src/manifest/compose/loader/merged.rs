//! Determines the name, the variables and the active services of a project.

use std::path::Path;

use ring_types::Name;

use super::keys::{Form, SERVICE};
use super::normalize::report_unsupported;
use super::references::Resolver;
use super::{discover, document};
use crate::MAX_BODY;
use crate::manifest::compose::model::paths::clean;
use crate::manifest::compose::model::{Item, Report, Text, mentions};
use crate::manifest::compose::project::{NameOrigin, Options, Project, Source, reduced_name};
use crate::manifest::defaults::Defaults;
use crate::manifest::syntax::MAX_DEPLOYMENTS;
use crate::manifest::variables::Variables;

/// A project after all merges.
pub(crate) struct Merged {
    pub(crate) root: Item,
    pub(crate) name: Name,
    pub(crate) name_origin: NameOrigin,
    pub(crate) namespace: Name,
    pub(crate) files: Vec<String>,
    pub(crate) inactive: Vec<String>,
    pub(crate) variables: Variables,
    /// An env file refers to `PWD`, so other variables can contain the folder of the project.
    pub(crate) derives_from_pwd: bool,
    /// The env files that a stored manifest needs for its variables.
    pub(crate) env_files: Vec<String>,
    /// The variables of a stored manifest. Unlike included files, all its parts have the same ones.
    pub(crate) manifest_variables: Variables,
}

impl Merged {
    pub(crate) fn active(&self) -> impl Iterator<Item = (&str, &Item)> {
        self.root["services"].entries().filter(|(name, _)| !self.inactive.iter().any(|other| other == name))
    }
}

pub(crate) fn load(project: &Project<'_>, options: &Options, report: &Report) -> Result<Merged, String> {
    let folder = clean(project.folder);
    // A file with `${PWD}` expects that Compose runs in its folder.
    let environment = options.environment.clone().overridden_by(Variables::from_pairs([("PWD", folder.to_string_lossy())]));
    let env_files =
        if options.env_files.is_empty() { discover::default_env_file(project, &folder) } else { Ok(options.env_files.clone()) };
    let read = env_files.clone().and_then(|files| discover::read_env_files(&files, &environment));
    let variables = read.as_ref().map_or(&environment, |reader| &reader.visible).clone();
    let (files, folder) = discover::files(project, &options.files, &variables)?;
    let named = project_name(&files, &folder, &variables, options.namespace.as_ref());
    // A wrong name would select the deployments of another project. A conversion changes nothing, so it can continue.
    let doubt = read.as_ref().err().or(named.as_ref().err()).cloned();
    if let Some(doubt) = doubt.clone().filter(|_| !options.keep_variables) {
        return Err(doubt);
    }
    let (name, name_origin) = named.unwrap_or_else(|_| (Defaults::default().namespace, NameOrigin::Folder));
    let variables = variables.overridden_by(Variables::from_pairs([("COMPOSE_PROJECT_NAME", name.as_str())]));
    // `COMPOSE_FILE` can lead to another folder. Its `.env` adds variables, but must not rename a deployed project.
    let has_moved = options.env_files.is_empty() && folder != clean(project.folder);
    let further_files = if has_moved { discover::default_env_file(project, &folder)? } else { Vec::new() };
    let further = discover::read_env_files(&further_files, &variables)?;
    let variables = further.visible;
    let mut resolver = Resolver::new(project, report);
    let root = resolver.merge_files(&files, &folder, &variables)?;
    check_services(&root, &files[0], report)?;
    if let Some(name) = options.services.iter().find(|name| root["services"].find(name).is_none()) {
        let names = root["services"].entries().map(|(name, _)| name).take(20).collect::<Vec<_>>().join(", ");
        return Err(format!("'{name}' is neither a file nor a service of {}: name one of {names}", files[0].path));
    }
    if let Some(doubt) = doubt {
        report.reject(&root["services"], doubt);
    }
    for name in &variables.incomplete {
        report.incomplete_value(&root["services"], name);
    }
    let (mut all_env_files, env_files) = (resolver.env_files, [further_files, env_files.unwrap_or_default()].concat());
    all_env_files.retain(|included| env_files.iter().all(|own| own.path != included.path));
    all_env_files.extend(env_files);
    let stored = discover::read_env_files(&all_env_files, &environment).map_or_default(|reader| reader.visible);
    let merged = Merged {
        inactive: inactive_services(&root, (project.profiles, &options.services), &variables),
        root,
        namespace: options.namespace.clone().unwrap_or_else(|| name.clone()),
        name,
        name_origin,
        files: files.into_iter().map(|file| file.path).collect(),
        variables: stored.clone().overridden_by(variables),
        derives_from_pwd: all_env_files.iter().any(|file| mentions(&file.text, "PWD")),
        env_files: all_env_files.into_iter().map(|file| file.path).collect(),
        manifest_variables: stored,
    };
    report_active(&merged, report);
    Ok(merged)
}

fn project_name(
    files: &[Source],
    folder: &Path,
    variables: &Variables,
    namespace: Option<&Name>,
) -> Result<(Name, NameOrigin), String> {
    let mut chosen = variables.get("COMPOSE_PROJECT_NAME").unwrap_or_default().to_owned();
    let mut origin = NameOrigin::Variable;
    if chosen.is_empty()
        && let Some((file, written)) = files.iter().rev().find_map(|file| Some((file, document::written_name(&file.text)?)))
    {
        let (text, errors) = Text::interpolate(&written, variables, &mut { MAX_BODY });
        if let Some(error) = errors.first() {
            return Err(format!("{}: name: {error}", file.path));
        }
        chosen.push_str(text.as_str());
        if chosen == written {
            origin = NameOrigin::File;
        }
    }
    if chosen.is_empty() {
        origin = NameOrigin::Folder;
        chosen.push_str(&folder.file_name().unwrap_or_default().to_string_lossy());
    }
    let name = Name::new(&reduced_name(&chosen)).ok().or_else(|| namespace.cloned());
    let invalid = || format!("'{chosen}' gives no project name: add name with 1 to 100 ASCII letters and digits to the file");
    Ok((name.ok_or_else(invalid)?, origin))
}

fn check_services(root: &Item, first: &Source, report: &Report) -> Result<(), String> {
    if root["services"].entries().count() > MAX_DEPLOYMENTS {
        return Err(format!("{}: the project has more than {MAX_DEPLOYMENTS} services: split it", first.path));
    }
    if root["services"].is_map() {
        return Ok(());
    }
    // A failed include is the better explanation.
    let cause = report.finish().0.into_iter().find(|error| error.path.starts_with("include"));
    Err(cause.map_or_else(|| format!("{}: this file is not a Compose file: it has no services", first.path), |e| e.to_string()))
}

fn inactive_services(root: &Item, (chosen, named): (&[String], &[String]), variables: &Variables) -> Vec<String> {
    let mut profiles: Vec<_> = if chosen.is_empty() {
        variables.get("COMPOSE_PROFILES").unwrap_or_default().split(',').map(str::trim).collect()
    } else {
        chosen.iter().map(String::as_str).collect()
    };
    profiles.extend(named.iter().flat_map(|name| root["services"][name.as_str()]["profiles"].children()).map(Item::as_str));
    let is_active = |own: &Item| {
        own.is_empty() || profiles.contains(&"*") || own.children().any(|profile| profiles.contains(&profile.as_str()))
    };
    root["services"].entries().filter(|(_, service)| !is_active(&service["profiles"])).map(|(name, _)| name.to_owned()).collect()
}

fn report_active(merged: &Merged, report: &Report) {
    if merged.active().next().is_none() {
        report.reject(&merged.root["services"], "no service is active: add one, or select a profile with --profile NAME");
    }
    for (_, service) in merged.active() {
        report_unsupported(service, Form::Section(SERVICE), report);
    }
    let other_sections = merged.root.entries().filter(|(key, _)| *key != "services");
    for item in merged.active().chain(other_sections).flat_map(|(_, item)| item.scalars()) {
        for name in item.text().into_iter().flat_map(Text::unset) {
            report.unset_variable(item, name);
        }
    }
}
