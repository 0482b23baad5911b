//! Runs an exporter against a collector on loopback.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;

use flate2::read::GzDecoder;
use prost::Message;
use ring_types::output::{OutputBatch, OutputKind, OutputRecord, OutputSource};
use ring_types::{Name, Timestamp};

use super::*;
use crate::Sources;
use crate::otlp::collector::logs::v1::ExportLogsServiceRequest;
use crate::otlp::common::v1::any_value::Value;
use crate::otlp::logs::v1::LogRecord;
use crate::signal::Signal;
use crate::values::text;

const DEADLINE: Duration = Duration::from_mins(1);

struct Request {
    received: Instant,
    head: String,
    body: Vec<u8>,
}

/// Sends each response on its own connection. A response is the status, further header lines, and the body.
fn collector(responses: Vec<(&'static str, &'static [u8])>) -> (String, mpsc::Receiver<Request>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (requests, received) = mpsc::channel();
    std::thread::spawn(move || {
        for (status, answer) in responses {
            let mut stream = BufReader::new(listener.accept().unwrap().0);
            let mut head = String::new();
            while stream.read_line(&mut head).unwrap() > 2 {}
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
            let mut body = vec![0; length.parse().unwrap()];
            stream.read_exact(&mut body).unwrap();
            requests.send(Request { received: Instant::now(), head, body }).unwrap();
            let head = format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", answer.len());
            stream.get_mut().write_all(&[head.as_bytes(), answer].concat()).unwrap();
        }
    });
    (url, received)
}

fn transport(signal: Signal, url: &str, variables: &[(&str, &str)]) -> Transport {
    let variable = |name: &str| variables.iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned());
    let keys = [("enabled", "true"), ("protocol", "http/protobuf"), ("endpoint", url)];
    let configured = |_: &str, key: &str| keys.iter().find(|pair| pair.0 == key).map(|pair| pair.1.to_owned());
    let sources = Sources { configured: &configured, variable: &variable, is_control_node: false };
    Transport::new(sources.read(signal, &mut BTreeSet::new()).unwrap().unwrap()).unwrap()
}

/// Returns an exporter with one waiting log record.
fn exporter(url: &str, variables: &[(&str, &str)]) -> Exporter {
    let queue = Arc::new(Queue::new(Signal::Logs));
    queue.push(&LogRecord { time_unix_nano: 1, ..LogRecord::default() });
    Exporter { queue, transport: transport(Signal::Logs, url, variables) }
}

fn start(exporter: Exporter) -> Arc<Control> {
    start_all(vec![exporter], None)
}

fn start_all(exporters: Vec<Exporter>, output: Option<OutputExporter>) -> Arc<Control> {
    let control = Arc::new(Control::default());
    control.identity.get_or_init(|| Identity { cluster: "c-1".to_owned(), node: "a1".to_owned() });
    control.begin.cancel();
    drop(spawn(exporters, output, control.clone()).unwrap());
    control
}

#[test]
fn a_batch_is_repeated_after_the_requested_delay_but_not_after_a_partial_rejection() {
    let one_rejected = b"\x0a\x02\x08\x01";
    let (url, requests) = collector(vec![("429 Busy\r\nretry-after: 2", b""), ("200 OK", one_rejected), ("200 OK", b"")]);
    let exporter = exporter(&url, &[]);
    let queue = exporter.queue.clone();
    let control = start(exporter);
    let [first, second] = [(); 2].map(|()| requests.recv_timeout(DEADLINE).unwrap());
    assert!(second.received - first.received >= Duration::from_secs(2));
    assert_eq!(first.body, second.body);
    let next = LogRecord { time_unix_nano: 2, ..LogRecord::default() };
    queue.push(&next);
    let third = ExportLogsServiceRequest::decode(requests.recv_timeout(DEADLINE).unwrap().body.as_slice()).unwrap();
    assert_eq!(third.resource_logs[0].scope_logs[0].log_records, [next]);
    control.stop.cancel();
}

