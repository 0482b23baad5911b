//! Downloads a snapshot of the cluster.

use std::io::{self, Write};
use std::time::Duration;

use axum::body::Body;
use axum::extract::State as Shared;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use ring_support::threads;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::auth::Caller;
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::StateView;
use crate::{App, audit, clock};

/// Size of a chunk, and the number of chunks that can wait for the connection.
const PIECE: usize = 64 << 10;
const WAITING: usize = 4;
/// Longest time without progress before the download is cancelled.
const SEND_TIMEOUT: Duration = Duration::from_mins(1);

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(get_snapshot)]
}

/// Downloads a snapshot for `ring cluster snapshot restore`. The cluster continues to work.
///
/// The snapshot contains encrypted secrets, password and token hashes, and the encrypted key of the certificate authority. So it
/// needs the permission to change the cluster. An incomplete download has no SHA-256 at its end.
#[utoipa::path(get, path = "/cluster/snapshot", tag = "cluster",
    responses((status = 200, content((Vec<u8> = "application/octet-stream")))))]
async fn get_snapshot(
    Shared(app): Shared<App>,
    caller: Caller,
    _current: StateView,
    request: RequestContext,
) -> Result<Response> {
    let slot = app.caller_limiter().streams().acquire(caller.token.id)?;
    app.record_audit(audit::allowed_record(&request.1, None, None)).await?;
    let (to, pieces) = mpsc::channel(WAITING);
    let (store, stop) = (app.store.clone(), app.stop.clone());
    let runtime = Handle::current();
    let export = move || {
        let mut out = ChunkWriter { to, gathered: Vec::with_capacity(PIECE), runtime, stop };
        if let Err(error) = store.backup(clock::now(), env!("CARGO_PKG_VERSION"), &mut out) {
            tracing::warn!(%error, "the download of a snapshot failed");
            // An error closes the connection, so the client does not accept an incomplete file.
            let _ = out.to.blocking_send(Err(error));
        }
        drop(slot);
    };
    threads::start("snapshot", export).map_err(ApiError::internal)?;
    let body = Body::from_stream(ReceiverStream::new(pieces));
    Ok(([(CONTENT_TYPE, "application/octet-stream")], body).into_response())
}

/// Collects the written bytes in chunks, and waits until the connection accepts each chunk.
struct ChunkWriter {
    to: mpsc::Sender<io::Result<Bytes>>,
    gathered: Vec<u8>,
    runtime: Handle,
    stop: CancellationToken,
}

impl ChunkWriter {
    fn send(&mut self) -> io::Result<()> {
        if self.gathered.is_empty() {
            return Ok(());
        }
        if self.stop.is_cancelled() {
            return Err(io::Error::new(io::ErrorKind::Interrupted, "this control node is stopping"));
        }
        let piece = Bytes::from(std::mem::replace(&mut self.gathered, Vec::with_capacity(PIECE)));
        let sending = tokio::time::timeout(SEND_TIMEOUT, self.to.send(Ok(piece)));
        match self.runtime.block_on(sending) {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(io::Error::new(io::ErrorKind::BrokenPipe, "the client closed the connection")),
            Err(_) => Err(io::Error::new(io::ErrorKind::TimedOut, "the client does not read the response")),
        }
    }
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.gathered.extend_from_slice(bytes);
        if self.gathered.len() >= PIECE {
            self.send()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.send()
    }
}
