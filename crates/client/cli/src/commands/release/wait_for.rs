//! `ring release wait`: waits until a release has ended.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::Release;
use ring_types::{ReleaseStatus, Span};

use super::lookup::{History, ReleaseArg};
use crate::commands::resource::Purpose;
use crate::commands::wait::{Until, Wait, is_automatic_rollback};
use crate::error::CliError;
use crate::output::Reply;
use crate::resolve::Named;
use crate::rows::release_title;
use crate::time::parse_duration;

#[derive(Debug, Args)]
pub(crate) struct WaitFor {
    #[command(flatten)]
    release: ReleaseArg,
    /// Number of the release [default: the newest that is not an automatic rollback]
    number: Option<u64>,
    /// Maximum waiting time, such as 10m; the release continues (exit code 124) [default: 10m without progress]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    timeout: Option<Span>,
}

pub(super) async fn run(client: &Client, args: WaitFor) -> Result<Reply, CliError> {
    let history = args.release.find(client, Purpose::Use).await?;
    let release = select(&history, args.number)?;
    let wait = Wait { client, until: Until::Done, timeout: args.timeout.map(Span::duration) };
    if let Some(failure) = wait.run_release(release).await?.failure {
        return Err(failure);
    }
    let (reply, newest) = (Reply::lines(vec![format!("{} succeeded", release_title(release))]), &history.newest);
    if newest.number == release.number {
        return Ok(reply);
    }
    Ok(reply.note(format!("the newest release is {}, with the status {}", newest.number, newest.status)))
}

/// Without a number, the success of an automatic rollback must not hide the failure that has caused it.
fn select(history: &History, number: Option<u64>) -> Result<&Release, CliError> {
    let History { newest, kept } = history;
    let Some(number) = number else {
        let cause = kept.iter().find(|one| one.status == ReleaseStatus::Failed && is_automatic_rollback(newest, one));
        return Ok(cause.unwrap_or(newest));
    };
    kept.iter().find(|one| one.number == number).ok_or_else(|| CliError::NotFound {
        kind: Release::KIND,
        wanted: format!("{} {number}", newest.full_name()),
        near: None,
    })
}
