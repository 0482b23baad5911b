//! Formats a plan for people: a line for each object, its changed fields, and the placement of new instances.

use std::collections::BTreeMap;

use owo_colors::{OwoColorize, Style};
use ring_api::model::{
    AppliedRelease, ApplyOutcome, FieldChange, Manner, NOT_SHOWN, PlanReply, PlannedConfig, PlannedDeployment, PlannedInstance,
    ReleaseChange, ReleaseEffect,
};
use ring_types::Consequence;
use serde::Serialize;
use serde_json::Value;

use crate::amounts::{exact_memory, is_memory_field};
use crate::error::CliError;
use crate::format::Format;
use crate::losses::planned_line;
use crate::output::{ObjectView, TerminalInfo, View};

/// A plan that supports all output formats.
pub(crate) struct PlanView(pub(crate) PlanReply);

impl View for PlanView {
    fn render(&self, format: Format, terminal: TerminalInfo) -> Result<String, CliError> {
        match format {
            Format::Json | Format::Yaml => ObjectView(&self.0).render(format, terminal),
            Format::Table | Format::Wide => Ok(plan_lines(&self.0, DiffStyle(terminal.colour)).join("\n")),
            Format::Name => {
                let name = |one: &PlannedDeployment| format!("{}/{}", one.namespace, one.name);
                Ok(self.0.deployments.iter().map(name).collect::<Vec<_>>().join("\n"))
            }
        }
    }
}

/// The differences between two releases, or between the cluster and a release.
pub(crate) struct ChangesView<T> {
    /// The reply, for programs.
    pub(crate) object: T,
    /// The lines before the changes.
    pub(crate) heading: Vec<String>,
    pub(crate) namespace: String,
    pub(crate) changes: Vec<ReleaseChange>,
}

impl<T: Serialize> View for ChangesView<T> {
    fn render(&self, format: Format, terminal: TerminalInfo) -> Result<String, CliError> {
        if format.is_for_programs() {
            return ObjectView(&self.object).render(format, terminal);
        }
        let mut lines = self.heading.clone();
        self.changes.iter().for_each(|one| change_lines(&self.namespace, one, DiffStyle(terminal.colour), &mut lines));
        Ok(lines.join("\n"))
    }
}

/// The number of deployments for each outcome, in one line.
pub(crate) fn outcome_summary(plan: &PlanReply) -> String {
    let of = |outcome: ApplyOutcome| plan.deployments.iter().filter(|deployment| deployment.outcome == outcome).count();
    let counts = ApplyOutcome::ALL.iter().map(|outcome| (of(*outcome), outcome)).filter(|(count, _)| *count > 0);
    let counts: Vec<_> = counts.map(|(count, outcome)| format!("{count} {outcome}")).collect();
    if counts.is_empty() { "no deployments".to_owned() } else { format!("deployments: {}", counts.join(", ")) }
}

/// The warnings for the author of the manifest.
pub(crate) fn warnings(plan: &PlanReply) -> Vec<String> {
    plan.deployments.iter().flat_map(|one| one.warnings.iter().map(|warning| format!("{}: {warning}", one.label))).collect()
}

/// Colours the lines of a plan, if colours are allowed.
#[derive(Clone, Copy)]
struct DiffStyle(bool);

impl DiffStyle {
    fn paint(self, text: &str, style: Style) -> String {
        if self.0 { text.style(style).to_string() } else { text.to_owned() }
    }

    fn added(self, text: &str) -> String {
        self.paint(text, Style::new().green())
    }

    fn removed(self, text: &str) -> String {
        self.paint(text, Style::new().red())
    }

    fn consequence(self, one: &Consequence) -> String {
        self.paint(&planned_line(one), if one.harmful { Style::new().red().bold() } else { Style::new().yellow() })
    }

