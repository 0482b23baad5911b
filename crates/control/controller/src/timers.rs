//! The times at which deployments have to be checked again.

use std::collections::{BTreeMap, BTreeSet};

use ring_types::{DeploymentId, Timestamp};

/// One timer for each deployment, sorted by id and by time.
#[derive(Default)]
pub(crate) struct Timers {
    by_id: BTreeMap<DeploymentId, Timestamp>,
    by_time: BTreeSet<(Timestamp, DeploymentId)>,
}

impl Timers {
    pub(crate) fn set(&mut self, id: DeploymentId, at: Timestamp) {
        self.remove(id);
        self.by_id.insert(id, at);
        self.by_time.insert((at, id));
    }

    /// Sets a timer unless an earlier one exists.
    pub(crate) fn set_earlier(&mut self, id: DeploymentId, at: Timestamp) {
        if self.by_id.get(&id).is_none_or(|known| at < *known) {
            self.set(id, at);
        }
    }

    pub(crate) fn remove(&mut self, id: DeploymentId) {
        if let Some(at) = self.by_id.remove(&id) {
            self.by_time.remove(&(at, id));
        }
    }

    /// The deployments with an expired timer, the earliest first.
    pub(crate) fn due(&self, now: Timestamp) -> impl Iterator<Item = DeploymentId> {
        self.by_time.iter().take_while(move |(at, _)| *at <= now).map(|(_, id)| *id)
    }

    /// The time of the earliest timer.
    pub(crate) fn first(&self) -> Option<Timestamp> {
        self.by_time.first().map(|(at, _)| *at)
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn each_deployment_has_one_timer() {
        let id = |number| DeploymentId(Uuid::from_u128(number));
        let mut timers = Timers::default();
        timers.set(id(1), Timestamp(10));
        timers.set(id(2), Timestamp(5));
        timers.set_earlier(id(2), Timestamp(7));
        assert_eq!((timers.first(), timers.due(Timestamp(9)).collect::<Vec<_>>()), (Some(Timestamp(5)), vec![id(2)]));
        timers.set(id(2), Timestamp(20));
        assert_eq!(timers.due(Timestamp(30)).collect::<Vec<_>>(), [id(1), id(2)]);
        timers.remove(id(1));
        assert_eq!(timers.first(), Some(Timestamp(20)));
    }
}
