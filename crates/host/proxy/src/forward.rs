//! Sends a request to an instance, and repeats it if that is safe.

use std::rc::Rc;
use std::sync::Arc;

use http::header::{AUTHORIZATION, CONNECTION, HOST, TE, TRANSFER_ENCODING, UPGRADE};
use http::request::Parts;
use http::uri::{PathAndQuery, Scheme};
use http::{HeaderValue, Request, Response, StatusCode, Uri, Version};
use http_body::Body;
use hyper::body::Incoming;
use ring_types::ingress::RouteProtocol;

use crate::answer::Failure;
use crate::balance::{Search, Upstream};
use crate::body::{RequestBody, Source};
use crate::escape;
use crate::exchange::{Exchange, Progress};
use crate::headers::{self, Wishes};
use crate::limits::{MAX_SENDS, POOL_FRESH};
use crate::link::Link;
use crate::table::Target;

/// `origin` is the client of a trusted proxy.
pub(crate) async fn forward(
    exchange: &Rc<Exchange>,
    target: Arc<Target>,
    head: &mut Parts,
    wishes: Wishes,
    origin: Option<HeaderValue>,
) -> Result<Response<Source>, Failure> {
    let worker = &exchange.client.worker;
    let has_body = exchange.body.borrow().is_some();
    // The proxy streams a body and keeps no copy, so it cannot send it twice.
    let repeatable = !has_body && head.method.is_idempotent();
    let mut search = Search::new(exchange, target);
    let (mut use_pool, mut sends) = (true, 0);
    // An instance whose idle connection has failed. Only a new connection shows whether it has ended.
    let mut doubtful = None;
    loop {
        let mut upstream = search.next().await?;
        if search.is_last(&upstream) {
            upstream = search.lease(&doubtful.take().ok_or(Failure::BadResponse)?);
        }
        // The instance may be closing an old idle connection just now. A request that cannot be repeated needs a fresh one.
        let pooled = if use_pool { worker.pool.take(&upstream, (!repeatable).then_some(POOL_FRESH)) } else { None };
        let is_new = pooled.is_none();
        let link = if is_new { Box::pin(open(exchange, &mut search, &upstream)).await } else { pooled };
        let Some(mut link) = link else { continue };
        let (body, h2c) = (RequestBody(has_body.then(|| exchange.clone())), matches!(link, Link::Http2(_)));
        exchange.upload.is_stream.set(h2c && body.size_hint().exact().is_none());
        exchange.upload.progress.set(if has_body { Progress::Receiver(worker.now()) } else { Progress::Done(worker.now()) });
        let sending = {
            // The original has room for more fields, and hyper reuses it for the response. So only a small copy stays for a repetition.
            let mut sent = std::mem::replace(head, head.clone());
            exchange.peer.describe(&mut sent.headers, origin.clone());
            link.send(request(sent, wishes, body, &upstream, exchange.escaped.get())?, exchange)
        };
        exchange.sends.update(|sends| sends + 1);
        let error = match sending.await {
            Ok(response) => return accept(exchange, head, wishes, response, link),
            Err(error) => error,
        };
        let failure = exchange.failure.take().unwrap_or(Failure::BadResponse);
        if let Link::Http2(link) = &link
            && failure.is_server_error()
        {
            link.failed.set(true);
        }
        if !matches!(failure, Failure::BadResponse | Failure::Unreachable) {
            return Err(failure);
        }
        // No request causes the loss of a host, or the end of an instance that has left the route.
        if !error.unsent && matches!(failure, Failure::BadResponse) && !upstream.is_removed() {
            exchange.dropped_by.borrow_mut().push(upstream.clone());
            doubtful = (!is_new).then(|| upstream.clone());
        }
        // Only a failure on a new connection counts, because a healthy instance may close an idle one.
        if is_new {
            search.avoid(&upstream);
            sends += u32::from(!error.unsent);
        }
        // If the instance has received no byte, every request is safe to repeat.
        if !error.unsent && (!repeatable || sends >= MAX_SENDS) {
            return Err(failure);
        }
        // Other idle connections can be closed too, so the next attempt opens a new one.
        use_pool = false;
    }
}

