//! Decides the answer to a request.

use std::cell::Cell;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use http::header::{ACCEPT, CONNECTION, HOST};
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri, Version};
use http_body::Body;
use ring_types::ingress::{CHALLENGE_PATH, Route, RouteTls};

use crate::access_log::LoggedRequest;
use crate::answer::{self, Failure};
use crate::body::{ResponseBody, Source};
use crate::canary::{self, Choice};
use crate::exchange::{Active, Exchange};
use crate::forward::forward;
use crate::forwarded::Sender;
use crate::headers::{self, Wishes};
use crate::link::Link;
use crate::rules::letter_case;
use crate::table::Target;
use crate::tunnel::Tunnel;
use crate::upload::Upload;
use crate::{forwarded, grpc, path};

/// The ingress answers this path itself, for each host and without one.
const HEALTH_PATH: &str = "/.well-known/ring/health";

enum Decision {
    Answer(Response<Source>),
    /// With the client of a trusted proxy.
    Forward(Arc<Target>, Wishes, Option<HeaderValue>),
}

/// `upgrade` receives the connection of the instance after status 101. An error ends the connection or the stream.
pub(crate) fn handle(
    exchange: Active,
    request: Request<Upload>,
    upgrade: Option<&Cell<Option<Tunnel>>>,
) -> impl Future<Output = Result<Response<ResponseBody>, Failure>> {
    let (mut head, body) = request.into_parts();
    let has_body = !body.is_end_stream();
    exchange.body.replace(has_body.then_some(body));
    // Each request copies this future into cold memory, so no large value lives across an `await` without need.
    async move {
        let result = 'answer: {
            let (target, wishes, origin) = match decide(&exchange, &mut head, has_body) {
                Ok(Decision::Forward(target, wishes, origin)) => (target, wishes, origin),
                Ok(Decision::Answer(response)) => break 'answer Ok(response),
                Err(failure) => break 'answer Err(failure),
            };
            forward(&exchange, target, &mut head, wishes, origin).await
        };
        let (mut reply, mut source) = result.unwrap_or_else(|failure| answer_failure(&exchange, failure)).into_parts();
        let gzip = exchange.target.get().and_then(|target| target.rules.as_ref()?.finish(&head, &mut reply, &source));
        exchange.respond(reply.status);
        reply.version = Version::HTTP_11;
        if exchange.choice.get() == Choice::OnlyCanary
            && let Some(id) = head.headers.get(&canary::HEADER)
        {
            // Without a canary of this id, the stable version answers. This field lets a smoke test see the difference.
            reply.headers.insert(&canary::HEADER, id.clone());
        }
        if reply.status == StatusCode::SWITCHING_PROTOCOLS {
            let (Source::Instance(_, Link::Http1(mut link)), Some(upgrade)) = (source, upgrade) else {
                return Err(Failure::BadResponse);
            };
            poll_fn(|cx| link.drive(cx)).await;
            let (stream, early) = link.remains.ok_or(Failure::BadResponse)?;
            upgrade.set(Some(Tunnel { exchange, stream, early }));
            return Ok(Response::from_parts(reply, ResponseBody::default()));
        }
        if head.method == Method::HEAD && matches!(source, Source::Local(_)) {
            source = Source::default();
        }
        if let Some(failure) = exchange.failure.get().filter(|failure| failure.is_server_error())
            && head.version == Version::HTTP_2
            && grpc::is_call(&head.headers)
        {
            grpc::replace_error(&mut reply, failure);
            source = Source::default();
        }
        let invalid = reply.status == StatusCode::BAD_REQUEST && exchange.failure.get().is_some();
        // After an invalid request or an unread body, the start of the next request on this connection is unknown.
        let last = invalid || (has_body && !exchange.upload.is_done()) || exchange.shared().draining.load(Relaxed);
        let body = ResponseBody::new(source, gzip, exchange);
        if head.version != Version::HTTP_2 && (last || (head.version == Version::HTTP_10 && body.size_hint().exact().is_none())) {
            // With a newer version, hyper adds `keep-alive` for an HTTP/1.0 client.
            reply.version = head.version;
            reply.headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        Ok(Response::from_parts(reply, body))
    }
}

fn answer_failure(exchange: &Exchange, failure: Failure) -> Response<Source> {
    exchange.fail(failure);
    let rules = exchange.target.get().and_then(|target| target.rules.as_ref());
    rules.map_or_else(|| failure.response(), |rules| rules.answer(failure))
}

