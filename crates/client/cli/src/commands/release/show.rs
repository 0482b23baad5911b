//! `ring release list`, `inspect` and `diff`.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{Canary, ReleaseDetails};
use serde::Serialize;

use super::lookup::{ReleaseArg, find, newest_of_each};
use crate::commands::namespaced::{NamespaceArg, namespace_warnings};
use crate::commands::plan::ChangesView;
use crate::commands::resource::Purpose;
use crate::commands::watch::{show_list, watch};
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::format::{ListArgs, OutputArgs};
use crate::output::{ListView, ObjectView, Reply};
use crate::resolve::Named;
use crate::rows::canary_summary;

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Name of a release, or NAMESPACE/NAME [default: the newest release of each name]
    #[arg(value_name = "NAME", add = names(NamesOf::Releases))]
    name: Option<String>,
    #[command(flatten)]
    scope: NamespaceArg,
    #[command(flatten)]
    output: ListArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Inspect {
    #[command(flatten)]
    release: ReleaseArg,
    /// Number of the release [default: the newest]
    number: Option<u64>,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Diff {
    #[command(flatten)]
    release: ReleaseArg,
    /// Number of the source [default: the release before the newest]
    from: Option<u64>,
    /// Number of the target [default: the newest release]
    to: Option<u64>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn list(client: &Client, args: List) -> Result<Reply, CliError> {
    let (namespace, format) = (args.scope.as_deref(), args.output.format());
    let Some(name) = &args.name else {
        let found = newest_of_each(client.releases(namespace, None).await?);
        if args.output.watch {
            return show_list(args.output, async || client.releases(namespace, None).await.map(newest_of_each)).await;
        }
        let warnings = namespace_warnings(client, namespace.filter(|_| found.is_empty())).await;
        return Ok(Reply::view(ListView(found), format).warn(warnings));
    };
    let history = find(client, namespace, name, Purpose::Use).await?;
    if args.output.watch {
        let (namespace, name) = (history.newest.namespace.as_str(), history.newest.name.as_str());
        return watch(format, async || client.releases(Some(namespace), Some(name)).await.map(|all| Some(ListView(all)))).await;
    }
    Ok(Reply::view(ListView(history.kept), format))
}

/// A release with its canaries, as objects or as sentences.
#[derive(Serialize)]
struct WithCanaries<R, C> {
    #[serde(flatten)]
    release: R,
    canaries: Vec<C>,
}

pub(super) async fn inspect(client: &Client, args: Inspect) -> Result<Reply, CliError> {
    let newest = args.release.find(client, Purpose::Use).await?.newest;
    let details: ReleaseDetails = client.release(&newest.namespace, &newest.name, args.number.unwrap_or(newest.number)).await?;
    let mut canaries = client.canaries(Some(&newest.namespace)).await?;
    canaries.retain(|one| details.release.members.iter().any(|member| member.id == Some(one.canary.id)));
    let format = args.output.format;
    if format.is_for_programs() {
        return Ok(Reply::view(ObjectView(WithCanaries { release: details, canaries }), format));
    }
    let sentence = |one: &Canary| format!("{} {}", one.name, canary_summary(one));
    let canaries = canaries.iter().map(sentence).collect();
    Ok(Reply::view(ObjectView(WithCanaries { release: details.release, canaries }), format))
}

pub(super) async fn diff(client: &Client, args: Diff) -> Result<Reply, CliError> {
    let newest = args.release.find(client, Purpose::Use).await?.newest;
    let diff = client.release_diff(&newest.namespace, &newest.name, args.from, args.to).await?;
    let source = if diff.from == 0 { "no release".to_owned() } else { format!("release {}", diff.from) };
    let heading = vec![format!("{}: from {source} to release {}", newest.full_name(), diff.to)];
    let is_empty = diff.changes.is_empty() && !args.output.format.is_for_programs();
    let view = ChangesView { heading, namespace: newest.namespace, changes: diff.changes.clone(), object: diff };
    let reply = Reply::view(view, args.output.format);
    Ok(if is_empty { reply.note("no changes") } else { reply })
}
