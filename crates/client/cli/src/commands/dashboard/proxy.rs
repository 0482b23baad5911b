//! The HTTP server that forwards the requests of the browser.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use reqwest::Body;
use ring_api::client::{ClientError, Relay};
use ring_api::errors::ErrorCode;
use ring_api::model::{RevisionReply, Session};
use ring_api::problem::{MEDIA_TYPE, Problem};
use serde::Serialize;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::access::{Access, OPEN_PATH};

/// Highest number of concurrent connections. Further connections wait.
const MAX_CONNECTIONS: usize = 128;
/// Pause after an error of `accept`, such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const JSON: &str = "application/json";

type Request = hyper::Request<Incoming>;
type Response = hyper::Response<Body>;

pub(super) struct Proxy {
    pub(super) relay: Relay,
    pub(super) access: Access,
}

impl Proxy {
    /// Accepts connections until the future is dropped.
    pub(super) async fn serve(self: Arc<Self>, listener: TcpListener) {
        let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        while let Ok(permit) = permits.clone().acquire_owned().await {
            match listener.accept().await {
                Ok((tcp, _)) => drop(tokio::spawn(self.clone().serve_connection(tcp, permit))),
                Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
            }
        }
    }

    async fn serve_connection(self: Arc<Self>, tcp: TcpStream, permit: OwnedSemaphorePermit) {
        let _ = tcp.set_nodelay(true);
        let service = service_fn(move |request| self.clone().answer(request));
        let connection = http1::Builder::new().timer(TokioTimer::new()).serve_connection(TokioIo::new(tcp), service);
        // The page reports a broken connection itself.
        let _ = connection.with_upgrades().await;
        drop(permit);
    }

    async fn answer(self: Arc<Self>, request: Request) -> Result<Response, Infallible> {
        let mut response = self.route(request).await.unwrap_or_else(|problem| json(problem.status, MEDIA_TYPE, &problem));
        response.headers_mut().entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
        response.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        Ok(response)
    }

    async fn route(&self, request: Request) -> Result<Response, Problem> {
        if !self.access.is_own_origin(request.headers()) {
            return Err(Problem::new(ErrorCode::Forbidden, "Host or Origin is not the address that `ring dashboard` printed"));
        }
        let (method, uri) = (request.method().clone(), request.uri().clone());
        match (method.as_str(), uri.path()) {
            ("GET", OPEN_PATH) => {
                let cookie = self.access.exchange(uri.query().unwrap_or_default(), request.headers());
                redirect_to_page(Some(cookie.ok_or_else(not_admitted)?))
            }
            ("GET", "/" | "/ui") => redirect_to_page(None),
            // The files are public. A browser omits the cookie in a navigation that another page has started.
            ("GET", path) if path.starts_with("/ui/") => self.forward(request).await,
            _ if !self.access.allows_api(request.headers()) => Err(not_admitted()),
            ("GET", "/session") => {
                let session: Session = self.send(request).await?.json().await.map_err(gateway_error)?;
                Ok(json(200, JSON, &Session { proxied: true, ticket: None, peers: Vec::new(), ..session }))
            }
            ("DELETE", "/session") => {
                self.access.log_out();
                Ok(json(200, JSON, &RevisionReply { revision: 0 }))
            }
            (_, "/session" | "/login" | "/logout") => Err(Problem::new(
                ErrorCode::Forbidden,
                "this dashboard uses the token of the command line; run `ring login`, then `ring dashboard` again",
            )),
            _ => self.forward(request).await,
        }
    }

    /// Streams the reply of a control node. After an upgrade, it copies the bytes in both directions.
    async fn forward(&self, mut request: Request) -> Result<Response, Problem> {
        let browser = hyper::upgrade::on(&mut request);
        let reply = self.send(request).await?;
        let (status, mut headers) = (reply.status(), reply.headers().clone());
        headers.remove(header::SET_COOKIE);
        let mut response = if status == StatusCode::SWITCHING_PROTOCOLS {
            let mut server = reply.upgrade().await.map_err(gateway_error)?;
            tokio::spawn(async move {
                if let Ok(browser) = browser.await {
                    let _ = tokio::io::copy_bidirectional(&mut TokioIo::new(browser), &mut server).await;
                }
            });
            Response::default()
        } else {
            headers.remove(header::CONNECTION);
            headers.remove(header::TRANSFER_ENCODING);
            Response::new(Body::from(reply))
        };
        *response.status_mut() = status;
        *response.headers_mut() = headers;
        Ok(response)
    }

    async fn send(&self, request: Request) -> Result<reqwest::Response, Problem> {
        let (parts, body) = request.into_parts();
        let limit = if parts.method == Method::GET { 0 } else { ring_api::MAX_BODY };
        let Ok(body) = Limited::new(body, limit).collect().await else {
            return Err(Problem::new(
                ErrorCode::RequestTooLarge,
                format!("the body is incomplete, or has more than {limit} bytes"),
            ));
        };
        let (relay, body) = (self.relay.clone(), body.to_bytes());
        let target = parts.uri.path_and_query().map_or_default(ToString::to_string);
        // The task continues if the page cancels its request. Otherwise each request would wait for the same dead control node.
        let sent = tokio::spawn(async move { relay.send(parts.method, &target, &parts.headers, body).await });
        sent.await.map_err(gateway_error)?.map_err(|error| match error {
            ClientError::Problem(problem) => *problem,
            other => gateway_error(other),
        })
    }
}

fn redirect_to_page(cookie: Option<String>) -> Result<Response, Problem> {
    let mut reply = hyper::Response::builder().status(StatusCode::SEE_OTHER).header(header::LOCATION, "/ui/");
    if let Some(cookie) = cookie {
        reply = reply.header(header::SET_COOKIE, cookie);
    }
    reply.body(Body::default()).map_err(gateway_error)
}

fn json(status: u16, media_type: &'static str, value: &impl Serialize) -> Response {
    let mut response = Response::new(Body::from(serde_json::to_vec(value).unwrap_or_default()));
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY);
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}

fn not_admitted() -> Problem {
    Problem::new(ErrorCode::Unauthenticated, "this browser has no access; run `ring dashboard` again, and open the new URL")
}

fn gateway_error(error: impl std::fmt::Display) -> Problem {
    Problem::new(ErrorCode::Foreign, error.to_string())
}
