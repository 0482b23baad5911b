//! A relay on loopback that ends TLS, and adds faults to the requests for a real server.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use ring_api::tls::{System, Verifier};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, ServerConfig, ServerConnection, StreamOwned};

use crate::server::Server;

/// 1 Mbit/s.
const TIME_OF_A_BYTE: Duration = Duration::from_micros(8);

pub(crate) struct Request {
    pub(crate) method: String,
    /// The folder in the repository, such as `data`, or `config`.
    pub(crate) kind: &'static str,
    pub(crate) is_list: bool,
    pub(crate) length: usize,
}

impl Request {
    pub(crate) fn is(&self, method: &str, kind: &str) -> bool {
        self.method == method && self.kind == kind && !self.is_list
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Fault {
    /// Answers with this status and error code.
    Refuse(u16, &'static str),
    FlipRequest,
    FlipReply,
    CutRequest,
    CutBeforeReply,
    CutReply,
    /// Drops the upload, and confirms it with the ETag of other bytes.
    Lose,
    /// Stores the upload, but the ETag is no MD5.
    OpaqueTag,
    /// Replaces a text in the body of the reply.
    Replace(&'static str, &'static str),
}

/// It holds a request by blocking.
type Rule = Arc<dyn Fn(&Request) -> Option<Fault> + Send + Sync>;

pub(crate) struct Relay {
    pub(crate) port: u16,
    server: u16,
    rule: Mutex<Rule>,
    /// When the slow link is free again.
    link: Mutex<Option<Instant>>,
    accept: Arc<ServerConfig>,
    connect: Arc<ClientConfig>,
}

impl Relay {
    pub(crate) fn start(server: &Server) -> Arc<Self> {
        let chain = vec![CertificateDer::from_pem_file(&server.certificate).unwrap()];
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier = Arc::new(Verifier::new(System::new(&chain, &provider), &provider));
        let connect = ClientConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions().unwrap();
        let connect = connect.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth().into();
        let accept = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        let accept = accept.with_no_client_auth().with_single_cert(chain, PrivateKeyDer::from_pem_file(&server.key).unwrap());
        let (listener, rule): (_, Rule) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(|_| None));
        let (port, accept) = (listener.local_addr().unwrap().port(), accept.unwrap().into());
        let relay = Arc::new(Self { port, server: server.port, rule: rule.into(), link: Mutex::default(), accept, connect });
        let shared = relay.clone();
        thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let relay = shared.clone();
                thread::spawn(move || relay.serve(socket));
            }
        });
        relay
    }

    pub(crate) fn set(&self, rule: impl Fn(&Request) -> Option<Fault> + Send + Sync + 'static) {
        *self.rule.lock().unwrap() = Arc::new(rule);
    }

    /// All connections then share 1 Mbit/s.
    pub(crate) fn slow_down(&self) {
        *self.link.lock().unwrap() = Some(Instant::now());
    }

    fn serve(&self, socket: TcpStream) -> io::Result<()> {
        socket.set_nodelay(true)?;
        let mut client =
            BufReader::new(StreamOwned::new(ServerConnection::new(self.accept.clone()).unwrap(), Link(self, socket)));
        loop {
            let head = read_head(&mut client)?;
            let (request, rule) = (describe(&head), self.rule.lock().unwrap().clone());
            let fault = rule(&request);
            let mut body = vec![0; request.length];
            if matches!(fault, Some(Fault::CutRequest)) {
                return client.read_exact(&mut body[..request.length / 2]);
            }
            client.read_exact(&mut body)?;
            let (mut head, body) = self.answer(head, body, fault)?;
            if request.method != "HEAD" {
                set_header(&mut head, "content-length", &body.len().to_string());
            }
            let reply = [head.join("\r\n").replacen("HTTP/1.0", "HTTP/1.1", 1).as_bytes(), b"\r\n\r\n", &body].concat();
            let length = match fault {
                Some(Fault::CutBeforeReply) => 0,
                Some(Fault::CutReply) => reply.len() - body.len() / 2 - 1,
                _ => reply.len(),
            };
            client.get_mut().write_all(&reply[..length]).and_then(|()| client.get_mut().flush())?;
            if length < reply.len() {
                return Ok(());
            }
        }
    }

    fn answer(&self, head: Vec<String>, mut body: Vec<u8>, fault: Option<Fault>) -> io::Result<(Vec<String>, Vec<u8>)> {
        let flip = |data: &mut [u8]| data.iter_mut().rev().nth(20).into_iter().for_each(|byte| *byte ^= 1);
        let (mut head, mut body) = match fault {
            Some(Fault::Refuse(status, code)) => {
                (vec![format!("HTTP/1.1 {status} Refused")], format!("<Error><Code>{code}</Code></Error>").into())
            }
            Some(Fault::Lose) => (vec!["HTTP/1.1 200 OK".into()], Vec::new()),
            Some(Fault::FlipRequest) => {
                flip(&mut body);
                self.forward(&head, &body)?
            }
            _ => self.forward(&head, &body)?,
        };
        match fault {
            Some(Fault::FlipReply) => flip(&mut body),
            Some(Fault::Lose | Fault::OpaqueTag) => {
                set_header(&mut head, "etag", &format!("\"{:032x}\"", rand::random::<u128>()));
            }
            Some(Fault::Replace(old, new)) => body = String::from_utf8(body).unwrap().replace(old, new).into(),
            _ => {}
        }
        Ok((head, body))
    }

    /// With HTTP/1.0, the reply has no chunks, and ends with its connection.
    fn forward(&self, head: &[String], body: &[u8]) -> io::Result<(Vec<String>, Vec<u8>)> {
        let socket = TcpStream::connect(("127.0.0.1", self.server))?;
        socket.set_nodelay(true)?;
        let mut server =
            StreamOwned::new(ClientConnection::new(self.connect.clone(), "127.0.0.1".try_into().unwrap()).unwrap(), socket);
        server.write_all(&[head.join("\r\n").replacen("HTTP/1.1", "HTTP/1.0", 1).as_bytes(), b"\r\n\r\n", body].concat())?;
        let (mut server, mut body) = (BufReader::new(server), Vec::new());
        let head = read_head(&mut server)?;
        server.read_to_end(&mut body).map(|_| (head, body))
    }
}

