//! `ring ps`: deployments with their instances.

use clap::Args;
use ring_api::client::{Client, Seen};
use ring_api::model::Deployment;
use ring_api::query::DeploymentQuery;
use ring_types::{DeploymentStatus, Kind};

use super::list::{sorted, unknown};
use crate::amounts::counted;
use crate::commands::watch::watch;
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::format::{Format, ListArgs};
use crate::output::{ListView, Reply, TerminalInfo, View};
use crate::resolve::Named;
use crate::rows::InstanceRow;

#[derive(Debug, Args)]
pub(crate) struct Ps {
    /// Also show ended deployments and instances
    #[arg(short, long)]
    all: bool,
    /// Only deployments in this namespace; can be repeated
    #[arg(short, long = "namespace", value_name = "NAMESPACE", add = names(NamesOf::Namespaces))]
    namespaces: Vec<String>,
    /// Show all namespaces, even with -n; this is the default without -n
    #[arg(short = 'A', long)]
    all_namespaces: bool,
    #[command(flatten)]
    output: ListArgs,
}

pub(crate) async fn run(client: &Client, args: Ps) -> Result<Reply, CliError> {
    let Ps { all, namespaces, all_namespaces, output } = args;
    let namespaces = if all_namespaces { Vec::new() } else { namespaces };
    let query = DeploymentQuery { namespaces, ..Default::default() };
    // A script can configure a proxy with this output.
    let client = &client.clone().sending_no_traffic(!output.format().is_for_programs());
    if output.watch {
        let mut seen = Seen::default();
        let next = async || {
            client.changed_deployments(&query, &mut seen).await.map(|found| found.map(|list| InstancesView::new(list, all)))
        };
        return watch(output.format(), next).await;
    }
    let found = client.deployments(&query).await?;
    let warnings = if found.is_empty() { unknown(client, &query).await } else { Vec::new() };
    let total = found.len();
    let view = InstancesView::new(found, all);
    let hidden = total - view.deployments.len();
    let has_rows = matches!(output.format(), Format::Table | Format::Wide);
    let notes: Vec<_> = view.deployments.iter().filter(|_| has_rows).filter_map(|job| omitted_indexes_note(job, all)).collect();
    let reply = if view.deployments.is_empty() && hidden > 0 && !output.format().is_for_programs() {
        let deployments = counted(hidden, "ended deployment");
        Reply::default().note(format!("nothing is running; show {deployments} with: ring ps -a"))
    } else {
        Reply::view(view, output.format())
    };
    Ok(notes.into_iter().fold(reply.warn(warnings), Reply::note))
}

/// The API returns only some instances of a large parallel job.
fn omitted_indexes_note(job: &Deployment, all: bool) -> Option<String> {
    let indexes = job.indexes?;
    let expected = if all { indexes.active + indexes.ended() } else { indexes.active };
    (expected as usize > job.instances.len())
        .then(|| format!("some indexes are not shown; list all with: ring deployment indexes {}", job.full_name()))
}

/// The deployments. Tables have a row for each instance, and other formats contain the deployments.
struct InstancesView {
    deployments: Vec<Deployment>,
    /// Whether to show ended instances.
    all: bool,
}

impl InstancesView {
    fn new(deployments: Vec<Deployment>, all: bool) -> Self {
        let deployments = sorted(deployments).into_iter().filter(|deployment| all || !has_ended(deployment)).collect();
        Self { deployments, all }
    }

    fn rows(&self) -> Vec<InstanceRow<'_>> {
        let mut rows = Vec::new();
        for deployment in &self.deployments {
            // The API returns the newest instance first.
            let instances = deployment.instances.iter().rev().filter(|instance| self.all || instance.status.is_live());
            let before = rows.len();
            rows.extend(instances.map(|instance| InstanceRow { deployment, instance: Some(instance) }));
            if rows.len() == before {
                rows.push(InstanceRow { deployment, instance: None });
            }
        }
        rows.sort_by_key(|row| (&row.deployment.namespace, &row.deployment.name));
        rows
    }
}

impl View for InstancesView {
    fn render(&self, format: Format, terminal: TerminalInfo) -> Result<String, CliError> {
        match format {
            Format::Table | Format::Wide => ListView(self.rows()).render(format, terminal),
            Format::Json | Format::Yaml | Format::Name => ListView(self.deployments.clone()).render(format, terminal),
        }
    }
}

/// Returns whether a deployment runs no more: a finished job, or the failed version of an update.
fn has_ended(deployment: &Deployment) -> bool {
    match deployment.status {
        DeploymentStatus::Completed | DeploymentStatus::Deleted => true,
        DeploymentStatus::Failed => deployment.kind == Kind::Job || !deployment.stands(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::fixtures::{job, worker};

    fn table(all: bool, screen: TerminalInfo) -> String {
        InstancesView::new(vec![job(), worker()], all).render(Format::Table, screen).unwrap()
    }

    #[test]
    fn ended_jobs_are_shown_only_on_request() {
        let (running, all) = (table(false, TerminalInfo::default()), table(true, TerminalInfo::default()));
        assert_eq!(running.lines().count(), 3, "a header and two instances: {running}");
        assert!(!running.contains("production/migrate"), "{running}");
        assert!(all.lines().count() == 4 && all.contains("exit 7"), "{all}");
    }

    #[test]
    fn a_narrow_terminal_keeps_names_and_states() {
        let shown = table(true, TerminalInfo { colour: false, width: Some(80) });
        assert!(shown.lines().all(|line| line.chars().count() <= 80), "{shown}");
        assert!(shown.contains("production/api") && shown.contains("not ready"), "{shown}");
    }

    #[test]
    fn names_are_those_of_deployments() {
        let names = InstancesView::new(vec![job(), worker()], true).render(Format::Name, TerminalInfo::default()).unwrap();
        assert_eq!(names, "production/migrate\nproduction/api");
    }
}
