//! Event kinds and filters of webhooks.

use std::fmt;
use std::str::FromStr;

use crate::outcome::status::words;

/// The kind of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HookKind {
    /// A deployment was created, or its status changed.
    StatusChanged,
    /// A health check of an instance failed.
    HealthCheckFailed,
    /// A rolling update started, completed, failed or was cancelled.
    RollingUpdate,
    /// The requested number of instances changed.
    Scaled,
    /// A deployment entered an error status.
    Error,
    /// A release started or ended.
    ReleaseStatusChanged,
    /// A backup of a volume or a snapshot of the cluster was stored.
    BackupSucceeded,
    /// One of them has failed or is late.
    BackupProblem,
    /// A node joined, was removed or changed its status.
    NodeStatusChanged,
    /// Another control node became the leader.
    LeaderChanged,
    /// An ingress node has begun or ceased to work.
    IngressChanged,
    /// A user requested a test delivery.
    Test,
    /// A problem has lasted until its alert.
    ProblemOpened,
    /// Such a problem has ended.
    ProblemResolved,
}

words!(HookKind {
    StatusChanged = "deployment.status_changed",
    HealthCheckFailed = "deployment.health_check_failed",
    RollingUpdate = "deployment.rolling_update",
    Scaled = "deployment.scaled",
    Error = "deployment.error",
    ReleaseStatusChanged = "release.status_changed",
    BackupSucceeded = "backup.succeeded",
    BackupProblem = "backup.problem",
    NodeStatusChanged = "node.status_changed",
    LeaderChanged = "cluster.leader_changed",
    IngressChanged = "cluster.ingress_changed",
    Test = "webhook.test",
    ProblemOpened = "problem.opened",
    ProblemResolved = "problem.resolved",
});

/// The form of the requests to a webhook.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WebhookFormat {
    /// One signed JSON object for each event.
    #[default]
    Json,
    /// A message for an incoming webhook of Slack.
    Slack,
    /// A message for a webhook of Discord.
    Discord,
    /// A message for a topic of ntfy.
    Ntfy,
    /// No events, but one request each minute while the cluster has a quorum.
    Heartbeat,
}

words!(WebhookFormat { Json = "json", Slack = "slack", Discord = "discord", Ntfy = "ntfy", Heartbeat = "heartbeat" });

impl HookKind {
    /// The part before the dot: `deployment`, `release`, `node`, `cluster`, `problem` or `webhook`.
    pub fn family(self) -> &'static str {
        self.as_str().split('.').next().unwrap_or_default()
    }

    /// The kinds that a filter can select. Test events always go to the tested webhook.
    pub fn offered() -> impl Iterator<Item = Self> {
        Self::ALL.iter().copied().filter(|kind| *kind != Self::Test)
    }
}

/// The events that a webhook receives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EventFilter {
    /// `*`: all events.
    All,
    /// `family.*`: all kinds of a family.
    Family(&'static str),
    /// One event kind.
    Kind(HookKind),
}

impl EventFilter {
    /// True if the filter selects this kind.
    pub fn takes(self, kind: HookKind) -> bool {
        match self {
            Self::All => true,
            Self::Family(family) => kind.family() == family,
            Self::Kind(only) => kind == only,
        }
    }

    /// All valid filters as text.
    pub fn known() -> Vec<String> {
        let mut families: Vec<_> = HookKind::offered().map(|kind| format!("{}.*", kind.family())).collect();
        families.dedup();
        let kinds = HookKind::offered().map(|kind| kind.as_str().to_owned());
        kinds.chain(families).chain(["*".to_owned()]).collect()
    }
}

impl fmt::Display for EventFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("*"),
            Self::Family(family) => write!(f, "{family}.*"),
            Self::Kind(kind) => f.write_str(kind.as_str()),
        }
    }
}

impl FromStr for EventFilter {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "*" {
            return Ok(Self::All);
        }
        let family = text.strip_suffix(".*");
        let found = match family {
            Some(family) => HookKind::offered().map(HookKind::family).find(|known| *known == family).map(Self::Family),
            None => HookKind::offered().find(|kind| kind.as_str() == text).map(Self::Kind),
        };
        found.ok_or_else(|| format!("'{text}' is not one of {}", Self::known().join(", ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_matches_its_events() {
        let takes = |filter: &str, kind| filter.parse::<EventFilter>().unwrap().takes(kind);
        for kind in HookKind::offered() {
            assert!(takes("*", kind) && takes(kind.as_str(), kind), "{kind}");
            assert_eq!(takes("deployment.*", kind), kind.as_str().starts_with("deployment."), "{kind}");
            assert_eq!(takes("node.*", kind), kind == HookKind::NodeStatusChanged, "{kind}");
            assert_eq!(takes("deployment.scaled", kind), kind == HookKind::Scaled, "{kind}");
        }
    }

    #[test]
    fn every_filter_reads_back_and_nothing_else_does() {
        for text in EventFilter::known() {
            assert_eq!(text.parse::<EventFilter>().unwrap().to_string(), text);
        }
        for text in ["", "deployment", "deployment.", "**", "*.scaled", "webhook.*", "webhook.test", "deploy.*", "Deployment.*"] {
            assert!(text.parse::<EventFilter>().is_err(), "{text}");
        }
    }
}
