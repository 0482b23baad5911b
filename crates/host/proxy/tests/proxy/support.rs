//! A proxy on loopback, and scripted peers.

use std::io::Write;
use std::net::SocketAddr;
use std::time::Duration;

use ring_proxy::{Limits, ListenerKind, Proxy, ProxyConfig};
use ring_types::ingress::{Backend, IngressEntry, IngressOptions, IngressUpdate, Route, RouteTls, ServedRoute};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

pub(crate) const GET: &str = "GET / HTTP/1.1\r\nhost: a.test\r\n\r\n";
pub(crate) const POST: &str = "POST / HTTP/1.1\r\nhost: a.test\r\ncontent-length: 2\r\n\r\nhi";
pub(crate) const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";
pub(crate) const SHORT: Duration = Duration::from_secs(1);

pub(crate) async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(25), future).await.expect("the deadline has passed")
}

pub(crate) async fn until(condition: impl Fn() -> bool) {
    let mut interval = tokio::time::interval(Duration::from_millis(5));
    soon(async {
        while !condition() {
            interval.tick().await;
        }
    })
    .await;
}

pub(crate) fn route(host: &str, path: &str) -> Route {
    Route { host: host.into(), path: path.into(), port: 80, tls: RouteTls::Off, ..Route::default() }
}

pub(crate) fn root() -> Route {
    route("a.test", "/")
}

pub(crate) fn served(route: Route, addresses: &[SocketAddr]) -> ServedRoute {
    let backend = |address: &SocketAddr| Backend {
        instance: format!("00000000-0000-0000-0000-{:012}", address.port()).parse().unwrap(),
        address: *address,
        protocol: route.protocol,
        proxy_protocol: route.proxy_protocol,
        tls: None,
        is_primary: false,
    };
    let (backends, namespace, deployment) =
        (addresses.iter().map(backend).collect(), "shop".parse().unwrap(), "web".parse().unwrap());
    ServedRoute { backends, ..ServedRoute::new(route, namespace, deployment) }
}

pub(crate) struct Lab {
    pub(crate) proxy: Proxy,
    pub(crate) http: SocketAddr,
    pub(crate) options: IngressOptions,
}

impl Lab {
    pub(crate) fn start(limits: Limits, threads: usize, access_log: Option<Box<dyn Write + Send>>) -> Self {
        let proxy = Proxy::start(ProxyConfig { threads, https_port: 8443, access_log, limits }).unwrap();
        Self { http: listen(&proxy, ListenerKind::Http), proxy, options: IngressOptions::default() }
    }

    /// A proxy with one route and one instance.
    pub(crate) fn with(limits: Limits) -> (Self, Instance) {
        let (lab, instance) = (Self::start(limits, 1, None), Instance::new());
        lab.serve(root(), &[instance.address]);
        (lab, instance)
    }

    pub(crate) fn simple() -> (Self, Instance) {
        Self::with(Limits::default())
    }

    pub(crate) fn put(&self, entry: IngressEntry) {
        self.proxy.apply(IngressUpdate { options: Some(self.options.clone()), entries: vec![entry], ..IngressUpdate::default() });
    }

    pub(crate) fn serve(&self, route: Route, addresses: &[SocketAddr]) {
        self.put(IngressEntry::Route(served(route, addresses)));
    }

    pub(crate) async fn send(&self, data: impl AsRef<[u8]>) -> Wire {
        let mut wire = Wire::connect(self.http).await;
        wire.send(data).await;
        wire
    }

    pub(crate) async fn get(&self, host: &str, path: &str) -> Message {
        self.send(format!("GET {path} HTTP/1.1\r\nhost: {host}\r\n\r\n")).await.read().await
    }

    pub(crate) async fn active(&self, count: u64) {
        until(|| self.proxy.status().routes.iter().map(|route| route.active).sum::<u64>() == count).await;
    }
}

pub(crate) fn listen(proxy: &Proxy, kind: ListenerKind) -> SocketAddr {
    let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = socket.local_addr().unwrap();
    proxy.listen(kind, socket).unwrap();
    address
}

/// A port that refuses connections until it listens.
pub(crate) fn reserve(ip: [u8; 4]) -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((ip, 0).into()).unwrap();
    socket
}

pub(crate) struct Instance {
    pub(crate) address: SocketAddr,
    listener: TcpListener,
}

