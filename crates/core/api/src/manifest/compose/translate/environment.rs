//! Environment variables and labels, with their files.

use std::collections::{BTreeMap, BTreeSet};

use super::context::{Context, Service};
use crate::manifest::compose::model::paths::resolve;
use crate::manifest::compose::model::{Data, Item, Rank, Text};
use crate::manifest::variables::{EnvReader, Variables, expand};

type Values = BTreeMap<String, String>;

/// Returns the names whose value is absent or has lost a part, because a variable has no value.
pub(super) fn translate(cx: &Context<'_>, service: &Service<'_>, out: &mut Item) -> BTreeSet<String> {
    let written = &service["environment"];
    let own = with_inherited(cx, written);
    let variables = service.item.file().map_or(&cx.merged.variables, |file| &file.variables);
    let lacks_value = |(name, value): &(&str, &Item)| match value.text() {
        Some(text) => text.lacks_value(),
        None => variables.get(name).is_none() || variables.incomplete.contains(*name),
    };
    let mut unset: BTreeSet<_> = written.entries().filter(lacks_value).map(|(name, _)| name.to_owned()).collect();
    let mut own_values = Variables::from_pairs(own.entries().map(|(name, value)| (name, value.as_str())));
    own_values.incomplete = unset.iter().filter(|name| own.find(name).is_some()).cloned().collect();
    let known = own_values.clone().overridden_by(variables.clone());
    let mut reader = EnvReader::new(&known);
    for file in service["env_file"].children() {
        if let Err(error) = read_file(cx, file, &mut reader) {
            cx.report.reject(file, error);
        }
    }
    for name in reader.incomplete.iter().filter(|name| written.find(name).is_none()) {
        cx.report.incomplete_value(&service["env_file"], name);
        unset.insert(name.clone());
    }
    // A name without a value also removes the value of a file.
    let from_files: Values = reader.assignments.into_iter().filter(|(name, _)| written.find(name).is_none()).collect();
    unset.extend(reader.absent.into_iter().filter(|name| written.find(name).is_none() && !from_files.contains_key(name)));
    if cx.keep_variables {
        report_hidden(cx, service, Variables::from_pairs(from_files.clone()).overridden_by(own_values));
        refer_to_files(cx, service, &own, &from_files, out);
        out.set("environment", own);
    } else {
        out.set("environment", below(&own, from_files, Text::from_outside));
    }
    out.set("labels", labels(cx, service, variables));
    unset
}

/// In the commands of a manifest, the variables of the deployment hide those of the workstation.
fn report_hidden(cx: &Context<'_>, service: &Service<'_>, own: Variables) {
    let outer = &cx.merged.manifest_variables;
    let inner = outer.clone().overridden_by(own);
    for item in [&service["command"], &service["entrypoint"], &service["healthcheck"]["test"]].into_iter().flat_map(Item::scalars)
    {
        let template = item.text().map_or_default(Text::template);
        if expand(&template, &inner) != expand(&template, outer) {
            let reason = "a manifest takes a variable of this command from the environment of the service, which has another \
                          value: rename one of the two variables";
            cx.report.warn(Rank::Value, item, reason);
        }
    }
}

/// A name without a value takes that of the variable, and is absent if the variable has none.
pub(super) fn with_inherited(cx: &Context<'_>, pairs: &Item) -> Item {
    let mut found = Vec::new();
    for (name, value) in pairs.entries() {
        match value.text().cloned().or_else(|| value.variable(name)) {
            Some(text) => found.push((name.to_owned(), value.with(text))),
            None if cx.keep_variables => {
                let reason = "the manifest omits names without a value: if you need {}, set the variable and convert again";
                cx.report.warn_about(Rank::Value, value, name, reason);
            }
            None => {}
        }
    }
    pairs.with(Data::Map(found))
}

/// The file is optional, and does not exist.
pub(super) fn is_skipped(cx: &Context<'_>, file: &Item) -> bool {
    file["required"].is_false() && !cx.project.exists(&resolve(file["path"].or(file)))
}

fn read_file(cx: &Context<'_>, file: &Item, reader: &mut EnvReader<'_>) -> Result<(), String> {
    if is_skipped(cx, file) {
        return Ok(());
    }
    let path = resolve(file["path"].or(file));
    let text = cx.project.read_text(&path)?;
    let read = match file["format"].as_str() {
        "" => reader.read(&text),
        "raw" => reader.read_raw(&text),
        _ => return Err("the format is unknown: write raw, or remove it".to_owned()),
    };
    read.map_err(|error| format!("{}: {error}", cx.project.spell(&path)))
}

/// Adds the values that `pairs` does not set.
fn below(pairs: &Item, values: Values, text: fn(&str) -> Text) -> Item {
    let added =
        values.into_iter().filter(|(name, _)| pairs.find(name).is_none()).map(|(name, value)| (name, text(&value).into()));
    let own = pairs.entries().map(|(name, value)| (name.to_owned(), value.with(value.text().cloned().unwrap_or_default())));
    pairs.with(Data::Map(added.chain(own).collect()))
}

fn refer_to_files(cx: &Context<'_>, service: &Service<'_>, own: &Item, expected: &Values, out: &mut Item) {
    let files = &service["env_file"];
    let reference = |file: &Item| {
        let (mut long, path) = (file.clone(), cx.project.manifest_path(&file["path"]));
        if file["path"].text().is_some_and(Text::has_variable) && !path.text().is_some_and(Text::has_variable) {
            let reason = "the manifest always reads the env file {}: if its variable must select it, write the variable again";
            cx.report.warn_about(Rank::Value, file, path.as_str(), reason);
        }
        long.set("path", &path);
        if long.entries().count() == 1 { path } else { long }
    };
    out.set("env_file", files.children().map(reference).collect::<Item>());
    // The files of a manifest cannot refer to `environment`, and it cannot remove their values.
    let mut actual = Values::new();
    for file in files.children() {
        let known = Variables::from_pairs(actual.clone()).overridden_by(cx.merged.manifest_variables.clone());
        let mut reader = EnvReader::new(&known);
        if read_file(cx, file, &mut reader).is_ok() {
            actual.extend(reader.assignments);
        }
    }
    for (name, _) in actual.iter().filter(|(name, value)| own.find(name).is_none() && expected.get(*name) != Some(value)) {
        let reason = "a manifest gives {} another value than Compose: write the final value into the env file";
        cx.report.warn_about(Rank::Value, files, name, reason);
    }
}

fn labels(cx: &Context<'_>, service: &Service<'_>, variables: &Variables) -> Item {
    // A stored manifest contains these labels, so they must not get the values of variables.
    let none = Variables::default();
    let mut reader = EnvReader::new(if cx.keep_variables { &none } else { variables });
    for file in service["label_file"].children() {
        if let Err(error) = read_file(cx, file, &mut reader) {
            cx.report.reject(file, error);
        }
    }
    for name in &reader.incomplete {
        cx.report.warn_about(Rank::Value, &service["label_file"], name, "a variable in {} is empty: move the label to labels");
    }
    below(&service["labels"], reader.assignments.into_iter().collect(), |value| value.into())
}
