//! Refuses requests at once when the store has more of them than it can finish in a second. See docs/design/raft.md#overload.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use ring_support::lock;

/// A request counts once more for each of these in its body, because a large manifest costs as much as many small changes.
const BYTES_PER_REQUEST: u64 = 1024;
/// A few large requests must not keep all others out.
const MAX_WEIGHT: u64 = 16;
/// So many open requests are always accepted. With a slow disk, they still fill the batches of the log.
const MIN_OPEN: usize = 256;
/// This limits the first burst, before any request is late.
const MAX_OPEN: usize = 2048;
/// A request that waits longer shows an overload.
const TARGET: Duration = Duration::from_secs(1);
/// The limit stays for this time after a refusal. Otherwise each short relief would admit another burst.
const OVERLOAD_TIME: Duration = Duration::from_secs(2);

/// The number of requests that one request counts as.
#[derive(Clone, Copy)]
pub(crate) struct Weight(usize);

impl Weight {
    pub(crate) const ONE: Self = Self(1);

    pub(crate) fn of_body(bytes: u64) -> Self {
        Self((1 + bytes / BYTES_PER_REQUEST).min(MAX_WEIGHT) as usize)
    }
}

/// The requests of one kind that wait for the store.
#[derive(Default)]
pub(crate) struct Backlog(Mutex<Queue>);

#[derive(Default)]
struct Queue {
    /// The start of each open request, in the order of arrival.
    open: BTreeMap<u64, (Instant, Weight)>,
    weight: usize,
    next: u64,
    finished: Finished,
    refused_at: Option<Instant>,
}

/// Counts finished requests in periods of [`TARGET`].
#[derive(Default)]
struct Finished {
    since: Option<Instant>,
    current: usize,
    previous: usize,
}

impl Finished {
    fn advance(&mut self, now: Instant) -> &mut Self {
        let age = now.duration_since(*self.since.get_or_insert(now));
        if age >= TARGET {
            *self = Self { since: Some(now), current: 0, previous: if age < 2 * TARGET { self.current } else { 0 } };
        }
        self
    }
}

impl Queue {
    fn accepts(&mut self, now: Instant) -> bool {
        if self.weight < MIN_OPEN {
            return true;
        }
        let is_late = self.open.first_key_value().is_some_and(|(_, (start, _))| now.duration_since(*start) >= TARGET);
        let is_overloaded = is_late || self.refused_at.is_some_and(|at| now.duration_since(at) < OVERLOAD_TIME);
        let finished = self.finished.advance(now);
        let limit = if is_overloaded { finished.previous.max(finished.current).min(MAX_OPEN) } else { MAX_OPEN };
        let has_room = self.weight < limit;
        if !has_room {
            self.refused_at = Some(now);
        }
        has_room
    }

    fn begin(&mut self, now: Instant, weight: Weight) -> u64 {
        self.next += 1;
        self.weight += weight.0;
        self.open.insert(self.next, (now, weight));
        self.next
    }

    fn end(&mut self, number: u64, now: Instant) {
        let Some((_, Weight(weight))) = self.open.remove(&number) else { return };
        self.weight -= weight;
        self.finished.advance(now).current += weight;
    }
}

impl Backlog {
    /// Whether another request may begin. The caller asks before it reads the body, so a refusal costs almost nothing.
    pub(crate) fn accepts(&self) -> bool {
        lock(&self.0).accepts(Instant::now())
    }

    /// Counts a request until the result is dropped. Only the wait for the store counts, so a slow client delays no other one.
    pub(crate) fn enter(&self, weight: Weight) -> Waiting<'_> {
        Waiting(self, lock(&self.0).begin(Instant::now(), weight))
    }
}

pub(crate) struct Waiting<'a>(&'a Backlog, u64);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        lock(&self.0.0).end(self.1, Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Offers requests for 20 seconds to a store that finishes one in each `cost` milliseconds. Returns the finished and the
    /// refused requests of the second half, and the longest wait in it.
    fn simulate(per_millisecond: usize, cost: u64) -> (usize, usize, Duration) {
        let (mut queue, start) = (Queue::default(), Instant::now());
        let (mut finished, mut refused, mut longest) = (0, 0, Duration::ZERO);
        for millis in 0..20_000 {
            let now = start + Duration::from_millis(millis);
            if millis == 10_000 {
                (finished, refused, longest) = (0, 0, Duration::ZERO);
            }
            for _ in 0..per_millisecond {
                if queue.accepts(now) {
                    queue.begin(now, Weight::ONE);
                } else {
                    refused += 1;
                }
            }
            if let Some((&number, &(begun, _))) = queue.open.first_key_value().filter(|_| millis % cost == 0) {
                queue.end(number, now);
                (finished, longest) = (finished + 1, longest.max(now - begun));
            }
        }
        (finished, refused, longest)
    }

    #[test]
    fn a_load_within_the_capacity_is_never_refused() {
        assert_eq!(simulate(1, 1), (10_000, 0, Duration::ZERO));
    }

    #[test]
    fn ten_times_the_capacity_keeps_the_throughput_and_a_wait_of_a_second() {
        let (finished, refused, longest) = simulate(5, 2);
        assert_eq!(finished, 5_000);
        assert!(refused.abs_diff(45_000) < 10 && longest < TARGET + TARGET / 10, "{refused}, {longest:?}");
    }

    #[test]
    fn a_burst_is_accepted_up_to_the_highest_limit() {
        let accepted = |weight| {
            let (mut queue, now) = (Queue::default(), Instant::now());
            std::iter::from_fn(|| queue.accepts(now).then(|| queue.begin(now, weight))).count()
        };
        assert_eq!([300, 3 << 10, 8 << 20].map(Weight::of_body).map(accepted), [MAX_OPEN, MAX_OPEN / 4, MAX_OPEN / 16]);
    }
}