    fn title(self, outcome: ApplyOutcome, text: &str) -> String {
        let (sign, style) = match outcome {
            ApplyOutcome::Created => ("+", Style::new().green().bold()),
            ApplyOutcome::Updated | ApplyOutcome::Restored => ("~", Style::new().yellow().bold()),
            ApplyOutcome::Replaced => ("!", Style::new().red().bold()),
            ApplyOutcome::Unchanged => ("=", Style::new().dimmed()),
        };
        self.paint(&format!("{sign} {text}"), style)
    }
}

fn plan_lines(plan: &PlanReply, style: DiffStyle) -> Vec<String> {
    let mut lines = Vec::new();
    for namespace in plan.namespaces.iter().filter(|namespace| namespace.outcome != ApplyOutcome::Unchanged) {
        lines.push(style.title(namespace.outcome, &format!("namespace {} {}", namespace.name, namespace.outcome)));
    }
    plan.configs.iter().for_each(|one| config_lines(one, style, &mut lines));
    plan.deployments.iter().for_each(|one| deployment_lines(one, style, &mut lines));
    if let Some(AppliedRelease { namespace, name, number, created, left, .. }) = &plan.release {
        for one in left {
            change_lines(namespace, one, style, &mut lines);
        }
        if *created {
            lines.push(style.title(ApplyOutcome::Created, &format!("release {number} of {namespace}/{name} created")));
        }
    }
    lines.extend(plan.consequences.iter().map(|one| style.consequence(one)));
    lines
}

fn change_lines(namespace: &str, change: &ReleaseChange, style: DiffStyle, lines: &mut Vec<String>) {
    let title = format!("{} {namespace}/{} {}", change.object, change.name, change.effect);
    lines.push(match change.effect {
        ReleaseEffect::Added => style.title(ApplyOutcome::Created, &title),
        ReleaseEffect::Removed => style.paint(&format!("- {title}"), Style::new().red().bold()),
        ReleaseEffect::Kept => {
            style.paint(&format!("? {title}: the release lacks it, but only --prune deletes it"), Style::new().bold())
        }
        ReleaseEffect::Skipped => style.title(ApplyOutcome::Unchanged, &format!("{title}: a rollback runs no job")),
        _ => style.title(ApplyOutcome::Updated, &title),
    });
    change.fields.iter().for_each(|field| field_lines(field, style, lines));
    lines.extend(change.warnings.iter().map(|warning| format!("    warning: {warning}")));
}

fn config_lines(config: &PlannedConfig, style: DiffStyle, lines: &mut Vec<String>) {
    let title = format!("config {}/{} {}", config.namespace, config.name, config.outcome);
    lines.push(style.title(config.outcome, &title));
    config.changes.iter().for_each(|change| field_lines(change, style, lines));
}

fn deployment_lines(one: &PlannedDeployment, style: DiffStyle, lines: &mut Vec<String>) {
    let strategy = describe_strategy(one).map_or_default(|text| format!(": {text}"));
    let title = format!("{} {}/{} {}{strategy}", one.kind, one.namespace, one.name, one.outcome);
    lines.push(style.title(one.outcome, &title));
    one.changes.iter().for_each(|change| field_lines(change, style, lines));
    lines.extend(placement(&one.placement).into_iter().map(|line| format!("    {line}")));
    lines.extend(one.waits_for.iter().map(|message| format!("    before it starts: {message}")));
}

fn describe_strategy(one: &PlannedDeployment) -> Option<&str> {
    Some(match one.how? {
        Manner::Create => return None,
        Manner::Scale if matches!(&one.changes[..], [only] if only.path == "replicas") => "only the number of replicas changes",
        Manner::Scale => "the change replaces no instance",
        Manner::Rolling => one.pace.as_deref().unwrap_or("one instance at a time"),
        Manner::Replace => "the old version stops before the new one starts",
        Manner::Restore => "the current rolling update is cancelled",
    })
}

