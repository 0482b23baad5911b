//! nginx, the clients, and an instance that records its requests.

use std::ffi::OsStr;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream as StdUnixStream;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::sync::{Arc, Mutex};

use tempfile::TempDir;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

use super::cases::{Case, Sent, Timing};
use crate::support::{SHORT, reserve, until};

/// Each proxy has its own way to set these fields.
const OWN_FIELDS: [&str; 7] =
    ["connection", "content-length", "transfer-encoding", "date", "server", "x-real-ip", "x-forwarded-"];

pub(super) struct Nginx {
    process: Child,
    dir: TempDir,
    pub(super) address: Option<SocketAddr>,
}

impl Nginx {
    /// The usual settings of a reverse proxy that streams, and passes on upgrades.
    pub(super) async fn proxy(default: SocketAddr, api: SocketAddr) -> Option<Self> {
        let settings = "client_max_body_size 0; proxy_http_version 1.1; proxy_buffering off; proxy_request_buffering off;
            proxy_set_header Host $http_host; proxy_set_header Upgrade $http_upgrade;";
        let listen = |option| format!("listen unix:DIR/1 {option}; listen unix:DIR/2 http2 {option};");
        let routes =
            format!("location / {{ proxy_pass http://{default}; }} location ~ ^/api(/|$) {{ proxy_pass http://{api}; }}");
        let (other, own) = (listen("default_server"), listen(""));
        Self::start(&format!("{settings} server {{ {other} return 404; }} server {{ {own} server_name a.test; {routes} }}"), None)
            .await
    }

    /// A server that accepts no body above 1 MB.
    pub(super) async fn refusing() -> Option<Self> {
        // The socket reserves the port until nginx listens.
        let socket = reserve([127, 0, 0, 1]);
        socket.set_reuseaddr(true).unwrap();
        let address = socket.local_addr().unwrap();
        Self::start(&format!("lingering_close off; server {{ listen {address}; listen unix:DIR/2; }}"), Some(address)).await
    }

    async fn start(servers: &str, address: Option<SocketAddr>) -> Option<Self> {
        let is_installed = |program: &&str| Command::new(program).arg("-V").output().is_ok();
        let Some(program) = ["nginx", "/usr/sbin/nginx"].into_iter().find(is_installed).filter(|_| is_installed(&"curl")) else {
            ring_guard::skip("nginx or curl is not installed");
            return None;
        };
        let dir = tempfile::tempdir().unwrap();
        let paths =
            ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path DIR/{kind};")).concat();
        let config =
            format!("daemon off; master_process off; pid DIR/pid; events {{}} http {{ access_log off; {paths} {servers} }}");
        std::fs::write(dir.path().join("nginx.conf"), config.replace("DIR", dir.path().to_str().unwrap())).unwrap();
        let mut command = Command::new(program);
        command.arg("-p").arg(dir.path()).args(["-c", "nginx.conf", "-e", "error.log"]).stdin(Stdio::null());
        let nginx = Self { process: command.spawn().unwrap(), dir, address };
        until(|| StdUnixStream::connect(nginx.dir.path().join("2")).is_ok()).await;
        Some(nginx)
    }

