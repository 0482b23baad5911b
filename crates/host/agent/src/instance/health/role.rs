//! Runs the check `primary` of one instance. It selects the instance, and says nothing about its health.

use std::time::Duration;

use futures::Stream;
use ring_runtime::now;
use ring_types::CheckSpec;
use tokio::time::{Instant, sleep_until};

use super::checks::MIN_INTERVAL;
use super::history::{History, ProbeResult};
use super::probe::{ProbeOutcome, ProbeTarget, probe};
use crate::instance::mailbox::Mailbox;

/// One success makes the claim, and `threshold` failures in a row withdraw it.
struct Claim {
    is_primary: bool,
    failures: u32,
}

impl Claim {
    fn record(&mut self, has_passed: bool, threshold: u32) {
        self.failures = if has_passed { 0 } else { self.failures.saturating_add(1) };
        self.is_primary = has_passed || (self.is_primary && self.failures < threshold);
    }
}

pub(super) struct RoleWatch<'a> {
    subject: &'a ProbeTarget,
    history: &'a History,
    mailbox: &'a Mailbox,
    claim: Claim,
    /// The text of the last probe in the history. A probe each second would displace those of the health checks.
    recorded: Option<String>,
    next_probe: Instant,
}

impl<'a> RoleWatch<'a> {
    /// `is_primary` is the last report, which holds until probes refute it.
    pub(super) fn new(subject: &'a ProbeTarget, history: &'a History, mailbox: &'a Mailbox, is_primary: bool) -> Self {
        Self { subject, history, mailbox, claim: Claim { is_primary, failures: 0 }, recorded: None, next_probe: Instant::now() }
    }

    /// The role after each probe. The stream is empty for an instance without the check.
    pub(super) fn roles(self) -> impl Stream<Item = bool> + use<'a> {
        futures::stream::unfold(self, async |mut watch| {
            let subject = watch.subject;
            watch.probe(subject.spec.primary.as_ref()?).await;
            Some((watch.claim.is_primary, watch))
        })
    }

    async fn probe(&mut self, check: &CheckSpec) {
        sleep_until(self.next_probe).await;
        let (started_at, from) = (now(), Instant::now());
        self.next_probe = from + check.interval.max(MIN_INTERVAL).duration();
        // The pause of a backup changes no role.
        if self.mailbox.freeze.is_frozen() {
            return;
        }
        let found = probe(self.subject, check).await;
        if found.conclusive && (found.result.healthy || !self.mailbox.freeze.may_have_delayed(started_at)) {
            self.claim.record(found.result.healthy, check.threshold);
        }
        self.record(started_at, from.elapsed(), &found);
    }

    fn record(&mut self, at: ring_types::Timestamp, took: Duration, found: &ProbeOutcome) {
        let (check, healthy) = (self.subject.spec.health_checks.len() as u32, found.result.healthy);
        let is_repeated = self.recorded.replace(found.result.message.clone()).as_ref() == Some(&found.result.message);
        if !is_repeated || !self.history.has(check) {
            let message = self.subject.spec.hide_in_output(&found.text());
            self.history.add(ProbeResult { at, check, healthy, duration: took.into(), message, timed_out: found.timed_out });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_success_claims_the_role_and_only_repeated_failures_withdraw_it() {
        let mut claim = Claim { is_primary: false, failures: 0 };
        let roles = [false, true, false, true, false, false, false].map(|has_passed| {
            claim.record(has_passed, 2);
            claim.is_primary
        });
        assert_eq!(roles, [false, true, true, true, true, false, false]);
    }
}
