//! Sends hints about changed instances to all subscribers.

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use ring_runtime::Hint;
use ring_types::InstanceId;
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

/// Number of hints that are kept for a slow receiver. A receiver that misses some gets [`Hint::Everything`].
const QUEUE: usize = 1024;

/// Sender of the hints of a driver.
#[derive(Debug)]
pub struct Hints(broadcast::Sender<Hint>);

impl Default for Hints {
    fn default() -> Self {
        Self(broadcast::Sender::new(QUEUE))
    }
}

impl Hints {
    /// Sends a hint that an instance may have changed.
    pub fn changed(&self, instance: InstanceId) {
        // Without a receiver the hint is not needed, because new receivers start with `Everything`.
        let _ = self.0.send(Hint::Instance(instance));
    }

    /// The stream for [`ring_runtime::Runtime::hints`]. It ends when the driver is dropped.
    pub fn stream(&self) -> BoxStream<'static, Hint> {
        let hints = stream::unfold(self.0.subscribe(), |mut hints| async move {
            match hints.recv().await {
                Ok(hint) => Some((hint, hints)),
                Err(RecvError::Lagged(_)) => Some((Hint::Everything, hints)),
                Err(RecvError::Closed) => None,
            }
        });
        stream::once(async { Hint::Everything }).chain(hints).boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn new_and_lagging_subscribers_get_a_rescan_hint() {
        let instance: InstanceId = "00000000-0000-0000-0000-000000000001".parse().unwrap();
        let hints = Hints::default();
        let mut stream = hints.stream();
        hints.changed(instance);
        assert_eq!(stream.next().await, Some(Hint::Everything));
        assert_eq!(stream.next().await, Some(Hint::Instance(instance)));
        for _ in 0..=QUEUE {
            hints.changed(instance);
        }
        assert_eq!(stream.next().await, Some(Hint::Everything));
        drop(hints);
        assert_eq!(stream.count().await, QUEUE, "the stream delivers the kept hints and then ends");
    }
}