impl Instance {
    pub(crate) fn new() -> Self {
        Self::on(reserve([127, 0, 0, 1]))
    }

    pub(crate) fn on(socket: TcpSocket) -> Self {
        Self { address: socket.local_addr().unwrap(), listener: socket.listen(1024).unwrap() }
    }

    pub(crate) async fn accept(&self) -> Wire {
        Wire::new(soon(self.listener.accept()).await.unwrap().0)
    }

    /// Accepts a connection, reads a header and sends the text.
    pub(crate) async fn answer(&self, text: &str) -> (Wire, Message) {
        let mut wire = self.accept().await;
        let head = wire.head().await;
        wire.send(text).await;
        (wire, head)
    }

    /// Answers each request with the name and the path.
    pub(crate) fn named(self, name: &str) -> SocketAddr {
        let name = name.to_owned();
        tokio::spawn(async move {
            while let Ok((stream, _)) = self.listener.accept().await {
                let (mut wire, name) = (Wire::new(stream), name.clone());
                tokio::spawn(async move {
                    while wire.0.fill_buf().await.is_ok_and(|data| !data.is_empty()) {
                        let body = format!("{name} {}", wire.read().await.word());
                        wire.send(format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len())).await;
                    }
                });
            }
        });
        self.address
    }
}

#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) head: String,
    pub(crate) body: String,
}

impl Message {
    /// The status of a response, or the target of a request.
    pub(crate) fn word(&self) -> &str {
        self.head.split(' ').nth(1).unwrap()
    }

    /// All values of a field.
    pub(crate) fn field(&self, name: &str) -> String {
        self.head.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).collect::<Vec<_>>().join("|")
    }
}

pub(crate) struct Wire(pub(crate) BufReader<TcpStream>);

impl Wire {
    fn new(stream: TcpStream) -> Self {
        stream.set_nodelay(true).unwrap();
        Self(BufReader::new(stream))
    }

    pub(crate) async fn connect(address: SocketAddr) -> Self {
        Self::new(soon(TcpStream::connect(address)).await.unwrap())
    }

    pub(crate) async fn send(&mut self, data: impl AsRef<[u8]>) {
        soon(self.0.write_all(data.as_ref())).await.unwrap();
    }

    pub(crate) async fn through(&mut self, end: &str) -> String {
        let mut text = String::new();
        while !text.ends_with(end) {
            text.push(soon(self.0.read_u8()).await.unwrap_or_else(|error| panic!("{error} after {text:?}")).into());
        }
        text
    }

    pub(crate) async fn bytes(&mut self, length: usize) -> Vec<u8> {
        let mut data = vec![0; length];
        soon(self.0.read_exact(&mut data)).await.unwrap();
        data
    }

    pub(crate) async fn head(&mut self) -> Message {
        Message { head: self.through("\r\n\r\n").await, body: String::new() }
    }

    pub(crate) async fn read(&mut self) -> Message {
        let message = self.head().await;
        let body = self.bytes(message.field("content-length").parse().unwrap_or(0)).await;
        Message { body: String::from_utf8(body).unwrap(), ..message }
    }

    /// The data of a chunked body.
    pub(crate) async fn chunks(&mut self) -> String {
        let mut data = Vec::new();
        while let size @ 1.. = usize::from_str_radix(self.through("\r\n").await.trim_end(), 16).unwrap() {
            data.extend(&self.bytes(size + 2).await[..size]);
        }
        while self.through("\r\n").await != "\r\n" {}
        String::from_utf8(data).unwrap()
    }

    /// Waits for ever if the peer closes the connection.
    pub(crate) async fn has_input(&mut self) {
        if !self.0.fill_buf().await.is_ok_and(|data| !data.is_empty()) {
            std::future::pending::<()>().await;
        }
    }

    /// All data until the peer closes or resets the connection.
    pub(crate) async fn rest(&mut self) -> String {
        let mut data = Vec::new();
        let _ = soon(self.0.read_to_end(&mut data)).await;
        String::from_utf8_lossy(&data).into_owned()
    }

    /// Writes until the peer closes the connection.
    pub(crate) async fn fill(&mut self) {
        let data = vec![b'x'; 1 << 16];
        soon(async { while self.0.write_all(&data).await.is_ok() {} }).await;
    }
}