/// Finds the route, and prepares the header for an instance.
fn decide(exchange: &Exchange, head: &mut Parts, has_body: bool) -> Result<Decision, Failure> {
    let table = exchange.shared().table.load();
    let trusted = table.trusts(exchange.peer.source.ip());
    let client = if trusted { forwarded::origin(&head.headers, &table) } else { None };
    let origin = client.and_then(|address| HeaderValue::try_from(address.to_string()).ok());
    let authority = headers::authority(head);
    if exchange.client.worker.log.is_some() {
        exchange.logged.get_or_init(|| LoggedRequest::new(head, authority.clone(), origin.clone()));
    }
    if let Some(failure) = exchange.failure.get() {
        return Err(failure);
    }
    if head.uri.path() == HEALTH_PATH {
        return answer::health(table.has_view, exchange.shared().draining.load(Relaxed)).map(Decision::Answer);
    }
    if exchange.client.lacks_proxy_header.get() {
        return Err(Failure::NoProxyHeader);
    }
    let sender = if trusted { Sender::Proxy(&table.options.trusted_headers) } else { Sender::Client };
    let wishes = headers::clean_request(head, has_body, sender)?;
    let authority = authority.ok_or(Failure::BadHost)?;
    let host = headers::host_name(&authority).ok_or(Failure::BadHost)?;
    let paths = table.host(&host).ok_or(Failure::NoRoute)?;
    // The answer follows from the token and the account alone, so each ingress node can give it without knowing the order.
    if let Some(token) = head.uri.path().strip_prefix(CHALLENGE_PATH)
        && let Some(thumbprint) = &table.options.acme_thumbprint
        && paths.values().any(|target| target.route.tls == RouteTls::Auto)
    {
        return answer::challenge(token, thumbprint).map(Decision::Answer);
    }
    let target = path::select(paths, head.uri.path())?;
    exchange.set_target(target.clone());
    if let Some(protected) = table.protected_paths(target) {
        letter_case::check(protected, target, head.uri.path())?;
    }
    let client = client.unwrap_or(exchange.peer.source.ip());
    if let Some(rules) = &target.rules {
        rules.check_address(client)?;
    }
    if let Some(url) = https_redirect(exchange, head, &host, &target.route) {
        return answer::redirect(url, head.uri.query(), exchange.escaped.get()).map(Decision::Answer);
    }
    if let Some(Err(denied)) = target.rules.as_ref().map(|rules| rules.admit(exchange, client, &mut head.headers)) {
        return Ok(Decision::Answer(denied.answer(exchange)));
    }
    if let Some(url) = redirect(head, &target.route) {
        return answer::redirect(url, head.uri.query(), exchange.escaped.get()).map(Decision::Answer);
    }
    if needs_slash(head, wishes, &target.route) {
        return answer::add_slash(&head.uri, exchange.escaped.get()).map(Decision::Answer);
    }
    if let Some(canary) = &target.canary {
        exchange.choice.set(if canary.is_named_in(&head.headers) { Choice::OnlyCanary } else { canary.choose(client) });
    }
    rewrite_target(head, &target.route).map_err(|_| Failure::BadRequest)?;
    head.extensions.clear();
    head.headers.entry(HOST).or_insert(authority);
    Ok(Decision::Forward(target.clone(), wishes, origin))
}

fn https_redirect(exchange: &Exchange, head: &Parts, host: &str, route: &Route) -> Option<String> {
    let path = head.uri.path();
    if route.https_redirect && route.tls != RouteTls::Off && !exchange.peer.tls && !forwarded::was_https(&head.headers) {
        return Some(match exchange.shared().https_port {
            443 => format!("https://{host}{path}"),
            port => format!("https://{host}:{port}{path}"),
        });
    }
    None
}

fn redirect(head: &Parts, route: &Route) -> Option<String> {
    let (path, url) = (head.uri.path(), route.redirect.as_ref()?);
    Some(match path::rest(path, &route.path) {
        "" => url.clone(),
        rest => [url.trim_end_matches('/'), rest].concat(),
    })
}

/// A browser would resolve the relative links of a page at `/tool` outside the route. Other clients may follow no redirect.
fn needs_slash(head: &Parts, wishes: Wishes, route: &Route) -> bool {
    route.strip_path
        && route.path != "/"
        && head.uri.path() == route.path
        && matches!(head.method, Method::GET | Method::HEAD)
        && !wishes.websocket
        && headers::tokens(&head.headers, &ACCEPT).any(|kind| kind.starts_with(b"text/html"))
}

/// Reduces the target to path and query, and applies `strip_path`.
fn rewrite_target(head: &mut Parts, route: &Route) -> http::Result<()> {
    if head.uri.authority().is_some() {
        // The authority in the target has selected the route, so the instance must not see another host.
        head.headers.remove(HOST);
        head.uri = head.uri.path_and_query().cloned().map_or_default(Uri::from);
    }
    if route.strip_path && route.path != "/" {
        let rest = path::rest(head.uri.path(), &route.path);
        let mut target = String::from(if rest.is_empty() { "/" } else { rest });
        target.extend(head.uri.query().into_iter().flat_map(|query| ["?", query]));
        head.uri = target.try_into()?;
        head.headers.insert(&forwarded::PREFIX, route.path.as_str().try_into()?);
    }
    Ok(())
}
