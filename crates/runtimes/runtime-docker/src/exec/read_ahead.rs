//! Saves the last output of a command from a slow reader.
//!
//! Docker closes the pipes of a command two seconds after its exit, and drops their content without an error. So the driver checks
//! for the exit while output waits for the reader, and then moves the rest to memory.

use std::collections::VecDeque;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use bollard::container::LogOutput;
use bollard::errors::Error;
use futures::{Stream, StreamExt, stream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::input::Subject;
use crate::client::Client;

/// Bytes that wait for the reader while the command runs. Further output blocks the command.
const WINDOW: usize = 32 << 10;
/// More than the pipes of a command and the buffers of Docker hold, which is about 2 MiB.
const REST: usize = 8 << 20;
/// The limit for an engine that is so slow that each check looks like an exit.
const MAX_QUEUED: usize = 4 * REST;
/// The pause before each check, and its time limit.
const CHECK_TIME: Duration = Duration::from_millis(300);

type Message = Result<LogOutput, Error>;
pub(super) type Output = Pin<Box<dyn Stream<Item = Message> + Send>>;

/// The connection of `output` stays open until `may_disconnect` completes.
pub(super) fn start(client: Arc<Client>, subject: Subject, mut output: Output, may_disconnect: oneshot::Receiver<()>) -> Output {
    let (sender, mut receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        let checks = stream::repeat(()).then(|()| may_have_exited(&client, &subject));
        forward(&mut output, checks, sender).await;
        // The sender is only dropped.
        let _ = may_disconnect.await;
    });
    Box::pin(stream::poll_fn(move |context| receiver.poll_recv(context)))
}

async fn may_have_exited(client: &Client, subject: &Subject) -> bool {
    sleep(CHECK_TIME).await;
    // Docker can hold the lock of the command during the two seconds, so no answer is a sign too.
    timeout(CHECK_TIME, subject.is_running(client)).await != Ok(true)
}

async fn forward(output: &mut Output, checks: impl Stream<Item = bool>, to: mpsc::Sender<Message>) {
    let mut checks = pin!(checks);
    let mut queue = VecDeque::new();
    let mut queued = 0;
    let mut limit = WINDOW;
    let mut is_open = true;
    while is_open || !queue.is_empty() {
        tokio::select! {
            () = to.closed() => return,
            message = output.next(), if is_open && queued < limit => {
                is_open = matches!(message, Some(Ok(_)));
                queued += message.as_ref().map_or(0, size);
                queue.extend(message);
            }
            Ok(permit) = to.reserve(), if !queue.is_empty() => {
                if let Some(message) = queue.pop_front() {
                    queued -= size(&message);
                    permit.send(message);
                }
            }
            Some(has_exited) = checks.next(), if is_open && queued >= WINDOW => {
                limit = if has_exited { MAX_QUEUED.min(queued + REST) } else { WINDOW };
            }
        }
    }
}

fn size(message: &Message) -> usize {
    size_of::<Message>() + message.as_ref().map_or(0, |output| output.as_ref().len())
}
