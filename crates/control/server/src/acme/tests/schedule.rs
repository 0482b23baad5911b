//! Tests of the pure decisions.

use ring_state::{Certificate, CertificateFailure, IssuedCertificate, State};
use ring_types::{Name, Span, Timestamp};

use crate::acme::attempt::row_of;
use crate::acme::schedule::{self, Candidate, MAX_ATTEMPTS, Outcome, Pace, Step};

const NOW: Timestamp = Timestamp(1_000_000_000);

fn after(seconds: u64) -> Timestamp {
    NOW + Span::seconds(seconds)
}

fn issued(seconds: u64) -> IssuedCertificate {
    let (chain, issuer, directory) = (seconds.to_string(), String::new(), "old".to_owned());
    IssuedCertificate { chain, issuer, directory, not_before: NOW - Span::seconds(60), not_after: after(seconds) }
}

fn failure(message: &str) -> CertificateFailure {
    CertificateFailure { message: message.to_owned(), next_step: String::new(), at: NOW, failed_orders: 1 }
}

#[test]
fn the_row_determines_the_step() {
    let next = |row: &Certificate, used: bool, directory: &str| {
        let plan = schedule::plan(Some(row), Name::new("shop").ok().filter(|_| used).as_ref(), false, directory, NOW);
        (plan.step, plan.at.max(NOW))
    };
    let mut row = row_of(&State::default(), "a.test", NOW);
    assert_eq!(next(&row, true, "old"), (Step::Order, NOW));
    assert_eq!(next(&row, false, "old"), (Step::Delete, NOW));
    (row.issued, row.due) = (Some(issued(90)), after(60));
    assert_eq!(next(&row, true, "old"), (Step::ReadWindow, NOW));
    assert_eq!(next(&row, true, "new"), (Step::Order, NOW));
    assert_eq!(next(&row, false, "old"), (Step::Delete, after(90)));
    row.failure = Some(failure("rejected"));
    assert_eq!(next(&row, true, "new"), (Step::Order, after(60)));
}

#[test]
fn retries_slow_down_after_the_grace_time() {
    let mut pace = Pace::default().after(Outcome::NotYet, NOW).after(Outcome::NotYet, after(5));
    assert!(pace.in_grace(after(9)) && !pace.in_grace(after(10)));
    for seconds in [5, 10, 20, 40, 80, 160, 300, 300] {
        pace = pace.after(Outcome::Retry, NOW);
        assert_eq!(pace.start(schedule::plan(None, None, false, "", NOW)), after(seconds));
    }
}

#[test]
fn the_service_sets_the_interval_of_renewal_windows() {
    let plan = schedule::Plan { step: Step::ReadWindow, at: Timestamp(0), due: NOW };
    for (requested, seconds) in [(None, 21_600), (Some(0), 60), (Some(900), 900), (Some(999_999), 86_400)] {
        assert_eq!(Pace::default().after(Outcome::WindowRead(requested.map(Span::seconds)), NOW).start(plan), after(seconds));
    }
    assert!(schedule::Plan { due: after(1), ..plan }.continues(plan));
    assert!(!schedule::Plan { step: Step::Order, ..plan }.continues(plan));
}

#[test]
fn the_last_sixth_of_the_lifetime_is_urgent() {
    assert_eq!([439, 440, 9999].map(|seconds| schedule::is_urgent(&issued(540), after(seconds))), [false, true, true]);
}

#[test]
fn changing_details_cause_no_log_entries() {
    assert!(schedule::is_repeated(&failure("a"), &failure("a"), 0));
    assert!(schedule::is_repeated(&failure("a"), &failure("b"), 1));
    assert!(!schedule::is_repeated(&failure("a"), &failure("b"), 0));
}

#[test]
fn no_hour_has_five_failed_orders() {
    for first in 1..20 {
        assert!((first..first + 4).map(|failed| schedule::order_delay(failed).0).sum::<u64>() > 3_600_000);
    }
}

#[test]
fn failing_hosts_leave_room_for_others() {
    let candidates = (0..100).map(|n| Candidate { step: Step::Order, since: after(n), host: n.to_string(), failing: n < 99 });
    let selected = schedule::select(candidates.collect(), [0, MAX_ATTEMPTS - 1]);
    assert_eq!(selected.iter().map(|candidate| candidate.host.as_str()).collect::<Vec<_>>(), ["0", "99"]);
}

#[test]
fn short_and_long_lifetimes_are_renewed_near_two_thirds() {
    for seconds in [6, 60, 90 * 86_400] {
        let thousandths = schedule::renewal_time(&issued(seconds), NOW).since(NOW).0 / seconds;
        assert!((630..=667).contains(&thousandths), "{seconds}: {thousandths}");
    }
}

#[test]
fn extreme_windows_give_a_stable_time_before_the_expiry() {
    let issued = issued(99_940);
    for (window, expected) in [((Timestamp(0), NOW), after(600)), ((after(200_000), after(300_000)), after(89_940))] {
        assert_eq!(schedule::time_in_window(&issued, window, after(60_000), NOW), expected);
        assert_eq!(schedule::time_in_window(&issued, window, expected, after(5)), expected);
    }
}
