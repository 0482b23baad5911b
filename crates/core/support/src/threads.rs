//! Limits the threads of a node. See docs/design/code.md#threads.

use std::io;
use std::sync::LazyLock;
use std::thread::available_parallelism;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::{JoinError, spawn_blocking};

/// Threads of one runtime for blocking work. Further work waits, so it must never depend on other work of this pool.
pub const POOL: usize = 128;

static COMPUTATIONS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(max_computations()));

/// At least two, so that one long computation delays no other. Most of the pool stays free for the disk.
fn max_computations() -> usize {
    available_parallelism().map_or(1, usize::from).clamp(2, POOL / 4)
}

/// Builds a runtime with timers, sockets and a limited pool.
///
/// # Errors
/// When the system has no threads or file descriptors left.
pub fn runtime(builder: &mut Builder) -> io::Result<Runtime> {
    builder.max_blocking_threads(POOL).enable_all().build()
}

/// Runs a long computation for a request, one for each processor at a time. Work that is cancelled before its turn never runs.
///
/// # Errors
/// When the work panics, or the runtime ends.
pub async fn compute<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    // The semaphore is never closed. The thread keeps the turn, because it outlives a cancelled request.
    let turn = COMPUTATIONS.acquire().await;
    spawn_blocking(move || (work(), turn).0).await
}

/// Starts work that waits for a peer or can hang. It takes no thread of the pool, and does not delay a shutdown. The caller limits
/// the number of these threads. The receiver fails after a panic.
///
/// # Errors
/// When the system has no threads left.
pub fn start<T: Send + 'static>(name: &str, work: impl FnOnce() -> T + Send + 'static) -> io::Result<oneshot::Receiver<T>> {
    let ((done, result), runtime) = (oneshot::channel(), Handle::try_current());
    std::thread::Builder::new().name(name.to_owned()).spawn(move || {
        // As in the pool, the work can create timers and tasks.
        let _context = runtime.as_ref().map(Handle::enter);
        done.send(work())
    })?;
    Ok(result)
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::{Arc, Barrier, RwLock, mpsc};
    use std::time::Duration;

    use tokio::sync::mpsc::unbounded_channel;
    use tokio::task::JoinSet;

    use super::*;

    #[test]
    fn a_burst_of_blocking_work_shares_the_threads_of_the_pool() {
        let runtime = runtime(&mut Builder::new_current_thread()).unwrap();
        let gate = Arc::new(RwLock::new(()));
        let closed = gate.write().unwrap();
        let spawn = |_| {
            let gate = Arc::clone(&gate);
            runtime.spawn_blocking(move || gate.read().map(|_| std::thread::current().id()).unwrap())
        };
        let tasks: Vec<_> = (0..3 * POOL).map(spawn).collect();
        drop(closed);
        let threads: HashSet<_> = tasks.into_iter().map(|task| runtime.block_on(task).unwrap()).collect();
        assert!(threads.len() <= POOL, "{} threads", threads.len());
    }

    #[tokio::test]
    async fn a_computation_keeps_its_turn_after_a_cancellation_and_a_waiting_one_never_runs() {
        let (started, mut starts) = unbounded_channel();
        let end = Arc::new(Barrier::new(max_computations() + 1));
        let mut requests = JoinSet::new();
        for _ in 0..3 * max_computations() {
            let (started, end) = (started.clone(), Arc::clone(&end));
            requests.spawn(compute(move || (started.send(()), end.wait())));
        }
        drop(started);
        for _ in 0..max_computations() {
            starts.recv().await.unwrap();
        }
        requests.shutdown().await;
        assert_eq!(COMPUTATIONS.available_permits(), 0);
        end.wait();
        assert_eq!(starts.recv().await, None);
        assert_eq!(compute(|| 7).await.unwrap(), 7);
    }

    #[tokio::test]
    async fn started_work_can_use_timers() {
        let waiting = || Handle::current().block_on(tokio::time::timeout(Duration::ZERO, std::future::pending::<()>()));
        assert!(start("timer", waiting).unwrap().await.unwrap().is_err());
    }

    #[test]
    fn started_work_can_wait_for_the_pool_in_any_number() {
        let runtime = runtime(&mut Builder::new_current_thread()).unwrap();
        let all_started = Arc::new(Barrier::new(POOL + 1));
        let (done, results) = mpsc::channel();
        for _ in 0..=POOL {
            let (pool, all_started, done) = (runtime.handle().clone(), Arc::clone(&all_started), done.clone());
            let waiting = move || {
                all_started.wait();
                pool.block_on(pool.spawn_blocking(move || done.send(())))
            };
            start("waiting", waiting).unwrap();
        }
        assert!((0..=POOL).all(|_| results.recv_timeout(Duration::from_mins(1)).is_ok()));
    }
}
