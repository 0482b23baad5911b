//! Lets the instances of a batch share the requests that are equal for all of them.

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use ring_support::locks::Locks;

/// An answer with the number of calls before its request.
type Answer<T> = tokio::sync::Mutex<Option<(u64, T)>>;

/// This is no cache: each caller gets the answer of a request that began after its call, so it sees all earlier changes.
pub(crate) struct SharedReads<T> {
    calls: AtomicU64,
    answers: Locks<String, Answer<T>>,
}

impl<T> Default for SharedReads<T> {
    fn default() -> Self {
        Self { calls: AtomicU64::new(0), answers: Locks::default() }
    }
}

impl<T: Clone> SharedReads<T> {
    /// Sends one request for each key at a time. All callers that arrive meanwhile share the next one.
    pub(crate) async fn read(&self, key: &str, request: impl Future<Output = T>) -> T {
        let (answer, earlier_calls) = (self.answers.get(key.to_owned()), self.calls.fetch_add(1, SeqCst));
        let mut answer = answer.lock().await;
        match &*answer {
            Some((calls, shared)) if *calls > earlier_calls => shared.clone(),
            _ => {
                let calls = self.calls.load(SeqCst);
                answer.insert((calls, request.await)).1.clone()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::pin::pin;

    use futures::future::join_all;
    use futures::{FutureExt as _, poll};
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn callers_during_a_request_share_the_next_one_and_never_get_an_older_answer() {
        let (reads, (reply, answer)) = (SharedReads::default(), oneshot::channel());
        let mut first = pin!(reads.read("image", answer.map(Result::unwrap)));
        assert!(poll!(&mut first).is_pending());
        let (second_reply, second_answer) = oneshot::channel::<()>();
        let second_answer = second_answer.shared();
        let mut others = join_all((1..=20).map(|number| reads.read("image", second_answer.clone().map(move |_| number))));
        assert!(poll!(&mut others).is_pending());
        assert_eq!(reads.read("other image", ready(99)).await, 99);
        reply.send(0).unwrap();
        assert_eq!(first.await, 0);
        assert!(poll!(&mut others).is_pending());
        // This call comes after the request of the others has begun.
        let mut late = pin!(reads.read("image", ready(21)));
        assert!(poll!(&mut late).is_pending());
        second_reply.send(()).unwrap();
        assert_eq!(futures::join!(late, others), (21, vec![1; 20]));
    }

    #[tokio::test]
    async fn a_cancelled_request_passes_to_the_next_caller() {
        let reads = SharedReads::default();
        let (mut first, mut next) = (Box::pin(reads.read("image", pending())), pin!(reads.read("image", ready(2))));
        assert!(poll!(&mut first).is_pending() && poll!(&mut next).is_pending());
        drop(first);
        assert_eq!(next.await, 2);
    }
}