async fn open(exchange: &Exchange, search: &mut Search<'_>, upstream: &Arc<Upstream>) -> Option<Link> {
    let stream = search.connect(upstream).await?;
    let link = Link::open(search.secure(upstream, stream).await?, upstream.backend.protocol).await.ok();
    match &link {
        Some(Link::Http2(link)) => exchange.client.worker.pool.share(upstream, link.clone()),
        Some(Link::Http1(_)) => {}
        None => search.avoid(upstream),
    }
    link
}

/// The request for one attempt. Instances of one route can have different protocols.
fn request(
    mut head: Parts,
    wishes: Wishes,
    body: RequestBody,
    upstream: &Upstream,
    escaped: bool,
) -> Result<Request<RequestBody>, Failure> {
    if wishes.trailers {
        head.headers.insert(TE, HeaderValue::from_static("trailers"));
    }
    if upstream.backend.protocol == RouteProtocol::H2c {
        let host = head.headers.remove(HOST).ok_or(Failure::BadHost)?;
        let mut path = head.uri.into_parts().path_and_query.unwrap_or(PathAndQuery::from_static("/"));
        if escaped {
            path = escape::percent_encode(path.as_str()).try_into().map_err(|_| Failure::BadTarget)?;
        }
        let scheme = if upstream.tls.is_some() { Scheme::HTTPS } else { Scheme::HTTP };
        let uri = Uri::builder().scheme(scheme).authority(host.as_bytes()).path_and_query(path);
        head.uri = uri.build().map_err(|_| Failure::BadHost)?;
        head.version = Version::HTTP_2;
    } else {
        head.version = Version::HTTP_11;
        if wishes.websocket {
            headers::add_websocket(&mut head.headers);
        } else if wishes.trailers {
            // `TE` applies to only one connection, so HTTP/1.1 requires it in `Connection` (RFC 9110, section 10.1.4).
            head.headers.insert(CONNECTION, HeaderValue::from_static("te"));
        }
        // Without this field, hyper drops the body of a GET request.
        if body.size_hint().exact().is_none() {
            head.headers.insert(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
        }
    }
    Ok(Request::from_parts(head, body))
}

fn accept(
    exchange: &Exchange,
    head: &Parts,
    wishes: Wishes,
    mut response: Response<Incoming>,
    mut link: Link,
) -> Result<Response<Source>, Failure> {
    let upgraded = response.status() == StatusCode::SWITCHING_PROTOCOLS
        && wishes.websocket
        && headers::has_token(response.headers(), &UPGRADE, "websocket");
    if response.status().is_informational() && !upgraded {
        return Err(Failure::BadResponse);
    }
    headers::clean_response(response.headers_mut())?;
    if upgraded {
        headers::add_websocket(response.headers_mut());
    }
    if let Link::Http1(link) = &mut link {
        // An instance that ignores a body would read it as the next request, and another client would get the response.
        let maybe_unread = !exchange.upload.is_done()
            || link.output.blocked.get()
            || (head.method.is_safe() && exchange.body.borrow().is_some());
        // NTLM authenticates the connection, so the next client on it would have the rights of this one.
        let private = head.headers.get(AUTHORIZATION).is_some_and(authenticates_connection);
        link.reusable = !(maybe_unread || private || wishes.websocket);
    }
    Ok(response.map(|body| Source::Instance(body, link)))
}

fn authenticates_connection(authorization: &HeaderValue) -> bool {
    let scheme = authorization.as_bytes().split(|byte| *byte == b' ').next().unwrap_or_default();
    scheme.eq_ignore_ascii_case(b"ntlm") || scheme.eq_ignore_ascii_case(b"negotiate")
}
