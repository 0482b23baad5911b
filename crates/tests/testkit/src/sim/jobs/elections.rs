//! Replaces the leader at a chosen step of a run or a release.

use ring_state::State;

use crate::sim::check::{Checked, ensure};
use crate::sim::network::{ToAgent, ToControl};
use crate::sim::run::{Event, Sim};

/// The duration of an election in milliseconds.
const ELECTION: u64 = 300;
/// The delay of a late message in milliseconds. The message arrives after the next scheduled time.
const LATE: u64 = 7000;

/// The fault of the messages that are in transit when the leader crashes. They include the plans of this leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// Proposals reach the new leader during its first plan.
    Normal,
    /// Proposals, replies and assignments are lost.
    Lost,
    /// Proposals and messages of agents arrive now, and again after the next scheduled time.
    Repeated,
    /// Proposals, replies and messages of agents arrive after the next scheduled time.
    Late,
}

/// Returns false for periodic events. A turn of an agent reaches the leader only through a message, which is a step.
fn is_step(event: &Event) -> bool {
    !matches!(
        event,
        Event::Timers
            | Event::Releases
            | Event::Leases { .. }
            | Event::Scale { .. }
            | Event::AgentTurn(_)
            | Event::ToControl { message: ToControl::Heartbeat { .. }, .. }
            | Event::ToAgent { message: ToAgent::Beat { .. }, .. }
    )
}

impl Sim {
    /// Crashes the leader. The next one starts after `delay` milliseconds, and its clock differs by `jump`.
    pub(super) fn replace_leader(&mut self, delay: u64, jump: i64) {
        let Some(leader) = self.control.leader.take() else { return };
        self.record_event(|| format!("member {leader}, the leader, crashes for {delay} ms, and the clock jumps by {jump} ms"));
        self.control.close_sessions(leader);
        self.jobs.clock_offset += jump;
        self.after(delay, Event::Elect);
    }

    /// Crashes the leader after a number of steps. The leader stays if `end` is true earlier, which may take `limit` milliseconds.
    pub(crate) fn elect_before(&mut self, end: impl Fn(&State) -> bool, limit: i64, step: usize, delivery: Delivery) -> Checked {
        let (mut steps, deadline) = (0, self.now + limit);
        while !end(self.control.tip()) {
            ensure(self.now < deadline, || format!("the scenario has not ended: {:?}", self.find_unrecovered()))?;
            let Some(entry) = self.queue.first_entry() else { break };
            self.now = entry.key().0;
            steps += usize::from(is_step(entry.get()));
            if steps > step {
                self.replace_leader(ELECTION, 0);
                self.disturb_messages(delivery);
                break;
            }
            let event = entry.remove();
            self.handle_event(*event)?;
        }
        Ok(())
    }

    fn disturb_messages(&mut self, delivery: Delivery) {
        for ((at, _), event) in std::mem::take(&mut self.queue) {
            let delay = (at - self.now) as u64;
            match (delivery, *event) {
                (Delivery::Lost, Event::ToControl { .. }) => {}
                (Delivery::Lost, Event::Commit(proposal) | Event::Answer(proposal, _)) => {
                    self.after(delay, Event::NoAnswer(proposal));
                }
                // A session delivers its messages in order, or it ends.
                (Delivery::Lost, Event::ToAgent { node, session, .. }) => {
                    self.after(delay, Event::ToAgent { node, session, message: ToAgent::Goodbye });
                }
                (Delivery::Repeated, event @ (Event::Commit(_) | Event::ToControl { .. })) => {
                    self.after(delay, event.clone());
                    self.after(LATE, event);
                }
                (Delivery::Late, event @ (Event::Commit(_) | Event::Answer(..) | Event::ToControl { .. })) => {
                    self.after(LATE, event);
                }
                // The new leader plans one millisecond after its election.
                (Delivery::Normal, event @ Event::Commit(_)) => self.after(ELECTION + 2, event),
                (_, event) => self.after(delay, event),
            }
        }
    }
}