#[test]
fn a_compressed_request_names_the_cluster_and_has_the_attributes_of_the_environment() {
    let (url, requests) = collector(vec![("200 OK", b"")]);
    let attributes = "team=a%20b, service.name=own,service.version=9";
    let control = start(exporter(&url, &[("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"), ("OTEL_RESOURCE_ATTRIBUTES", attributes)]));
    let request = requests.recv_timeout(DEADLINE).unwrap();
    assert!(request.head.contains("content-encoding: gzip\r\n"), "{}", request.head);
    let mut body = Vec::new();
    GzDecoder::new(request.body.as_slice()).read_to_end(&mut body).unwrap();
    let resource = ExportLogsServiceRequest::decode(body.as_slice()).unwrap().resource_logs.remove(0).resource.unwrap();
    let expected = [
        ("ring.cluster.id", "c-1"),
        ("service.instance.id", "a1"),
        ("service.name", "own"),
        ("service.version", "9"),
        ("team", "a b"),
    ];
    assert_eq!(resource.attributes, expected.map(|(key, value)| text(key, value)));
    control.stop.cancel();
}

#[test]
fn a_collector_without_tls_is_named_as_the_cause() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let exporter = exporter(&format!("https://{}", listener.local_addr().unwrap()), &[]);
    std::thread::spawn(move || {
        let mut stream = listener.accept().unwrap().0;
        stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").unwrap();
        // A close with unread data would reset the connection before the client has read the response.
        let _ = stream.read_to_end(&mut Vec::new());
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let failure = runtime.block_on(exporter.transport.send(None, Vec::new())).unwrap_err();
    assert!(failure.is_temporary && failure.reason.starts_with("the collector does not use TLS"), "{failure:?}");
}

#[test]
fn a_note_sums_up_the_items_since_the_last_one() {
    let mut note = Note::default();
    let now = Instant::now();
    assert_eq!([0, 2, 3, 4].map(|count| note.add(count, now)), [None, Some(2), None, None]);
    assert_eq!(note.add(0, now + NOTE_INTERVAL), Some(7));
}

fn output(bytes: &[u8]) -> OutputBatch {
    let (name, id) = (|text: &str| Name::new(text).unwrap(), "019a2b3c-0000-7000-8000-000000000001");
    let (deployment, instance) = (id.parse().unwrap(), id.parse().unwrap());
    let source = OutputSource { namespace: name("shop"), name: name("web"), deployment, schedule: None, instance };
    let record = OutputRecord { at: Timestamp(7), kind: OutputKind::Stderr, bytes: bytes.to_vec(), partial: false };
    OutputBatch { source: Arc::new(source), records: vec![record] }
}

#[tokio::test]
async fn output_waits_for_correct_credentials_but_invalid_content_blocks_nothing() {
    let (url, requests) = collector(vec![("401 Unauthorized", b""), ("200 OK", b""), ("400 Bad Request", b"")]);
    let variables = [("OTEL_SERVICE_NAME", "node"), ("OTEL_RESOURCE_ATTRIBUTES", "team=a,service.name=node,ring.namespace=x")];
    let (sender, exporter) = OutputExporter::new(transport(Signal::WorkloadLogs, &url, &variables));
    let control = start_all(Vec::new(), Some(exporter));
    for line in [b"\xff", b"b"] {
        tokio::time::timeout(DEADLINE, sender.send(output(line))).await.unwrap();
    }
    let sent: Vec<_> = requests.try_iter().collect();
    assert!(sent.len() == 3 && sent[0].body == sent[1].body && sent[0].head.starts_with("POST /v1/logs "));
    let mut logs = ExportLogsServiceRequest::decode(sent[1].body.as_slice()).unwrap().resource_logs.remove(0);
    let attributes = logs.resource.unwrap().attributes;
    for (key, value) in [("service.name", "web"), ("ring.namespace", "shop"), ("ring.node.name", "a1"), ("team", "a")] {
        assert!(attributes.contains(&text(key, value)), "{key}: {attributes:?}");
    }
    let record = logs.scope_logs[0].log_records.remove(0);
    assert_eq!((record.time_unix_nano, record.attributes), (7_000_000, vec![text("log.iostream", "stderr")]));
    assert_eq!(record.body.unwrap().value, Some(Value::BytesValue(vec![0xff])));
    control.stop.cancel();
}