fn read_head(stream: &mut impl BufRead) -> io::Result<Vec<String>> {
    let head: Vec<_> = stream.lines().take_while(|line| !line.as_ref().is_ok_and(String::is_empty)).collect::<io::Result<_>>()?;
    if head.is_empty() { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(head) }
}

fn set_header(head: &mut Vec<String>, name: &str, value: &str) {
    head.retain(|line| !line.to_lowercase().starts_with(name));
    head.push(format!("{name}: {value}"));
}

fn describe(head: &[String]) -> Request {
    let line = head[0].replace("%2F", "/");
    let kind =
        ["config", "data", "index", "keys", "locks", "snapshots"].into_iter().find(|kind| line.contains(&format!("/{kind}")));
    let length = head.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
    let method = line.split(' ').next().unwrap().into();
    Request { method, kind: kind.unwrap_or_default(), is_list: line.contains("list-type"), length: length.unwrap_or(0) }
}

struct Link<'a>(&'a Relay, TcpStream);

impl Link<'_> {
    fn occupy(&self, bytes: usize) {
        let free = self.0.link.lock().unwrap().as_mut().map(|free| {
            *free = Instant::now().max(*free) + TIME_OF_A_BYTE * bytes as u32;
            *free
        });
        thread::sleep(free.map_or(Duration::ZERO, |free| free.saturating_duration_since(Instant::now())));
    }
}

impl Read for Link<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.1.read(buffer).inspect(|count| self.occupy(*count))
    }
}

impl Write for Link<'_> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.1.write(data).inspect(|count| self.occupy(*count))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.1.flush()
    }
}