    pub(super) fn file(&self, name: &str, content: &[u8]) -> PathBuf {
        let path = self.dir.path().join(name);
        std::fs::write(&path, content).unwrap();
        path
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

pub(super) enum Front<'a> {
    Nginx(&'a Nginx),
    Ring(SocketAddr),
}

impl Front<'_> {
    pub(super) fn curl(&self, protocol: &str, host: &str) -> Command {
        let mut command = Command::new("curl");
        command.args([
            "-q",
            "-sSi",
            "--noproxy",
            "*",
            "-m",
            "20",
            protocol,
            "-H",
            "User-Agent:",
            &format!("http://{host}/upload"),
        ]);
        match self {
            Self::Nginx(nginx) => command.arg("--unix-socket").arg(nginx.dir.path().join("2")),
            Self::Ring(address) => command.args(["--connect-to", &format!("::{address}")]),
        };
        command
    }

    async fn send(&self, sent: &Sent) -> Option<Message> {
        match (sent, self) {
            (Sent::Raw(data), Self::Ring(address)) => ask(TcpStream::connect(address).await.unwrap(), data).await,
            (Sent::Raw(data), Self::Nginx(nginx)) => {
                ask(UnixStream::connect(nginx.dir.path().join("1")).await.unwrap(), data).await
            }
            (Sent::Http2(arguments), _) => {
                let mut command = self.curl("--http2-prior-knowledge", "a.test");
                command.args(arguments.iter().map(|argument| OsStr::from_bytes(argument)));
                read_response(&mut &output(command).await.stdout[..], false).await
            }
        }
    }
}

pub(super) async fn output(mut command: Command) -> Output {
    tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap()
}

async fn ask(stream: impl AsyncRead + AsyncWrite + Unpin, request: &[u8]) -> Option<Message> {
    let mut stream = BufReader::new(stream);
    let _ = stream.write_all(request).await;
    read_response(&mut stream, request.starts_with(b"HEAD")).await
}

async fn read_response(input: &mut (impl AsyncBufRead + Unpin), is_head: bool) -> Option<Message> {
    loop {
        let (mut message, length) = read_head(input).await?;
        message.line = message.line.split(' ').nth(1).unwrap_or("HTTP/0.9").to_owned();
        if message.line != "100" {
            if !is_head && !matches!(&*message.line, "204" | "304") {
                message.body = read_body(input, length).await;
            }
            return Some(message);
        }
    }
}

#[derive(Debug, PartialEq)]
pub(super) struct Message {
    line: String,
    fields: Vec<String>,
    /// None if it is incomplete.
    body: Option<String>,
}

enum Length {
    Bytes(usize),
    Chunked,
    Unknown,
}

async fn read_line(input: &mut (impl AsyncBufRead + Unpin)) -> Option<String> {
    let mut line = Vec::new();
    input.read_until(b'\n', &mut line).await.ok().filter(|length| *length > 0)?;
    Some(line.trim_ascii_end().escape_ascii().to_string())
}

async fn read_head(input: &mut (impl AsyncBufRead + Unpin)) -> Option<(Message, Length)> {
    let (line, mut fields, mut length) = (read_line(input).await?, Vec::new(), Length::Unknown);
    while let Some(field) = read_line(input).await.filter(|field| !field.is_empty()) {
        let lower = field.to_lowercase();
        if let Some(value) = lower.strip_prefix("content-length: ") {
            length = Length::Bytes(value.parse().unwrap());
        } else if lower == "transfer-encoding: chunked" {
            length = Length::Chunked;
        } else if !OWN_FIELDS.iter().any(|name| lower.starts_with(name)) {
            fields.push(if lower.starts_with("x-case") { field } else { lower });
        }
    }
    // Only the order of fields with the same name has a meaning.
    fields.sort_by_key(|field| field.split(':').next().map(str::to_owned));
    Some((Message { line, fields, body: Some(String::new()) }, length))
}

async fn read_body(input: &mut (impl AsyncBufRead + Unpin), length: Length) -> Option<String> {
    let mut body = Vec::new();
    match length {
        Length::Unknown => _ = input.read_to_end(&mut body).await.ok()?,
        Length::Bytes(length) => {
            body.resize(length, 0);
            input.read_exact(&mut body).await.ok()?;
        }
        Length::Chunked => {
            while let size @ 1.. = usize::from_str_radix(&read_line(input).await?, 16).ok()? {
                let mut chunk = vec![0; size + 2];
                input.read_exact(&mut chunk).await.ok()?;
                body.extend(&chunk[..size]);
            }
            while !read_line(input).await?.is_empty() {}
        }
    }
    Some(body.escape_ascii().to_string())
}

#[derive(Debug, PartialEq)]
pub(super) struct Outcome {
    status: String,
    /// With the path of its route.
    pub(super) request: Option<(&'static str, Message)>,
    /// None for the error pages of the proxies.
    response: Option<Message>,
}

#[derive(Default)]
struct Script {
    response: Vec<u8>,
    timing: Timing,
    request: Option<(&'static str, Message)>,
}

#[derive(Default)]
pub(super) struct Recorder(Arc<Mutex<Script>>);

impl Recorder {
    pub(super) fn listen(&self, route: &'static str) -> SocketAddr {
        let (listener, script) = (reserve([127, 0, 0, 1]).listen(16).unwrap(), self.0.clone());
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(answer(BufReader::new(stream), route, script.clone()));
            }
        });
        address
    }

    pub(super) async fn run(&self, front: &Front<'_>, case: &Case) -> Outcome {
        *self.0.lock().unwrap() = Script { response: case.response.clone(), timing: case.timing, request: None };
        let response = timeout(SHORT * 25, front.send(&case.sent)).await;
        let response =
            response.unwrap_or_else(|_| panic!("no answer (nginx: {}): {}", matches!(front, Front::Nginx(_)), case.name()));
        let request = self.0.lock().unwrap().request.take();
        // A reset of an HTTP/2 stream is a rejection too.
        let status = response.as_ref().map_or("400", |response| &response.line).to_owned();
        Outcome { response: response.filter(|_| request.is_some() && status != "502"), status, request }
    }
}

async fn answer(mut stream: BufReader<TcpStream>, route: &'static str, script: Arc<Mutex<Script>>) -> Option<()> {
    let (mut request, length) = read_head(&mut stream).await?;
    let timing = script.lock().unwrap().timing;
    if timing != Timing::Early && !matches!(length, Length::Unknown) {
        request.body = Some(read_body(&mut stream, length).await?);
    }
    let response = {
        let mut script = script.lock().unwrap();
        script.request = Some((route, request));
        script.response.clone()
    };
    stream.get_ref().set_nodelay(true).ok()?;
    for part in response.chunks(if timing == Timing::Late { 1 } else { usize::MAX }) {
        stream.write_all(part).await.ok()?;
        tokio::task::yield_now().await;
    }
    stream.shutdown().await.ok()?;
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.ok().map(drop)
}
