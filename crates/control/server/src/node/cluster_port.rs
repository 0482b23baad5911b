//! The two servers of the cluster port: one for Raft on its own thread, and one for all other connections.

use std::time::Duration;

use ring_ca::tls::Incoming;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::transport::Server;

/// Longest wait for open requests when the control node stops.
pub(super) const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval and timeout of keepalive messages, which detect dead connections.
const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// The windows have room for a snapshot chunk or a batch of log entries from one peer.
const STREAM_WINDOW: u32 = 2 << 20;
const CONNECTION_WINDOW: u32 = 8 << 20;

/// `all` has the service of Raft too, so that its check of the caller does not depend on the purpose of a connection.
pub(super) fn serve(
    incoming: Incoming,
    (raft, all): (Routes, Routes),
    raft_runtime: &Handle,
    stop: &CancellationToken,
    tasks: &mut JoinSet<&'static str>,
) {
    for (routes, incoming, runtime) in [(raft, incoming.raft, raft_runtime), (all, incoming.others, &Handle::current())] {
        let stop = stop.clone();
        let server = async move {
            let router = Server::builder()
                .http2_keepalive_interval(Some(KEEP_ALIVE))
                .http2_keepalive_timeout(Some(KEEP_ALIVE))
                .initial_stream_window_size(STREAM_WINDOW)
                .initial_connection_window_size(CONNECTION_WINDOW)
                .add_routes(routes);
            // Peers never close their connections. Open requests get some time, then the connections are closed.
            tokio::select! {
                result = router.serve_with_incoming_shutdown(incoming, stop.clone().cancelled_owned()) => if let Err(error) = result {
                    tracing::error!("the cluster port failed: {error}");
                },
                () = wait_for_drain(&stop) => {}
            }
            "the server of the cluster port"
        };
        tasks.spawn_on(server, runtime);
    }
}

/// Waits until `stop` is cancelled, and then for [`DRAIN_TIMEOUT`].
pub(super) async fn wait_for_drain(stop: &CancellationToken) {
    stop.cancelled().await;
    tokio::time::sleep(DRAIN_TIMEOUT).await;
}
