//! Writes the translated tree with final values, or with its variables.

use std::collections::BTreeMap;

use super::model::{Data, Item, Rank, Report, Text};
use super::project::Finding;
use crate::manifest::origins::Substitution;
use crate::manifest::syntax::{Entry, Node, Value};
use crate::manifest::variables::{Variables, expand};

pub(super) struct Renderer<'a> {
    /// The variables that the stored manifest will have. `None` for final values.
    variables: Option<&'a Variables>,
    report: &'a Report,
    pub(super) origins: BTreeMap<String, Finding>,
    /// The path of the current item.
    steps: Vec<String>,
    /// Empty if the manifest keeps its variables.
    pub(super) substitutions: Vec<Substitution>,
}

impl<'a> Renderer<'a> {
    pub(super) const fn new(variables: Option<&'a Variables>, report: &'a Report) -> Self {
        Self { variables, report, origins: BTreeMap::new(), steps: Vec::new(), substitutions: Vec::new() }
    }

    /// `outer` is the nearest item around `item` that comes from a file.
    pub(super) fn node(&mut self, item: &Item, path: &str, outer: &Item) -> Node {
        let place = if item.origin.is_some() {
            self.origins.insert(path.to_owned(), item.finding(""));
            item
        } else {
            outer
        };
        if let Some(text) = item.text().filter(|text| text.has_variable() && self.variables.is_none()) {
            self.substitutions.push(Substitution {
                path: self.steps.clone(),
                written: text.template(),
                value: text.as_str().to_owned(),
            });
        }
        let value = match &item.data {
            Data::Null => Value::Null,
            Data::Plain(text) if matches!(text.as_str(), "true" | "false") => Value::Bool(text.as_str() == "true"),
            Data::Plain(text) if text.as_str().parse::<i64>().is_ok() => Value::Number(text.as_str().to_owned()),
            Data::Plain(text) | Data::Text(text) => Value::Text(self.text(text, place)),
            Data::List(items) => Value::List(
                items
                    .iter()
                    .enumerate()
                    .map(|(i, item)| self.child(format!("[{i}]"), item, &format!("{path}[{i}]"), place))
                    .collect(),
            ),
            Data::Map(entries) => {
                let entry = |(key, item): &(String, Item)| {
                    let value = self.child(key.clone(), item, format!("{path}.{key}").trim_start_matches('.'), place);
                    Entry { key: self.text(&key.as_str().into(), place), line: 0, value }
                };
                Value::Map(entries.iter().map(entry).collect())
            }
        };
        Node { value, line: 0 }
    }

    fn child(&mut self, step: String, item: &Item, path: &str, outer: &Item) -> Node {
        self.steps.push(step);
        let node = self.node(item, path, outer);
        self.steps.pop();
        node
    }

    fn text(&self, text: &Text, place: &Item) -> String {
        let Some(variables) = self.variables else { return text.as_str().to_owned() };
        let template = text.template();
        if !expand(&template, variables).is_ok_and(|(value, _)| value == text.as_str()) {
            let reason = "its variables give another value in a manifest: correct the value there, or apply the Compose file";
            self.report.warn(Rank::Value, place, reason);
        }
        template
    }
}