fn field_lines(change: &FieldChange, style: DiffStyle, lines: &mut Vec<String>) {
    let path = &change.path;
    let [from, to] = [&change.from, &change.to].map(|value| with_exact_memory(path, value));
    match (&from, &to) {
        // Only a private part has changed.
        _ if change.from == change.to => lines.push(format!("  ~ {path}: changed {NOT_SHOWN}")),
        (Value::String(old), Value::String(new)) if old.contains('\n') || new.contains('\n') => {
            lines.push(format!("    {path}:"));
            lines.extend(text_changes(old, new, style));
        }
        (Value::Null, Value::String(new)) if new.trim_end().contains('\n') => {
            lines.push(style.added(&format!("  + {path}:")));
            lines.extend(new.lines().map(|line| style.added(&format!("      + {line}"))));
        }
        (Value::Null, new) => lines.push(style.added(&format!("  + {path}: {}", format_value(new)))),
        (old, Value::Null) => lines.push(style.removed(&format!("  - {path}: {}", format_value(old)))),
        (old, new) => {
            lines.push(format!("  ~ {path}: {} -> {}", style.removed(&format_value(old)), style.added(&format_value(new))));
        }
    }
}

/// An added or removed `resources.limits` is one change, so the amount can be inside the value.
fn with_exact_memory(path: &str, value: &Value) -> Value {
    match value {
        Value::String(text) if is_memory_field(path) => exact_memory(text).into(),
        Value::Object(fields) => {
            fields.iter().map(|(key, field)| (key.clone(), with_exact_memory(&format!("{path}.{key}"), field))).collect()
        }
        other => other.clone(),
    }
}

/// Formats single words without quotes, references as the name of the object, and all other values as JSON.
fn format_value(value: &Value) -> String {
    if let Some(secret) = value.get("secretRef").and_then(Value::as_str) {
        return format!("secret {secret}");
    }
    match value {
        Value::String(text) if text == NOT_SHOWN || (!text.is_empty() && !text.contains(char::is_whitespace)) => text.clone(),
        other => other.to_string(),
    }
}

/// The changed lines, without the common beginning and the common end.
fn text_changes(old: &str, new: &str, style: DiffStyle) -> Vec<String> {
    let (old, new): (Vec<_>, Vec<_>) = (old.lines().collect(), new.lines().collect());
    let same = old.iter().zip(&new).take_while(|(a, b)| a == b).count();
    let tail = old[same..].iter().rev().zip(new[same..].iter().rev()).take_while(|(a, b)| a == b).count();
    let removed = old[same..old.len() - tail].iter().map(|line| style.removed(&format!("      - {line}")));
    let added = new[same..new.len() - tail].iter().map(|line| style.added(&format!("      + {line}")));
    removed.chain(added).collect()
}

/// Lists the nodes for new instances, then the reasons for instances without a node.
fn placement(instances: &[PlannedInstance]) -> Vec<String> {
    let mut nodes: BTreeMap<&str, usize> = BTreeMap::new();
    let mut reasons: BTreeMap<&str, usize> = BTreeMap::new();
    for instance in instances {
        match (&instance.node, &instance.reason) {
            (Some(node), _) => *nodes.entry(node).or_default() += 1,
            (None, reason) => *reasons.entry(reason.as_deref().unwrap_or("no reason was given")).or_default() += 1,
        }
    }
    let on = |(node, count): (&&str, &usize)| if *count == 1 { (*node).to_owned() } else { format!("{node} ({count})") };
    let mut lines = Vec::new();
    if !nodes.is_empty() {
        let word = if nodes.values().sum::<usize>() == 1 { "new instance" } else { "new instances" };
        lines.push(format!("{word} on {}", nodes.iter().map(on).collect::<Vec<_>>().join(", ")));
    }
    lines.extend(reasons.iter().map(|(reason, count)| format!("no node for {count} of {}: {reason}", instances.len())));
    lines
}

#[cfg(test)]
mod tests {
    use ring_api::manifest::Node;

    use super::*;

