//! Stops worker instances because of failing health checks.

use ring_state::Instance;
use ring_types::{CheckAction, FailingCheck, Goal, InstanceState, StopCause};

use crate::deployment::DeploymentPlanner;
use crate::deployment::view::{self, InstanceView};
use crate::messages;

/// Applies `on_failure` of the failing health checks. `stop` has priority over `restart`.
pub(super) fn stop_unhealthy(planner: &mut DeploymentPlanner<'_, '_>) {
    let checks = &planner.deployment.spec.health_checks;
    for view in planner.views.iter_mut().filter(|view| view.goal == Goal::Run && view.state == InstanceState::Running) {
        let actions: Vec<_> =
            failing(view).iter().filter_map(|one| checks.get(one.check as usize)).map(|c| c.on_failure).collect();
        if actions.contains(&CheckAction::Stop) {
            view::set_goal(view, Goal::Stop, StopCause::StoppedByCheck, planner.out);
        } else if actions.contains(&CheckAction::Restart) {
            view::set_goal(view, Goal::Stop, StopCause::Unhealthy, planner.out);
        }
    }
}

/// Returns the failing health checks of an instance.
pub(super) fn failing<'a>(view: &InstanceView<'a>) -> &'a [FailingCheck] {
    view.record.and_then(|record| record.health.as_deref()).map_or(&[], |health| &health.failing)
}

/// Returns true if the instance runs, has the goal `run` and fails a health check.
pub(super) fn is_unhealthy(view: &InstanceView<'_>) -> bool {
    runs(view) && !failing(view).is_empty()
}

/// Returns true if the instance runs, has the goal `run` and has not passed its readiness checks.
pub(super) fn is_unready(planner: &DeploymentPlanner<'_, '_>, view: &InstanceView<'_>) -> bool {
    let ready = |record: &Instance| record.is_ready(&planner.deployment.spec);
    runs(view) && !view.record.is_some_and(ready)
}

fn runs(view: &InstanceView<'_>) -> bool {
    view.goal == Goal::Run && view.state == InstanceState::Running
}

/// Returns the message of the first failing health check.
pub(super) fn failure_message(planner: &DeploymentPlanner<'_, '_>, view: &InstanceView<'_>) -> String {
    match failing(view).first() {
        Some(one) => {
            let check = planner.deployment.spec.health_checks.get(one.check as usize);
            messages::failing_check(one.check, check.map(|check| &check.kind), &one.message)
        }
        None => "a health check failed".to_owned(),
    }
}
