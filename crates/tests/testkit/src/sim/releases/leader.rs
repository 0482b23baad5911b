//! Simulates the loops of the leader for releases and canaries. Their decisions are the real ones, and the requests are a model.

use ring_planner::canary::judge;
use ring_planner::{PlanTime, plan_releases};
use ring_state::{Command, Deployment};
use ring_types::RequestId;
use ring_types::traffic::{Comparison, Counts, Observation};

use super::{FAILING, FAILING_IN_EVEN_TERMS, FAILING_IN_ODD_TERMS};
use crate::sim::control::{Ids, Origin};
use crate::sim::run::{Mutation, Sim};

/// Returns the counts of this leader: each version gets 100 requests per second while the canary is ready.
fn observe(canary: &Deployment, term: u64, when: PlanTime) -> Observation {
    let since = when.leading_since.max(canary.created_at);
    let ready_at = canary.canary().and_then(|canary| canary.ready_at);
    let requests = ready_at.map_or(0, |ready_at| when.now.since(ready_at.max(since)).0 / 10);
    let of_term = if term.is_multiple_of(2) { FAILING_IN_EVEN_TERMS } else { FAILING_IN_ODD_TERMS };
    let errors = if [FAILING, of_term].contains(&canary.spec.image.as_str()) { requests / 5 } else { 0 };
    let total = Comparison { canary: Counts { requests, errors }, previous: Counts { requests, errors: 0 } };
    Observation { since, total, recent: total, silent: Vec::new() }
}

impl Sim {
    /// Proposes each decision again until the state has it. Without a request id, only the state machine prevents a repetition.
    pub(super) fn lead_releases(&mut self) {
        let Some(when) = self.control.plan_time(self.now) else { return };
        let state = self.control.tip().clone();
        let decide = |canary: &Deployment| judge(&state, canary, &observe(canary, self.control.term, when), when.now);
        let actions: Vec<_> = state.canaries().filter_map(|canary| decide(canary)).collect();
        if !actions.is_empty() {
            self.propose(Origin::Nobody, RequestId::NONE, Command::Plan { actions });
        }
        if self.mutated(Mutation::NeverEndRelease) {
            return;
        }
        for command in plan_releases(&state, when, &mut Ids(&mut self.rng)) {
            self.propose(Origin::Nobody, RequestId::NONE, command.into());
        }
    }
}
