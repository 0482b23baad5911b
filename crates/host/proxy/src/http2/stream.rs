//! The task of one HTTP/2 request.

use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::Poll;

use bytes::Bytes;
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use http::header::{CONTENT_LENGTH, DATE, EXPECT};
use http::{Request, Response, StatusCode, Uri};
use http_body::Body;
use tokio::time::timeout;

use crate::access_log::LoggedRequest;
use crate::answer::Failure;
use crate::body::ResponseBody;
use crate::exchange::{Active, Exchange, Progress};
use crate::limits::{LINGER, LINGER_PAUSE};
use crate::upload::Upload;
use crate::{escape, grpc, headers, request};

/// `target` replaces the placeholder in the request.
pub(super) fn start(active: Active, request: Request<RecvStream>, target: Option<Bytes>, respond: SendResponse<Bytes>) {
    let exchange = Rc::clone(&active);
    let (mut head, body) = request.into_parts();
    if let Some(target) = target {
        exchange.escaped.set(true);
        if let Some(uri) = with_target(&head.uri, &target) {
            head.uri = uri;
        } else {
            let _ = exchange.logged.set(LoggedRequest::invalid("HTTP/2", Some(head.method.as_str().as_bytes()), Some(&target)));
            exchange.fail(Failure::BadTarget);
        }
    }
    let expects = !body.is_end_stream() && headers::has_token(&head.headers, &EXPECT, "100-continue");
    let body = Upload::http2(body, &head.headers);
    // The future is large. Without the box, tokio copies it several times.
    let handler = Box::pin(request::handle(active, Request::from_parts(head, body), None));
    let task = tokio::task::spawn_local(run(exchange.clone(), handler, respond, expects));
    let _ = exchange.task.set(task.abort_handle());
}

fn with_target(uri: &Uri, target: &[u8]) -> Option<Uri> {
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(escape::escape(target).try_into().ok()?);
    Uri::from_parts(parts).ok().filter(|_| target.starts_with(b"/"))
}

async fn run(
    exchange: Rc<Exchange>,
    mut handler: impl Future<Output = Result<Response<ResponseBody>, Failure>> + Unpin,
    mut respond: SendResponse<Bytes>,
    mut expects: bool,
) {
    let response = poll_fn(|cx| {
        if let Poll::Ready(result) = Pin::new(&mut handler).poll(cx) {
            return Poll::Ready(result.ok());
        }
        // The client sends its body only for a request that an instance gets, as with HTTP/1.1.
        if expects && !matches!(exchange.upload.progress.get(), Progress::NotStarted) {
            expects = false;
            let mut interim = Response::new(());
            *interim.status_mut() = StatusCode::CONTINUE;
            let _ = respond.send_informational(interim);
        }
        respond.poll_reset(cx).map(|_| None)
    })
    .await;
    drop(handler);
    let Some((mut head, mut body)) = response.map(Response::into_parts) else {
        return respond.send_reset(Reason::INTERNAL_ERROR);
    };
    head.headers.entry(DATE).or_insert_with(|| exchange.client.worker.date());
    let (is_empty, length) = (body.is_end_stream(), body.size_hint().exact());
    if !is_empty && let Some(length) = length {
        head.headers.entry(CONTENT_LENGTH).or_insert_with(|| length.into());
    }
    let is_grpc = length.is_none() && grpc::is_call(&head.headers);
    let Ok(mut sender) = respond.send_response(Response::from_parts(head, ()), is_empty) else {
        return respond.send_reset(Reason::INTERNAL_ERROR);
    };
    if !is_empty && send_body(&mut body, &mut sender, is_grpc).await.is_none() {
        return sender.send_reset(Reason::INTERNAL_ERROR);
    }
    let upload = exchange.body.take();
    drop((body, exchange));
    if let Some(Upload::Http2 { stream, .. }) = upload
        && !stream.is_end_stream()
    {
        let _ = Box::pin(timeout(LINGER, discard(stream))).await;
    }
}

/// None if the response stays incomplete.
async fn send_body(body: &mut ResponseBody, sender: &mut SendStream<Bytes>, is_grpc: bool) -> Option<()> {
    loop {
        let next = poll_fn(|cx| match sender.poll_reset(cx) {
            Poll::Ready(_) => Poll::Ready(None),
            Poll::Pending => Pin::new(&mut *body).poll_frame(cx).map(Some),
        });
        let data = match next.await? {
            None => return sender.send_data(Bytes::new(), true).ok(),
            // A reset would be the status INTERNAL, which clients do not retry.
            Some(Err(failure)) if is_grpc => return sender.send_trailers(grpc::unavailable(failure)).ok(),
            Some(frame) => match frame.ok()?.into_data() {
                Ok(data) => data,
                Err(frame) => return sender.send_trailers(frame.into_trailers().ok()?).ok(),
            },
        };
        if !data.is_empty() {
            // h2 buffers without a limit, so the next frame waits until the client has room for a part of this one.
            sender.reserve_capacity(1);
            while sender.capacity() == 0 {
                poll_fn(|cx| sender.poll_capacity(cx)).await?.ok()?;
            }
        }
        let is_last = body.is_end_stream();
        sender.send_data(data, is_last).ok()?;
        if is_last {
            return Some(());
        }
    }
}

/// h2 resets a stream whose request is dropped before its end. Some clients then discard the complete response.
async fn discard(mut stream: RecvStream) {
    while let Ok(Some(Ok(data))) = timeout(LINGER_PAUSE, stream.data()).await {
        let _ = stream.flow_control().release_capacity(data.len());
    }
}
