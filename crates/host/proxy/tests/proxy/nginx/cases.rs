//! The messages of the comparison.

use Expect::{Differs, Forwarded, Rejected};

#[derive(Clone, Copy)]
pub(super) enum Expect {
    Forwarded,
    Rejected,
    /// The subject of a row in the reference, and a part of the outcome with the ingress.
    Differs(&'static str, &'static str),
}

pub(super) enum Sent {
    Raw(Vec<u8>),
    /// Arguments of curl.
    Http2(Vec<Vec<u8>>),
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Timing {
    /// Before the request body.
    Early,
    #[default]
    Usual,
    /// Byte by byte.
    Late,
}

pub(super) struct Case {
    pub(super) sent: Sent,
    pub(super) response: Vec<u8>,
    pub(super) timing: Timing,
    pub(super) expect: Expect,
}

impl Case {
    fn new(sent: Sent, expect: Expect) -> Self {
        Self { sent, response: response("200 OK", "content-length: 2\r\n\r\nok"), timing: Timing::Usual, expect }
    }

    pub(super) fn name(&self) -> String {
        let request = match &self.sent {
            Sent::Raw(data) => data.clone(),
            Sent::Http2(arguments) => arguments.join(&b' '),
        };
        format!("{} <- {}", request.escape_ascii(), self.response.escape_ascii())
    }
}

const BAD: &str = "status: \"400\", request: None";
const BAD_GATEWAY: &str = "status: \"502\"";
const OK: &str = "status: \"200\"";
const OTHER_ROUTE: Expect = Differs("path that can belong to another route", BAD);
const CONTROL: Expect = Differs("control character in a field value", BAD);
const HOST: Expect = Differs("invalid or missing host", BAD);
const LARGER: Expect = Differs("URL or field above 8 KiB", OK);

fn response(status: &str, rest: &str) -> Vec<u8> {
    format!("HTTP/1.1 {status}\r\nconnection: close\r\n{rest}").into()
}

fn http2(arguments: &[&str]) -> Sent {
    Sent::Http2(arguments.iter().map(|argument| argument.as_bytes().to_vec()).collect())
}

/// None selects HTTP/2.
pub(super) fn targets(version: Option<&str>) -> Vec<Case> {
    let forwarded = r#"/ /? /a?? /a?b=c&b=d+e /api /api/ /apiary /API/x
        /api/v1/query?query=up{job="a"}>0 /?q=<script>'x'</script>
        /a"b /a<b>/c /api/`x` /{"a":[1]} /a|b^c?d|e^f /a\b?c\d /é/日本?q=ü /Ģ?Ģ=" /a%20b%2Fc%3F%23?%00 /?q=100% /?q=%zz /a%25 /%C3%28
        // //a///b /api//x /a/./b /a/../b /a/b/.. /a/%2e%2e/b /api/x/../y /api/. /a/..b/... /.env /a%2F..%2Fb /?../../api
        /a;jsessionid=1 /api/x;a=1/y;b /a;to=http%3A%2F%2Fb /a,b:c@d=e!$&'()*+~ /http://b.test/ /a?b#c /a?"#;
    let mut all: Vec<(Vec<u8>, _)> = forwarded.split_whitespace().map(|target| (target.into(), Forwarded)).collect();
    let visible: Vec<u8> = (b'!'..=u8::MAX).filter(|byte| !b"\x7f%?#".contains(byte)).collect();
    all.extend([[b"/a", &visible[..]].concat(), [b"/?", &visible[..]].concat()].map(|target| (target, Forwarded)));
    all.extend([b"/caf\xe9".to_vec(), format!("/?{}", "a\"".repeat(2000)).into()].map(|target| (target, Forwarded)));
    all.extend(
        ["/..", "/a/../../b", "/%2e%2e/a", "/a%00", "/a\x01", "/?\x7f", "/\"\x01", "a", "*"]
            .map(|target| (target.into(), Rejected)),
    );
    all.extend(
        ["//api/x", "/%61pi", "/x/../api", "/api/../x", "/api;a/x", "/api\\x", "/./api/<"]
            .map(|target| (target.into(), OTHER_ROUTE)),
    );
    all.extend(["/a#b", "/a<#b?c"].map(|target| (target.into(), Differs("fragment directly after the path", OK))));
    all.extend(["/100%", "/%zz"].map(|target| (target.into(), Differs("invalid percent escape in the path", OK))));
    all.push((format!("/?{}", "a\"".repeat(10_000)).into(), LARGER));
    let sent = |target: Vec<u8>| match version {
        Some(version) => {
            Sent::Raw([b"GET ", &target[..], format!(" HTTP/{version}\r\nhost: a.test\r\n\r\n").as_bytes()].concat())
        }
        None => Sent::Http2(vec![b"--request-target".to_vec(), target]),
    };
    all.into_iter().map(|(target, expect)| Case::new(sent(target), expect)).collect()
}

pub(super) fn requests() -> Vec<Case> {
    let line = |line: &str, expect| (format!("{line}\r\nhost: a.test\r\n\r\n"), expect);
    let host = |host: &str, expect| (format!("GET / HTTP/1.1\r\nhost: {host}\r\n\r\n"), expect);
    let field = |field: &str, expect| (format!("GET /?\" HTTP/1.1\r\nhost: a.test\r\n{field}\r\n\r\n"), expect);
    let mut all =
        vec![("GET /< HTTP/1.1\nhost: a.test\n\n".to_owned(), Forwarded), ("GET / HTTP/1.1\r\n\r\n".to_owned(), Rejected)];
    all.extend(
        ["HEAD /", "PROPFIND /", "M-SEARCH /", "\r\n\r\nGET /", "GET  /\" "]
            .map(|start| line(&format!("{start} HTTP/1.1"), Forwarded)),
    );
    all.extend(["GET / HTTP/1.1 ", "GET / HTTP/1.2", "GET http://a.test/api?\" HTTP/1.1"].map(|text| line(text, Forwarded)));
    all.extend(["GET /a b HTTP/1.1", "GET\t/ HTTP/1.1", "OPTIONS * HTTP/1.1", "GET / http/1.1"].map(|text| line(text, Rejected)));
    all.extend(["TRACE / HTTP/1.1", "get / HTTP/1.1"].map(|text| line(text, Differs("`TRACE` or a method in lower case", OK))));
    all.extend(["A.Test", "a.test:8080", "a.test.", "a.test:"].map(|text| host(text, Forwarded)));
    all.extend(["b.test", "", "a.test/", "a.test\r\nhost: b.test"].map(|text| host(text, Rejected)));
    all.extend([host("a.test:x", HOST), ("GET / HTTP/1.0\r\n\r\n".to_owned(), HOST)]);
    all.push(("GET /\r\n".to_owned(), Differs("HTTP/0.9", BAD)));
    let fields = [
        "a:b",
        "a: \t b",
        "a:",
        "a",
        "a: é\"<",
        "a: 1\r\nb: 2\r\na: 3",
        "cookie: a=1\r\ncookie: b=2",
        "a[b]: c",
        "é: c",
        "expect: x",
    ];
    all.extend(
        fields.map(|text| field(text, if text.contains('\t') { Differs("tab around a field value", OK) } else { Forwarded })),
    );
    all.extend(
        ["a : b", "a b: c", "a: b\r\n c", ": a", "a: \0", "a: b\rc", "a[b]: c\r\nd e: f"].map(|text| field(text, Rejected)),
    );
    all.extend([
        field("a: \x01", CONTROL),
        field(&format!("a: {}", "b".repeat(8000)), Forwarded),
        field(&format!("a: {}", "b".repeat(20_000)), LARGER),
        field(&["a: b"; 101].join("\r\n"), Differs("more than 100 fields", "status: \"431\"")),
        field("X-Case: a", Differs("capital letters in a field name", "x-case: a")),
        field("a_b: c\r\na.b: c", Differs("`_` or `.` in a field name", "a_b: c")),
        field("connection: a\r\na: b\r\nproxy: c", Differs("fields for one connection, and `Proxy`", "[\"host: a.test\"]")),
        field("connection: upgrade\r\nupgrade: h2c", Differs("upgrade to another protocol than WebSocket", "[\"host: a.test\"]")),
        field("content-length\": 2", Differs("invalid field name that contains `length` or `encoding`", BAD)),
    ]);
    let mut cases: Vec<_> =
        all.into_iter().chain(bodies()).map(|(text, expect)| Case::new(Sent::Raw(text.into()), expect)).collect();
    let in_http2 =
        [http2(&["-H", "a: é\"<", "-H", "b;"]), http2(&["-b", "a=1; b=2"]), http2(&["-d", "hi", "-H", "expect: 100-continue"])];
    cases.extend(in_http2.map(|sent| Case::new(sent, Forwarded)));
    cases
}

/// Requests with a body.
fn bodies() -> Vec<(String, Expect)> {
    let body = |fields: &str, body: &str, expect| (format!("POST / HTTP/1.1\r\nhost: a.test\r\n{fields}\r\n\r\n{body}"), expect);
    let (chunked, chunks) = ("transfer-encoding: chunked", "2\r\nhi\r\n0\r\n\r\n");
    let mut all = vec![
        body("content-length: 002", "hi", Forwarded),
        body("content-length: 2\r\nexpect: 100-continue", "hi", Forwarded),
        body("content-length: 2\r\na[b]: c", "hi", Forwarded),
        body("transfer-encoding: Chunked", "02;a=\"b\"\r\nhi\r\n0\r\na: b\r\n\r\n", Forwarded),
        body(chunked, "2\nhi\n0\n\n", Differs("chunk without a carriage return", BAD)),
        body(chunked, "x\r\n", Rejected),
        body("content-length: 2\r\ncontent-length: 2", "hi", Differs("redundant `Content-Length`", "Some(\"hi\")")),
        body(&format!("content-length: 1\r\n{chunked}"), chunks, Differs("redundant `Content-Length`", "Some(\"hi\")")),
        body("transfer-encoding: gzip, chunked", chunks, Differs("transfer coding other than `chunked`", BAD)),
    ];
    let lengths =
        ["content-length: -2", "content-length: 2, 2", "content-length: 1\r\ncontent-length: 2", "transfer-encoding : chunked"];
    all.extend(lengths.map(|text| body(text, "hi", Rejected)));
    all
}

pub(super) fn responses() -> Vec<Case> {
    let ok = |fields: &str| response("200 OK", &format!("{fields}\r\ncontent-length: 2\r\n\r\nok"));
    let chunked = |chunks: &str| response("200 OK", &format!("transfer-encoding: chunked\r\n\r\n{chunks}"));
    let invalid = Differs("invalid field in a response", BAD_GATEWAY);
    let everywhere = [
        ok("set-cookie: a=1\r\nset-cookie: b=2\r\na:\r\nb: é\r\nlocation: /a?\"<"),
        chunked("1;a\r\no\r\n1\r\nk\r\n0\r\n\r\n"),
        response("200 OK", "\r\nuntil the end"),
        response("204 No Content", "\r\n"),
        response("304 Not Modified", "etag: \"a\"\r\n\r\n"),
        response("599", "content-length: 0\r\n\r\n"),
        b"HTTP/1.0 404 Missing\na: b\n\nold".to_vec(),
        ok("a b: c"),
        ok("a: b\r\n c"),
        b"HTTP/1.1 200 OK\r\ncontent-le".to_vec(),
        Vec::new(),
    ];
    let post = |version: &str, length: usize| {
        Sent::Raw(format!("POST / HTTP/{version}\r\nhost: a.test\r\ncontent-length: {length}\r\n\r\nhi").into())
    };
    let case = |sent, response, timing, expect| Case { sent, response, timing, expect };
    let mut all = Vec::new();
    for response in everywhere {
        all.push(case(post("1.1", 2), response.clone(), Timing::Late, Forwarded));
        all.extend(
            [post("1.0", 2), post("1.1", 2), http2(&["-d", "hi"])]
                .map(|sent| case(sent, response.clone(), Timing::Usual, Forwarded)),
        );
    }
    for status in ["401 Unauthorized", "403 Forbidden", "413 Too Large"] {
        let early = response(status, "content-length: 2\r\n\r\nno");
        all.extend(["1.0", "1.1"].map(|version| case(post(version, 1 << 30), early.clone(), Timing::Early, Forwarded)));
    }
    let others = [
        (chunked("2\r\nok\r\n"), Forwarded),
        (response("200 OK", "content-length: 3\r\n\r\nok"), Forwarded),
        (ok("content-length: 1"), Differs("two different lengths in a response", BAD_GATEWAY)),
        (ok("a[b]: c"), invalid),
        (ok("a: \x01"), invalid),
        (ok("x-accel-buffering: no"), Differs("`X-Accel` fields in a response", "x-accel-buffering: no")),
    ];
    all.extend(others.map(|(response, expect)| case(post("1.1", 2), response, Timing::Late, expect)));
    all.push(case(post("1.0", 2), b"no status line\n".to_vec(), Timing::Usual, Differs("HTTP/0.9", BAD_GATEWAY)));
    all
}
