//! Limits the number of concurrent pulls, and shares one pull between all requests for the same image and login.

use std::collections::HashMap;
use std::future::Future;
use std::sync::{Arc, Mutex, Weak};

use futures::FutureExt;
use futures::future::{BoxFuture, WeakShared};
use ring_support::lock;
use ring_types::PullProgress;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use ring_runtime::registry::PullError;

/// Maximum number of concurrent pulls with progress. An engine also downloads several layers of each image in parallel.
const MAX_PULLS: usize = 8;

/// Permission for one of the concurrent pulls. A pull without progress returns it, so that unresponsive registries do not delay
/// other pulls. It may later continue without a slot.
pub(crate) struct PullSlot {
    permit: Option<OwnedSemaphorePermit>,
    has_stalled: watch::Sender<bool>,
}

impl PullSlot {
    pub(crate) fn release(&mut self) {
        self.permit = None;
        self.has_stalled.send_replace(true);
    }

    pub(crate) fn is_held(&self) -> bool {
        self.permit.is_some()
    }
}

/// Result of a pull: the digest of the image, if the engine reported it.
type Pulled = Result<Option<String>, PullError>;

type Pulling = BoxFuture<'static, Pulled>;

struct Running {
    pulling: WeakShared<Pulling>,
    has_stalled: watch::Receiver<bool>,
}

/// The progress of one pull, by layer.
#[derive(Default)]
pub(crate) struct Meter(Mutex<HashMap<String, PullProgress>>);

impl Meter {
    /// Reads one message of the engine. `counts` are the done and the total bytes of its step.
    pub(crate) fn record(&self, layer: &str, status: &str, counts: Option<(u64, u64)>) {
        let mut layers = lock(&self.0);
        match (status, counts, layers.get_mut(layer)) {
            ("Downloading", Some((bytes, total)), _) => drop(layers.insert(layer.to_owned(), PullProgress { bytes, total })),
            ("Download complete", _, Some(known)) => known.bytes = known.total,
            _ => {}
        }
    }

    fn sum(&self) -> PullProgress {
        let layers = lock(&self.0);
        PullProgress { bytes: layers.values().map(|one| one.bytes).sum(), total: layers.values().map(|one| one.total).sum() }
    }
}

/// The pulls of one engine. A pull is cancelled when no request waits for it.
#[derive(Clone)]
pub(crate) struct Pulls {
    slots: Arc<Semaphore>,
    running: Arc<Mutex<HashMap<String, Running>>>,
    /// By image. An entry lives as long as its pull.
    meters: Arc<Mutex<HashMap<String, Weak<Meter>>>>,
}

impl Default for Pulls {
    fn default() -> Self {
        Self { slots: Arc::new(Semaphore::new(MAX_PULLS)), running: Arc::default(), meters: Arc::default() }
    }
}

impl Pulls {
    pub(crate) fn meter(&self, image: &str) -> Arc<Meter> {
        let (mut meters, meter) = (lock(&self.meters), Arc::default());
        meters.retain(|_, meter| meter.strong_count() > 0);
        meters.insert(image.to_owned(), Arc::downgrade(&meter));
        meter
    }

    /// None unless the image is being pulled.
    pub(crate) fn progress(&self, image: &str) -> Option<PullProgress> {
        Some(lock(&self.meters).get(image)?.upgrade()?.sum())
    }

