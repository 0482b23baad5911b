//! Copies the output of an instance to its log, and to its live reader.

use std::os::fd::OwnedFd;
use std::process::Child;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ring_runtime::LogSource;
use ring_types::Timestamp;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;
use tokio::task::JoinSet;
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use crate::live_output::LiveCopy;
use ring_runtime_host::logs::{LineEnding, LineSplitter, LogWriter};

/// Size of a Linux pipe buffer.
const CHUNK: usize = 64 * 1024;

/// Time limit for the remaining output. After all processes have exited, the pipes normally end immediately.
const DRAIN: Duration = Duration::from_secs(2);

/// The tasks that copy both outputs.
pub(super) struct LogCopier {
    pumps: JoinSet<()>,
    live: Arc<LiveCopy>,
}

impl LogCopier {
    pub(super) fn start(child: &mut Child, logs: LogWriter, live: LiveCopy) -> Self {
        let (logs, live) = (Arc::new(Mutex::new(logs)), Arc::new(live));
        let mut pumps = JoinSet::new();
        let outputs = [
            (LogSource::Stdout, child.stdout.take().map(OwnedFd::from)),
            (LogSource::Stderr, child.stderr.take().map(OwnedFd::from)),
        ];
        for (source, pipe) in outputs {
            if let Some(Ok(pipe)) = pipe.map(Receiver::from_owned_fd) {
                pumps.spawn(copy_output(source, pipe, Arc::clone(&logs), Arc::clone(&live)));
            }
        }
        Self { pumps, live }
    }

    /// Waits until all output is in the log.
    pub(super) async fn finish(mut self) {
        self.live.enlarge();
        if self.drain().await.is_ok() {
            let _ = timeout(DRAIN, self.live.close()).await;
        } else if self.live.give_up() {
            // A stalled reader must not cost the log its end.
            let _ = self.drain().await;
        }
    }

    async fn drain(&mut self) -> Result<(), Elapsed> {
        timeout(DRAIN, async { while self.pumps.join_next().await.is_some() {} }).await
    }
}

async fn copy_output(source: LogSource, mut pipe: Receiver, logs: Arc<Mutex<LogWriter>>, live: Arc<LiveCopy>) {
    let mut lines = LineSplitter::new(source, LineEnding::Lf);
    let mut buffer = vec![0; CHUNK];
    let write = |at, text: &[u8]| ring_support::lock(&logs).write(at, text);
    loop {
        let read = pipe.read(&mut buffer).await.unwrap_or(0);
        let at = ring_runtime::now();
        if read == 0 {
            // A last line without a line break stays incomplete, so that `ring run` adds no byte.
            write(at, &lines.take_part(at));
            return;
        }
        write(at, &lines.push(at, &buffer[..read]));
        live.write(source, &buffer[..read]).await;
    }
}

/// A log line of the shim itself.
pub(super) fn note(at: Timestamp, message: &str) -> Vec<u8> {
    let mut lines = LineSplitter::new(LogSource::Stderr, LineEnding::Lf);
    lines.push(at, format!("[ring: {message}]\n").as_bytes())
}
