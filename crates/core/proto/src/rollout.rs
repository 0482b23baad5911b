//! Conversion of an update. Its message has a flag for each strategy except the first.

use ring_state::{Rollout, Strategy};

use crate::field::Field;
use crate::state::v1 as wire;
use crate::{Wire, WireError};

impl Wire for Rollout {
    type Message = wire::Rollout;

    fn to_wire(&self) -> Self::Message {
        wire::Rollout {
            phase: self.phase.put(),
            deadline: self.deadline.put(),
            progress_at: self.progress_at.put(),
            ready: self.ready,
            at_once: self.strategy == Strategy::AtOnce,
            by_slot: self.strategy == Strategy::BySlot,
            canary: self.canary.put(),
        }
    }

    fn from_wire(message: Self::Message) -> Result<Self, WireError> {
        let strategy = match (message.at_once, message.by_slot) {
            (true, _) => Strategy::AtOnce,
            (false, true) => Strategy::BySlot,
            (false, false) => Strategy::StartFirst,
        };
        Ok(Self {
            phase: take!("Rollout", message.phase),
            deadline: take!("Rollout", message.deadline),
            progress_at: take!("Rollout", message.progress_at),
            ready: message.ready,
            strategy,
            canary: take!("Rollout", message.canary),
        })
    }
}

#[cfg(test)]
impl crate::testing::Sample for Rollout {
    fn sample(source: &mut crate::testing::Source<'_>) -> Self {
        use crate::testing::Sample;
        Self {
            phase: Sample::sample(source),
            deadline: Sample::sample(source),
            progress_at: Sample::sample(source),
            ready: Sample::sample(source),
            strategy: *source.one_of(&[Strategy::StartFirst, Strategy::BySlot, Strategy::AtOnce]),
            canary: Sample::sample(source),
        }
    }
}
