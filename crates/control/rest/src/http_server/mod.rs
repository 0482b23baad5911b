//! The HTTP server of the REST API: connections, TLS, and their limits.
//!
//! Each step that a client can delay has a timeout: TLS handshakes, request headers and writes. Each resource that a client can
//! accumulate has a limit. Permissions and request limits are in `rest`.

mod api_listener;
mod connection;
mod limits;
mod rejection;
mod runtime;
mod stream;
mod tls;
mod unread_body;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ring_support::quota::{Permit, Quota, Reached};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::App;
use crate::client_subnet::ClientSubnet;
use crate::dashboard::{Dashboard, ListenerRole};
use crate::rate_limit::{Rate, RateLimiter};
use crate::rejection_metrics::{Limit, RejectionMetrics};
use crate::router::Api;
pub use api_listener::{ApiListener, ApiNotice, ApiSettings, ApiTlsMode};
use connection::ConnectionHandler;
pub use limits::ConnectionLimits;
use runtime::ApiRuntime;

type ConnectionPermit = Permit<ClientSubnet>;

/// Pause after an error of `accept`, such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Shortest time between two log messages about rejected connections.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Highest number of concurrent 503 replies to connections above the limit. Further connections are closed without a reply.
const MAX_REJECTIONS: usize = 64;

/// The HTTP server of the REST API.
pub struct HttpServer {
    listener: TcpListener,
    connections: Arc<ConnectionHandler>,
    limiter: Quota<ClientSubnet>,
    runtime: ApiRuntime,
    handshake_limiter: Option<RateLimiter<ClientSubnet>>,
    rejection_log: RejectionLog,
    refusals: Arc<RejectionMetrics>,
    /// Permits for 503 replies. `None` with TLS.
    rejection_permits: Option<Arc<Semaphore>>,
}

impl HttpServer {
    /// Serves the API on `listener`. If `api_listener` has TLS, plain HTTP requests are rejected.
    pub fn new(listener: TcpListener, app: App, api_listener: &ApiListener, settings: &ApiSettings) -> Self {
        Self::with_role(ListenerRole::Api, listener, app, api_listener, settings)
    }

    /// Creates the server for the separate address of the dashboard. Both servers share the limits of open connections.
    pub fn for_dashboard(&self, listener: TcpListener, app: App, api_listener: &ApiListener, settings: &ApiSettings) -> Self {
        Self { limiter: self.limiter.clone(), ..Self::with_role(ListenerRole::Dashboard, listener, app, api_listener, settings) }
    }

    fn with_role(
        role: ListenerRole,
        listener: TcpListener,
        app: App,
        api_listener: &ApiListener,
        settings: &ApiSettings,
    ) -> Self {
        let limits = settings.connections;
        let (tls, refusals) = (api_listener.tls(), app.rejections().clone());
        let dashboard = Dashboard::new(&settings.dashboard, role, api_listener.local_address(), tls.is_some());
        let rate = Rate { per_second: limits.handshakes_per_second, burst: limits.handshakes_per_second.saturating_mul(2) };
        let open = limits.capped_by_open_files();
        Self {
            listener,
            handshake_limiter: tls.is_some().then(|| RateLimiter::new(rate)),
            // With TLS, connections above the limit are closed without a reply. A reply would need the handshake that the limit
            // avoids.
            rejection_permits: tls.is_none().then(|| Arc::new(Semaphore::new(MAX_REJECTIONS))),
            connections: Arc::new(ConnectionHandler::new(Api::new(app, dashboard), tls, limits, refusals.clone())),
            refusals,
            limiter: Quota::new(open.connections, open.connections_per_address),
            runtime: ApiRuntime::default(),
            rejection_log: RejectionLog::default(),
        }
    }

    /// Accepts connections until `stop` is cancelled, then waits for the current requests. Dropping the future closes all
    /// connections.
    pub async fn run(mut self, stop: CancellationToken) {
        let cut = CancellationToken::new();
        let _all = cut.clone().drop_guard();
        let open = TaskTracker::new();
        loop {
            let accepted = tokio::select! {
                biased;
                () = stop.cancelled() => break,
                accepted = self.listener.accept() => accepted,
            };
            match accepted {
                Ok((tcp, address)) => self.handle_connection(tcp, address, &open, (&stop, &cut)),
                Err(error) if is_client_error(&error) => {}
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a connection to the REST API");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
        drop(self.listener);
        open.close();
        open.wait().await;
    }

    fn handle_connection(
        &mut self,
        tcp: TcpStream,
        address: SocketAddr,
        open: &TaskTracker,
        (stop, cut): (&CancellationToken, &CancellationToken),
    ) {
        let subnet = ClientSubnet::from_ip(address.ip());
        if self.handshake_limiter.as_ref().is_some_and(|handshakes| handshakes.check(subnet).is_err()) {
            self.refusals.count(Limit::Handshakes);
            return self.rejection_log.count(address, "the client address opens too many TLS connections");
        }
        match self.limiter.acquire(subnet) {
            Ok(permit) => {
                let (connections, stop, cut) = (self.connections.clone(), stop.clone(), cut.clone());
                self.runtime.spawn(tcp, open, move |tcp| async move {
                    tokio::select! {
                        () = connections.serve(tcp, address, permit, &stop) => {}
                        () = cut.cancelled() => {}
                    }
                });
            }
            Err(full) => {
                let why = match full {
                    Reached::Client => "the client address has reached the connection limit",
                    Reached::Total => "the control node has reached its connection limit",
                };
                self.refusals.count(Limit::Connections);
                self.rejection_log.count(address, why);
                let place = self.rejection_permits.as_ref().and_then(|places| places.clone().try_acquire_owned().ok());
                if let Some(place) = place {
                    open.spawn(async move {
                        rejection::reject(tcp, why).await;
                        drop(place);
                    });
                }
            }
        }
    }
}

/// The client closed the connection before it was accepted.
fn is_client_error(error: &std::io::Error) -> bool {
    use std::io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset)
}

/// Logs rejected connections at a limited rate. Otherwise many connections would also flood the log.
#[derive(Default)]
struct RejectionLog {
    count: u64,
    last_logged: Option<tokio::time::Instant>,
}

impl RejectionLog {
    fn count(&mut self, address: SocketAddr, why: &str) {
        self.count += 1;
        if self.last_logged.is_some_and(|at| at.elapsed() < LOG_INTERVAL) {
            return;
        }
        tracing::warn!(%address, count = self.count, "rejected a connection from {address}: {why}");
        (self.count, self.last_logged) = (0, Some(tokio::time::Instant::now()));
    }
}
