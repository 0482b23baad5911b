//! `ring cluster ca`: the rotation of the certificate authority.

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::{AuthorityPhase, AuthorityRotation, ClusterStatus};
use ring_types::Span;

use super::poll::poll;
use crate::error::CliError;
use crate::output::Reply;
use crate::time::{format_duration, parse_duration};

/// `ring cluster ca`
#[derive(Debug, Subcommand)]
pub(crate) enum CaCommand {
    /// Replace the certificate authority and the certificates of all hosts, without downtime
    Rotate(Rotate),
}

#[derive(Debug, Args)]
pub(crate) struct Rotate {
    /// Finish the current rotation without unreachable hosts; they must join again
    #[arg(long)]
    force: bool,
    /// Do not wait for completion
    #[arg(short, long)]
    detach: bool,
    /// Maximum waiting time, such as 10m; the rotation continues (exit code 124)
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    timeout: Option<Span>,
}

pub(crate) async fn run(client: &Client, CaCommand::Rotate(args): CaCommand) -> Result<Reply, CliError> {
    client.rotate_authority(args.force).await?;
    if args.detach {
        let status = client.cluster().await?;
        let line = status.authority_rotation.as_ref().map_or_else(|| completion_message(&status), describe_rotation);
        return Ok(Reply::line(line).note("show the progress with: ring cluster status"));
    }
    let mut last = String::new();
    let done = poll(
        args.timeout,
        async || client.cluster().await,
        |status, display| {
            let Some(rotation) = &status.authority_rotation else { return Ok(Some(status)) };
            last = describe_rotation(rotation);
            display.add_row(last.clone());
            Ok(None)
        },
    );
    if let Some(status) = done.await? {
        return Ok(Reply::line(completion_message(&status)));
    }
    let after = args.timeout.map_or_default(format_duration);
    Err(CliError::TimedOut(format!("the rotation is not complete after {after}: {last}")))
}

fn completion_message(status: &ClusterStatus) -> String {
    format!("all hosts have certificates of authority {}, and the previous authority is removed", status.authority)
}

/// Describes the progress of a rotation in one line.
pub(super) fn describe_rotation(rotation: &AuthorityRotation) -> String {
    let what = match rotation.phase {
        AuthorityPhase::Trust => "hosts receive the new authority",
        AuthorityPhase::Renew => "hosts get certificates from the new authority",
    };
    if rotation.missing.is_empty() {
        return what.to_owned();
    }
    let more = rotation.missing_count.saturating_sub(rotation.missing.len() as u64);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    format!("{what}; waiting for {}{more}", rotation.missing.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pending_hosts_are_listed() {
        let mut rotation = AuthorityRotation {
            phase: AuthorityPhase::Trust,
            next: String::new(),
            started_at: ring_types::Timestamp(0),
            missing: vec!["c2".into(), "a1".into()],
            missing_count: 5,
        };
        assert_eq!(describe_rotation(&rotation), "hosts receive the new authority; waiting for c2, a1 and 3 more");
        (rotation.phase, rotation.missing, rotation.missing_count) = (AuthorityPhase::Renew, Vec::new(), 0);
        assert_eq!(describe_rotation(&rotation), "hosts get certificates from the new authority");
    }
}
