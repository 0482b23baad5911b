//! Limits the handshakes that a control node works on. See docs/design/raft.md#overload.

use std::pin::pin;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::Purpose;

const TURNS: usize = 64;
/// Only control nodes use these, unless a client lies. They then compete with the liar for the other turns.
const MEMBER_TURNS: usize = 16;
/// Clients give up after three seconds. A later handshake would cost the same, and they would repeat it.
const LONGEST_WAIT: Duration = Duration::from_secs(2);
/// A longer handshake waits for its client, and must not block the others.
const LONGEST_TURN: Duration = Duration::from_millis(250);

pub(super) struct Turns {
    all: Semaphore,
    members: Semaphore,
    longest_wait: Duration,
    longest_turn: Duration,
}

impl Default for Turns {
    fn default() -> Self {
        let (all, members) = (Semaphore::new(TURNS), Semaphore::new(MEMBER_TURNS));
        Self { all, members, longest_wait: LONGEST_WAIT, longest_turn: LONGEST_TURN }
    }
}

impl Turns {
    /// Runs the handshakes in the order of the calls. None if this one got no turn in time.
    pub(super) async fn run<T>(&self, purpose: Purpose, handshake: impl Future<Output = T>) -> Option<T> {
        let reserved = if purpose == Purpose::Other { None } else { self.members.try_acquire().ok() };
        let turn = match reserved {
            Some(turn) => turn,
            None => timeout(self.longest_wait, self.all.acquire()).await.ok()?.ok()?,
        };
        let mut handshake = pin!(handshake);
        if let Ok(result) = timeout(self.longest_turn, &mut handshake).await {
            return Some(result);
        }
        drop(turn);
        Some(handshake.await)
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    const NEVER: Duration = Duration::from_hours(1);

    #[tokio::test]
    async fn a_control_node_passes_agents_that_get_no_turn() {
        let turns = Turns { longest_wait: Duration::from_millis(1), ..Turns::default() };
        let _busy = turns.all.acquire_many(TURNS as u32).await.unwrap();
        assert_eq!(turns.run(Purpose::Other, async { panic!("a refused connection causes no work") }).await, None::<()>);
        assert_eq!(turns.run(Purpose::Raft, ready(1)).await, Some(1));
    }

    #[tokio::test]
    async fn a_slow_client_gives_up_its_turn_and_still_connects() {
        let turns =
            Turns { all: Semaphore::new(1), longest_wait: NEVER, longest_turn: Duration::from_millis(1), ..Turns::default() };
        let (done, after_next) = tokio::sync::oneshot::channel();
        let both =
            async { tokio::join!(turns.run(Purpose::Other, after_next), turns.run(Purpose::Other, async { done.send(()) })) };
        assert_eq!(timeout(Duration::from_mins(1), both).await.unwrap(), (Some(Ok(())), Some(Ok(()))));
    }
}
