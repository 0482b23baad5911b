//! Checks a tree against the table of keys, and replaces short forms so that files can be merged.

use super::keys::{Form, Keys, form_of, names};
use crate::manifest::compose::model::{Data, Item, Report, Tag, Text, scalars};
use crate::manifest::syntax::documents::is_extension;
use crate::manifest::syntax::truncate;
use crate::manifest::table::nearest;

/// A value of the wrong form is reported and removed.
pub(super) fn normalize(item: &mut Item, form: Form, report: &Report) {
    if item.tag == Some(Tag::Reset) {
        item.data = Data::Null;
    }
    if item.is_null() {
        return;
    }
    if let Some(long) = long_form(item, form) {
        item.data = long.data;
    }
    let is_scalar = |item: &Item| item.text().is_some();
    let expected = match form {
        Form::Scalar if !is_scalar(item) => "one value, in quotes if it contains ': '",
        Form::Flag if !item.is_true() && !item.is_false() && !item.is_empty() => "true or false",
        Form::Words if item.is_map() || !item.children().all(is_scalar) => "a text or a list of texts",
        Form::Pairs if !item.is_map() || !item.children().all(|value| is_scalar(value) || value.is_null()) => {
            "a map of texts, or a list of NAME=value"
        }
        Form::Short("", _) if is_scalar(item) => return,
        Form::Section(_) | Form::Short(..) | Form::Named(_) if !item.is_map() => "a map",
        _ => return normalize_children(item, form, report),
    };
    report.reject(item, format!("the value has the wrong form: write {expected}"));
    item.data = Data::Null;
}

fn normalize_children(item: &mut Item, form: Form, report: &Report) {
    match (form, &mut item.data) {
        (Form::List(inner), Data::List(items)) => items.retain_mut(|item| {
            normalize(item, *inner, report);
            !item.is_null()
        }),
        (Form::Named(keys), Data::Map(entries)) => {
            for (_, item) in entries {
                normalize(item, Form::Section(keys), report);
            }
        }
        (Form::Section(keys) | Form::Short(_, keys), Data::Map(entries)) => {
            entries.retain_mut(|(key, item)| normalize_entry(keys, key, item, report));
        }
        _ => {}
    }
}

/// Returns false for an unknown key.
fn normalize_entry(keys: Keys, key: &str, item: &mut Item, report: &Report) -> bool {
    if let Some(form) = form_of(keys, key) {
        normalize(item, form, report);
        return true;
    }
    if key == "x-ring" {
        report.reject(item, "x-ring has no meaning here: write it in a service, in a volume or at the top level");
    } else if !is_extension(key) {
        let known: Vec<_> = names(keys).map(|(name, _)| name).collect();
        let next =
            nearest(key, &known).map_or_else(|| "remove it, or check its indentation".to_owned(), |key| format!("write {key}"));
        report.reject(item, format!("unknown key '{}': {next}", truncate(key)));
    }
    false
}

fn long_form(item: &Item, form: Form) -> Option<Item> {
    let is_below = |names: &[&str]| item.keys().last().is_some_and(|key| names.contains(&key.as_str()));
    let mut map = Item::map([]);
    match (form, &item.data) {
        (Form::Flag, _) if !matches!(item.as_str(), "true" | "false") && (item.is_true() || item.is_false()) => {
            return Some(Item::plain(item.is_true()));
        }
        (Form::List(_), Data::List(_)) => return None,
        (Form::List(_), Data::Map(_)) if is_below(&["extra_hosts", "ssh"]) => return Some(assignments(item)),
        (Form::List(_), _) => return Some(Item::from_iter([item])),
        (Form::Short(key, _), Data::Plain(_) | Data::Text(_)) if !key.is_empty() => *map.entry(key) = item.clone(),
        (Form::Named(_), Data::List(names)) => {
            for name in names {
                let condition = is_below(&["depends_on"]).then(|| ("condition", name.with("service_started")));
                *map.entry(name.text()?.as_str()) = name.with(Item::map(condition));
            }
        }
        (Form::Pairs, Data::List(pairs)) => {
            for pair in pairs.iter().filter(|pair| !pair.is_empty()) {
                let (name, value) = split_pair(pair.text()?);
                *map.entry(name) = pair.with(value);
            }
        }
        (Form::Pairs, Data::Map(entries)) => {
            let mut entries = entries.clone();
            for (_, value) in entries.iter_mut().filter(|(_, value)| matches!(value.data, Data::Plain(_))) {
                value.data = Item::from(scalars::respell(value.as_str())).data;
            }
            map.data = Data::Map(entries);
        }
        _ => return None,
    }
    Some(map)
}

fn split_pair(pair: &Text) -> (&str, Item) {
    match pair.as_str().split_once('=') {
        None => (pair.as_str(), Item::default()),
        // One variable contains both name and value, and a stored manifest must not contain the value.
        Some((name, value)) if pair.expression_at(name.len()).is_some() => (name, Text::variable(name, value).into()),
        Some((name, _)) => (name, pair.slice(name.len() + 1..pair.as_str().len()).into()),
    }
}

/// A map as a list of `NAME=value`. A name can have no value, or several.
fn assignments(map: &Item) -> Item {
    let mut all = Vec::new();
    for (name, values) in map.entries() {
        if values.is_null() {
            all.push(values.with(name));
        }
        for value in values.scalars().into_iter().filter_map(Item::text) {
            let mut text = Text::from(format!("{name}=").as_str());
            text.append(value);
            all.push(values.with(text));
        }
    }
    Item::from_iter(all)
}

/// Reports the keys that ring does not translate. This follows the merge, because an override file can remove them.
pub(super) fn report_unsupported(item: &Item, form: Form, report: &Report) {
    match form {
        Form::Unsupported(same, rank, reason) if !item.is_empty() && !item.is_false() && !same.contains(&item.as_str()) => {
            report.warn(rank, item, reason);
        }
        Form::List(inner) => item.children().for_each(|item| report_unsupported(item, *inner, report)),
        Form::Named(keys) => item.children().for_each(|item| report_unsupported(item, Form::Section(keys), report)),
        Form::Section(keys) | Form::Short(_, keys) => {
            for (form, item) in item.entries().filter_map(|(key, item)| Some((form_of(keys, key)?, item))) {
                report_unsupported(item, form, report);
            }
        }
        _ => {}
    }
}
