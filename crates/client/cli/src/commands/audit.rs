//! Arguments of `ring namespace audit` and `ring cluster audit`.

use clap::Args;
use ring_api::model::AuditOutcome;
use ring_api::query::AuditQuery;
use ring_types::Timestamp;

use crate::format::OutputArgs;
use crate::time::parse_since;

/// Selects entries of the audit log.
#[derive(Debug, Args)]
pub(crate) struct AuditArgs {
    /// Number of newest entries, at most 1000
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1000))]
    limit: u32,
    /// Only entries since this time: a duration such as 10m, a local time, or an RFC 3339 time
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<Timestamp>,
    /// Only actions of this user; `RULE:` selects all logins through a trust rule
    #[arg(short, long, value_name = "NAME")]
    user: Option<String>,
    /// Only this action (secret.delete), or all actions on this kind of object (secret)
    #[arg(short, long, value_name = "ACTION")]
    action: Option<String>,
    /// Only rejected requests
    #[arg(long)]
    refused: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

impl AuditArgs {
    pub(crate) fn query(&self) -> AuditQuery {
        AuditQuery {
            limit: Some(self.limit),
            since: self.since,
            user: self.user.clone(),
            action: self.action.clone(),
            outcome: self.refused.then_some(AuditOutcome::Refused),
        }
    }
}
