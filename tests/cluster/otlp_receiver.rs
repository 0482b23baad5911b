//! An OTLP collector on loopback, for gRPC and HTTP.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::HeaderValue;
use hyper::service::service_fn;
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use prost::Message;
use ring_telemetry::otlp::collector::logs::v1::ExportLogsServiceRequest;
use ring_telemetry::otlp::collector::metrics::v1::ExportMetricsServiceRequest;
use ring_telemetry::otlp::collector::trace::v1::ExportTraceServiceRequest;
use ring_telemetry::otlp::common::v1::any_value::Value;
use ring_telemetry::otlp::common::v1::{AnyValue, KeyValue};
use ring_telemetry::otlp::resource::v1::Resource;
use ring_telemetry::otlp::trace::v1::Span;
use tokio::net::TcpSocket;
use tokio::runtime::Runtime;

/// All received data.
#[derive(Clone, Default)]
pub(crate) struct Received {
    pub(crate) spans: Vec<Span>,
    /// The sender as `SERVICE/NODE`, and the name of a metric.
    pub(crate) metrics: Vec<(String, String)>,
    /// The sender, and the message of a log line.
    pub(crate) logs: Vec<(String, String)>,
    pub(crate) headers: Vec<HeaderMap>,
    pub(crate) bodies: Vec<u8>,
}

pub(crate) struct Receiver {
    pub(crate) url: String,
    socket: Option<TcpSocket>,
    received: Arc<Mutex<Received>>,
    runtime: Runtime,
}

impl Receiver {
    /// Reserves a port that rejects connections until [`Self::open`].
    pub(crate) fn closed() -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        Self { url: format!("http://{}", socket.local_addr().unwrap()), socket: Some(socket), received: Arc::default(), runtime }
    }

    pub(crate) fn open(&mut self) {
        let _entered = self.runtime.enter();
        let (listener, received) = (self.socket.take().unwrap().listen(128).unwrap(), self.received.clone());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let received = received.clone();
                let service = service_fn(move |request| answer(request, received.clone()));
                tokio::spawn(async move {
                    let _ = Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service).await;
                });
            }
        });
    }

    pub(crate) fn received(&self) -> Received {
        self.received.lock().unwrap().clone()
    }
}

type Reply = Response<http_body_util::combinators::BoxBody<Bytes, Infallible>>;

async fn answer(request: Request<Incoming>, received: Arc<Mutex<Received>>) -> hyper::Result<Reply> {
    let (head, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    let mut received = received.lock().unwrap();
    received.headers.push(head.headers.clone());
    if head.headers["content-type"] == "application/x-protobuf" {
        received.add(head.uri.path(), &body);
        return Ok(Reply::default());
    }
    assert_eq!(head.headers["content-type"], "application/grpc");
    assert_eq!(body[..5], (body.len() as u64 - 5).to_be_bytes()[3..]);
    received.add(head.uri.path(), &body[5..]);
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    Ok(Response::new(Full::new(Bytes::from_static(&[0; 5])).with_trailers(std::future::ready(Some(Ok(trailers)))).boxed()))
}

impl Received {
    fn add(&mut self, path: &str, body: &[u8]) {
        self.bodies.extend_from_slice(body);
        match path {
            "/v1/traces" | "/opentelemetry.proto.collector.trace.v1.TraceService/Export" => {
                for part in ExportTraceServiceRequest::decode(body).unwrap().resource_spans {
                    self.spans.extend(part.scope_spans.into_iter().flat_map(|scope| scope.spans));
                }
            }
            "/v1/metrics" | "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export" => {
                for part in ExportMetricsServiceRequest::decode(body).unwrap().resource_metrics {
                    let sender = sender(&part.resource.unwrap());
                    let metrics = part.scope_metrics.into_iter().flat_map(|scope| scope.metrics);
                    self.metrics.extend(metrics.map(|metric| (sender.clone(), metric.name)));
                }
            }
            "/v1/logs" | "/opentelemetry.proto.collector.logs.v1.LogsService/Export" => {
                for part in ExportLogsServiceRequest::decode(body).unwrap().resource_logs {
                    let sender = sender(&part.resource.unwrap());
                    let records = part.scope_logs.into_iter().flat_map(|scope| scope.log_records);
                    self.logs.extend(records.map(|record| (sender.clone(), text(record.body.as_ref()))));
                }
            }
            _ => panic!("unknown path {path}"),
        }
    }
}

fn sender(resource: &Resource) -> String {
    ["service.name", "service.instance.id"].map(|key| attribute(&resource.attributes, key)).join("/")
}

/// The text of an attribute. It is empty if the attribute is missing.
pub(crate) fn attribute(attributes: &[KeyValue], key: &str) -> String {
    text(attributes.iter().find(|pair| pair.key == key).and_then(|pair| pair.value.as_ref()))
}

fn text(value: Option<&AnyValue>) -> String {
    match value.and_then(|value| value.value.as_ref()) {
        Some(Value::StringValue(text)) => text.clone(),
        _ => String::new(),
    }
}
