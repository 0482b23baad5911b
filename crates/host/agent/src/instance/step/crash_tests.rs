//! Runs the life of one instance with a crash before every step, against a simulated cluster and runtime.

use ring_runtime::{Observed, Prepared};
use ring_types::{ExitOutcome, Goal, InstanceId, InstanceState, NodeId, Span, Timestamp, UnknownExit};
use uuid::Uuid;

use super::cases::assignment;
use super::{Claim, InstanceFacts, RunState, Step, next_step};
use crate::instance::desired::{Assignment, Desired};
use crate::instance::record::Record;

/// Everything that survives a crash of the agent.
struct World {
    ledger: Option<Record>,
    runtime: Observed,
    starts: u32,
    state: InstanceState,
    outcome: Option<ExitOutcome>,
    /// Digest of the deployment's image after the first report.
    pinned: Option<String>,
    /// Digest that the tag currently refers to.
    tag: u32,
    /// Digest of the image of the container.
    made_from: Option<String>,
    hold: bool,
}

impl World {
    fn new() -> Self {
        let (state, runtime) = (InstanceState::Assigned, Observed::Absent);
        Self { ledger: None, runtime, starts: 0, state, outcome: None, pinned: None, tag: 0, made_from: None, hold: false }
    }

    /// Executes a step. Results that only this run knows go into `volatile`.
    fn perform(&mut self, step: Step, volatile: &mut RunState, observed: &mut Option<Observed>) {
        match step {
            Step::Inspect => *observed = Some(self.runtime.clone()),
            Step::Write(record, _) => self.ledger = Some(*record),
            Step::AskClaim => {
                let granted = self.state < InstanceState::Running;
                volatile.claim = if granted { Claim::Granted } else { Claim::Rejected(Span(u64::MAX)) };
                self.state = self.state.max(InstanceState::Claimed);
            }
            Step::Prepare => {
                if self.runtime == Observed::Absent {
                    self.runtime = Observed::Created;
                    self.made_from = self.pinned.clone().or_else(|| Some(format!("sha256:{}", self.tag)));
                }
                volatile.prepared = Some(Prepared { image_digest: self.made_from.clone(), from_registry: true });
            }
            Step::Remove => {
                self.runtime = Observed::Absent;
                volatile.recreated |= volatile.prepared.take().is_some();
            }
            Step::Start => {
                if self.runtime == Observed::Created {
                    self.starts += 1;
                    assert!(self.pinned.is_some() && self.made_from == self.pinned, "wrong image: {:?}", self.made_from);
                    let (started_at, finished_at) = (Some(Timestamp(1)), Timestamp(2));
                    self.runtime = Observed::Exited { outcome: ExitOutcome::Code(7), started_at, finished_at };
                }
                *observed = None;
            }
            Step::Report(report) => {
                volatile.record_queued(&report);
                self.state = self.state.max(report.state);
                self.pinned = self.pinned.take().or(report.image_digest);
                self.outcome = report.exit.map(|exit| exit.outcome);
            }
            other => panic!("not expected: {other:?}"),
        }
    }

    /// Runs the agent for at most `steps` steps. Returns true when no step is left.
    fn live(&mut self, steps: usize) -> bool {
        let (mut volatile, mut observed) = (RunState::default(), None);
        // Between two runs of the agent, the tag moves to another image.
        self.tag += 1;
        for _ in 0..steps {
            let (image_digest, hold) = (self.pinned.clone(), self.hold);
            let desired = Desired::Assigned(Assignment { image_digest, hold, ..assignment(self.state, Goal::Run) });
            let step = next_step(&InstanceFacts {
                node: NodeId(Uuid::from_u128(3)),
                instance: InstanceId(Uuid::from_u128(1)),
                host_boot: "boot",
                desired: &desired,
                record: self.ledger.as_ref(),
                observed: observed.as_ref(),
                run_state: &volatile,
                now: Timestamp(9),
                since_boot: Span(9),
                heartbeat_age: Span::ZERO,
            });
            if step == Step::Wait {
                return true;
            }
            self.perform(step, &mut volatile, &mut observed);
        }
        false
    }
}

#[test]
fn a_crash_before_any_step_is_harmless() {
    let mut crashes = 0;
    for steps in 0..20 {
        let mut world = World::new();
        let finished = world.live(steps);
        crashes += usize::from(!finished);
        assert!(world.live(100), "stuck after a crash at step {steps}");
        assert_eq!((world.starts, world.outcome.clone()), (1, Some(ExitOutcome::Code(7))), "crash at step {steps}");
        assert_eq!(world.state, InstanceState::Exited);
    }
    assert!((8..20).contains(&crashes), "a life has {crashes} steps");
}

#[test]
fn repeated_crashes_at_every_step_still_converge() {
    let mut world = World::new();
    // Each run gets one more step, so that it gets a little further.
    let lives = (1..40).take_while(|steps| !world.live(*steps)).count();
    assert!(lives > 3, "{lives} lives");
    assert_eq!((world.starts, world.outcome), (1, Some(ExitOutcome::Code(7))));
}

#[test]
fn a_ledger_wiped_at_any_step_never_leads_to_a_second_start() {
    for steps in 0..20 {
        let mut world = World::new();
        world.live(steps);
        world.ledger = None;
        world.live(100);
        assert!(world.starts <= 1, "wiped at step {steps}");
        let honest = [Some(ExitOutcome::Code(7)), Some(ExitOutcome::Unknown(UnknownExit::LedgerLost))];
        assert!(honest.contains(&world.outcome), "wiped at step {steps}: {:?}", world.outcome);
    }
}

#[test]
fn a_removed_container_is_never_recreated_after_the_start() {
    for steps in 0..20 {
        let mut world = World::new();
        world.live(steps);
        let ran = world.starts;
        world.runtime = Observed::Absent;
        world.live(100);
        assert!(world.starts <= 1, "taken away at step {steps}");
        assert!(ran == 0 || world.outcome != Some(ExitOutcome::Code(0)), "invented an end at step {steps}");
    }
}

#[test]
fn an_instance_on_hold_does_not_start_whenever_the_agent_crashes() {
    for steps in 0..20 {
        let mut world = World { hold: true, ..World::new() };
        world.live(steps);
        // Another node resolved the tag first, to another image.
        world.pinned.get_or_insert_with(|| "sha256:other".to_owned());
        assert!(world.live(100), "stuck after a crash at step {steps}");
        assert_eq!((world.starts, world.state), (0, InstanceState::Preparing), "crash at step {steps}");
        world.hold = false;
        world.live(100);
        assert_eq!((world.starts, world.outcome.clone()), (1, Some(ExitOutcome::Code(7))), "crash at step {steps}");
    }
}
