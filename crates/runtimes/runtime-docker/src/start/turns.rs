//! Limits the number of starts that an engine works on. Without a limit, they share the processors and all finish late.
//!
//! See `docs/design/runtimes.md#container-starts` for the measurements.

use std::pin::pin;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::timeout;

/// A start also waits for the disk and the kernel, so one for each processor would leave them idle.
const TURNS_PER_PROCESSOR: usize = 4;

/// A longer start waits for something else, such as a network file system, and must not block the others.
const LONGEST_TURN: Duration = Duration::from_secs(2);

/// The agent cannot withdraw a waiting start, so the wait has to fit into the margin of `stop_on_disconnect`.
const LONGEST_WAIT: Duration = Duration::from_secs(5);

pub(super) struct Turns {
    free: Semaphore,
    longest_turn: Duration,
    longest_wait: Duration,
}

impl Turns {
    pub(super) fn new(processors: u16) -> Self {
        let free = Semaphore::new(usize::from(processors.max(1)) * TURNS_PER_PROCESSOR);
        Self { free, longest_turn: LONGEST_TURN, longest_wait: LONGEST_WAIT }
    }

    /// Runs `start` in the order of the calls.
    pub(super) async fn run<T>(&self, start: impl Future<Output = T>) -> T {
        let turn = timeout(self.longest_wait, self.free.acquire()).await;
        let mut start = pin!(start);
        if let Ok(result) = timeout(self.longest_turn, &mut start).await {
            return result;
        }
        drop(turn);
        start.await
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures::future::join_all;
    use futures::poll;

    use super::*;

    const NEVER: Duration = Duration::from_hours(1);

    #[tokio::test]
    async fn a_start_waits_for_the_end_of_an_earlier_one() {
        let turns = Turns { longest_turn: NEVER, longest_wait: NEVER, ..Turns::new(1) };
        let ends = Semaphore::new(0);
        let mut earlier = join_all((0..TURNS_PER_PROCESSOR).map(|_| turns.run(ends.acquire())));
        let mut next = pin!(turns.run(ready(())));
        assert!(poll!(&mut earlier).is_pending() && poll!(&mut next).is_pending());
        ends.add_permits(1);
        assert!(poll!(&mut earlier).is_pending() && poll!(&mut next).is_ready());
    }

    #[tokio::test]
    async fn each_time_limit_lets_a_start_pass_hanging_ones() {
        let short = Duration::from_millis(1);
        for (longest_turn, longest_wait) in [(short, NEVER), (NEVER, short)] {
            let turns = Turns { longest_turn, longest_wait, ..Turns::new(1) };
            tokio::select! {
                biased;
                _ = join_all((0..TURNS_PER_PROCESSOR).map(|_| turns.run(pending::<()>()))) => panic!("a hanging start has ended"),
                passed = timeout(Duration::from_mins(1), turns.run(ready(()))) => passed.unwrap(),
            }
        }
    }
}