    fn plan() -> PlanReply {
        let text = "
revision: 9
namespaces: [{name: production, outcome: created}]
configs:
  - namespace: production
    name: app
    outcome: updated
    changes:
      - {path: data.LEVEL, from: info, to: debug}
      - {path: data.app.conf, from: \"a\\nb\\nc\\n\", to: \"a\\nB\\nc\\n\"}
deployments:
  - label: api
    namespace: production
    name: api
    kind: worker
    outcome: updated
    how: rolling
    changes:
      - {path: image, from: 'myapp:v1', to: 'myapp:v2'}
      - {path: environment.OLD, from: '1', to: null}
      - {path: environment.DATABASE_URL, from: null, to: {secretRef: database-url}}
      - {path: config.password, from: (not shown), to: (not shown)}
    placement:
      - {slot: 0, node: host-1, reason: null}
      - {slot: 1, node: host-1, reason: null}
      - {slot: 2, node: host-2, reason: null}
      - {slot: 3, node: null, reason: insufficient cpu on 2 nodes (500m short)}
    warnings: [secret 'database-url' does not exist in namespace 'production' yet]
  - {label: db, namespace: production, name: db, kind: worker, outcome: replaced, how: replace, changes: [{path: replicas, from: 1, to: 2}]}
  - label: migrate
    namespace: production
    name: migrate
    kind: job
    outcome: created
    how: create
    changes: [{path: command, from: null, to: [npm, run]}]
    placement: [{slot: 0, node: host-2, reason: null}]
    waits_for: waits until 'db' runs and is ready
  - {label: old, namespace: production, name: old, kind: worker, outcome: unchanged}
";
        serde_json::from_value(Node::from_yaml(text).unwrap().to_json()).unwrap()
    }

    fn view(plan: PlanReply) -> PlanView {
        PlanView(plan)
    }

    #[test]
    fn a_plan_is_rendered_as_text() {
        insta::assert_snapshot!(view(plan()).render(Format::Table, TerminalInfo::default()).unwrap());
        assert_eq!(outcome_summary(&plan()), "deployments: 1 created, 1 updated, 1 replaced, 1 unchanged");
    }

    #[test]
    fn the_title_shows_the_pace_of_an_update_and_changes_in_place() {
        let mut plan = plan();
        plan.deployments[0].pace = Some("up to 3 instances at a time".to_owned());
        assert_eq!(describe_strategy(&plan.deployments[0]), Some("up to 3 instances at a time"));
        plan.deployments[0].how = Some(Manner::Scale);
        assert_eq!(describe_strategy(&plan.deployments[0]), Some("the change replaces no instance"));
    }

    #[test]
    fn colour_changes_nothing_but_colour() {
        let coloured = view(plan()).render(Format::Table, TerminalInfo { colour: true, width: None }).unwrap();
        let mut plain = String::new();
        let mut rest = coloured.as_str();
        while let Some((before, after)) = rest.split_once('\u{1b}') {
            plain.push_str(before);
            rest = after.split_once('m').unwrap().1;
        }
        plain.push_str(rest);
        assert_ne!(plain, coloured);
        assert_eq!(plain, view(plan()).render(Format::Table, TerminalInfo::default()).unwrap());
    }

    #[test]
    fn memory_has_a_unit_only_for_people() {
        let mut plan = plan();
        let change = |path: &str, from: Value, to: Value| FieldChange { path: path.to_owned(), from, to };
        plan.deployments[0].changes = vec![
            change("resources.limits.memory", "500000000".into(), "1536Mi".into()),
            change("resources.requests", Value::Null, serde_json::json!({ "memory": "107374183" })),
            change("environment.memory", Value::Null, "1000".into()),
        ];
        let render = |format| view(plan.clone()).render(format, TerminalInfo::default()).unwrap();
        for part in ["500M -> 1536Mi", r#"{"memory":"0.1Gi"}"#, "environment.memory: 1000"] {
            assert!(render(Format::Table).contains(part), "{part}");
        }
        assert!(render(Format::Json).contains("500000000"));
    }
}