    /// Like [`Self::join`], but the image comes from a pull that began after this call, because a tag can move during a download.
    ///
    /// The pulls follow each other, since the engine gives the tag to the image that arrives last. All late callers share the
    /// second one. They also share an error of the first one, which would otherwise double the wait for a silent registry.
    /// Only a pull without progress is passed, because the new image may not need its layer.
    pub(crate) async fn join_fresh<Pull>(&self, key: String, pull: impl FnOnce(PullSlot) -> Pull + Send + 'static) -> Pulled
    where
        Pull: Future<Output = Pulled> + Send + 'static,
    {
        let earlier = lock(&self.running).get(&key).and_then(|one| Some((one.pulling.upgrade()?, one.has_stalled.clone())));
        if let Some((earlier, mut has_stalled)) = earlier.filter(|(pulling, _)| pulling.peek().is_none()) {
            tokio::select! {
                biased;
                pulled = earlier => drop(pulled?),
                true = async { has_stalled.wait_for(|has| *has).await.is_ok() } => {}
            }
            lock(&self.running).retain(|_, one| !one.has_stalled.same_channel(&has_stalled));
        }
        self.join(key, pull).await
    }

    /// Joins the pull with this key, or starts it.
    pub(crate) async fn join<Pull>(&self, key: String, pull: impl FnOnce(PullSlot) -> Pull + Send + 'static) -> Pulled
    where
        Pull: Future<Output = Pulled> + Send + 'static,
    {
        let pulling = {
            let mut in_progress = lock(&self.running);
            // Drops finished and cancelled pulls.
            in_progress.retain(|_, one| one.pulling.upgrade().is_some_and(|pulling| pulling.peek().is_none()));
            let joined = in_progress.get(&key).and_then(|one| one.pulling.upgrade());
            joined.unwrap_or_else(|| {
                let (slots, (stalls, has_stalled)) = (Arc::clone(&self.slots), watch::channel(false));
                let pulling = async move {
                    // The semaphore is never closed.
                    pull(PullSlot { permit: slots.acquire_owned().await.ok(), has_stalled: stalls }).await
                };
                let pulling = pulling.boxed().shared();
                in_progress.extend(pulling.downgrade().map(|pulling| (key, Running { pulling, has_stalled })));
                pulling
            })
        };
        pulling.await
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use futures::future::{join, join_all, pending};
    use futures::poll;
    use ring_runtime::RuntimeError;
    use tokio::sync::Notify;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn concurrent_requests_share_one_pull() {
        let (pulls, begun, go) = (Pulls::default(), Arc::new(AtomicUsize::new(0)), Arc::new(Notify::new()));
        let pull = || {
            let (begun, go) = (Arc::clone(&begun), Arc::clone(&go));
            move |_| async move {
                begun.fetch_add(1, Ordering::SeqCst);
                go.notified().await;
                Err(PullError { error: RuntimeError::other("no"), by_registry: true })
            }
        };
        let all = join_all((0..5).map(|_| pulls.join("a".to_owned(), pull())));
        let (all, ()) = join(all, async { go.notify_one() }).await;
        assert!(all.into_iter().all(|result| result.is_err()));
        assert_eq!(begun.load(Ordering::SeqCst), 1);
        // A later request starts a new pull.
        go.notify_one();
        pulls.join("a".to_owned(), pull()).await.unwrap_err();
        assert_eq!(begun.load(Ordering::SeqCst), 2);
    }

    #[tokio::test]
    async fn a_request_during_a_download_gets_the_current_image_of_the_tag() {
        let (pulls, tag, begun) = (Pulls::default(), Mutex::new("old"), Arc::new(AtomicUsize::new(0)));
        let downloads = Arc::new(Semaphore::new(0));
        let request = || {
            let (digest, begun, downloads) = (lock(&tag).to_owned(), Arc::clone(&begun), Arc::clone(&downloads));
            pulls.join_fresh("shop:latest".to_owned(), move |_| async move {
                begun.fetch_add(1, Ordering::SeqCst);
                downloads.acquire().await.unwrap().forget();
                Ok(Some(digest))
            })
        };
        let mut first = pin!(request());
        assert!(poll!(&mut first).is_pending());
        *lock(&tag) = "new";
        let mut late = join_all((0..20).map(|_| request()));
        assert!(poll!(&mut late).is_pending());
        assert_eq!(begun.load(Ordering::SeqCst), 1, "the old image must not arrive after the new one");
        downloads.add_permits(1);
        assert_eq!(first.await.unwrap().as_deref(), Some("old"));
        assert!(poll!(&mut late).is_pending());
        downloads.add_permits(20);
        assert!(late.await.into_iter().all(|pulled| pulled.unwrap().as_deref() == Some("new")));
        assert_eq!(begun.load(Ordering::SeqCst), 2);
    }

    #[tokio::test]
    async fn late_requests_pass_a_stalled_pull_together() {
        let (pulls, (stall, stalled)) = (Pulls::default(), tokio::sync::oneshot::channel());
        let mut first = pin!(pulls.join_fresh("a".to_owned(), |mut slot| async move {
            stalled.await.unwrap();
            slot.release();
            pending().await
        }));
        let downloads = Arc::new(Semaphore::new(0));
        let request = |_| {
            let downloads = Arc::clone(&downloads);
            pulls.join_fresh("a".to_owned(), move |_| async move {
                downloads.acquire().await.unwrap().forget();
                Ok(None)
            })
        };
        let mut late = join_all((0..3).map(request));
        assert!(poll!(&mut first).is_pending() && poll!(&mut late).is_pending());
        stall.send(()).unwrap();
        assert!(poll!(&mut first).is_pending() && poll!(&mut late).is_pending());
        downloads.add_permits(3);
        assert!(timeout(Duration::from_mins(1), late).await.unwrap().iter().all(Result::is_ok));
        assert_eq!(downloads.available_permits(), 2, "they must share one pull");
        assert!(poll!(&mut first).is_pending());
    }

    #[tokio::test]
    async fn a_request_during_a_failing_pull_waits_only_once() {
        let (pulls, (fail, failed)) = (Pulls::default(), tokio::sync::oneshot::channel());
        let mut first = pin!(pulls.join_fresh("a".to_owned(), |_| async { Err(failed.await.unwrap()) }));
        let mut late = pin!(pulls.join_fresh("a".to_owned(), |_| async { Ok(None) }));
        assert!(poll!(&mut first).is_pending() && poll!(&mut late).is_pending());
        assert!(fail.send(PullError { error: RuntimeError::other("no answer"), by_registry: false }).is_ok());
        assert!(matches!(join(first, late).await, (Err(_), Err(_))));
    }

    #[test]
    fn the_progress_sums_the_downloads_of_all_layers_until_the_pull_ends() {
        let pulls = Pulls::default();
        let meter = pulls.meter("shop:1");
        meter.record("a", "Downloading", Some((1, 10)));
        meter.record("b", "Downloading", Some((5, 20)));
        meter.record("a", "Download complete", None);
        meter.record("a", "Extracting", Some((2, 10)));
        assert_eq!(pulls.progress("shop:1"), Some(PullProgress { bytes: 15, total: 30 }));
        drop(meter);
        assert_eq!(pulls.progress("shop:1"), None);
    }

    #[tokio::test]
    async fn a_slow_pull_delays_no_other() {
        let pulls = Pulls::default();
        let slow = pulls.join("slow".to_owned(), |_| pending());
        let quick = async { pulls.join("quick".to_owned(), |_| async { Ok(None) }).await };
        let both = timeout(Duration::from_secs(5), async {
            tokio::select! {
                _ = slow => panic!("the slow pull must not finish"),
                quick = quick => quick,
            }
        });
        both.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn concurrent_pulls_are_limited() {
        let (pulls, now, most) = (Pulls::default(), Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
        let go = Arc::new(Notify::new());
        let pull = || {
            let (now, most, go) = (Arc::clone(&now), Arc::clone(&most), Arc::clone(&go));
            move |slot: PullSlot| async move {
                let _held = slot;
                most.fetch_max(now.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
                go.notified().await;
                now.fetch_sub(1, Ordering::SeqCst);
                Ok(None)
            }
        };
        let all = join_all((0..20).map(|n| pulls.join(n.to_string(), pull())));
        let letting = async {
            while most.load(Ordering::SeqCst) < MAX_PULLS {
                tokio::task::yield_now().await;
            }
            for _ in 0..20 {
                go.notify_one();
                tokio::task::yield_now().await;
                tokio::task::yield_now().await;
            }
        };
        let (done, ()) = timeout(Duration::from_secs(5), join(all, letting)).await.unwrap();
        assert!(done.into_iter().all(|result| result.is_ok()));
        assert_eq!(most.load(Ordering::SeqCst), MAX_PULLS);
    }

    #[tokio::test]
    async fn pulls_that_make_no_progress_block_no_other() {
        let pulls = Pulls::default();
        let stalls = |mut slot: PullSlot| async move {
            assert!(slot.is_held());
            slot.release();
            pending().await
        };
        let stalled = join_all((0..2 * MAX_PULLS).map(|n| pulls.join(n.to_string(), stalls)));
        let quick = async { pulls.join("quick".to_owned(), |_| async { Ok(None) }).await };
        let both = timeout(Duration::from_secs(5), async {
            tokio::select! {
                biased;
                _ = stalled => panic!("the stalled pulls must not finish"),
                quick = quick => quick,
            }
        });
        both.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn a_pull_without_waiters_is_cancelled() {
        let pulls = Pulls::default();
        let held = Arc::new(());
        let pull = {
            let held = Arc::clone(&held);
            move |_| async move {
                pending::<()>().await;
                drop(held);
                Ok(None)
            }
        };
        timeout(Duration::from_millis(20), pulls.join("a".to_owned(), pull)).await.unwrap_err();
        assert_eq!(Arc::strong_count(&held), 1);
    }
}
