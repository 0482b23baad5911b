//! A relay in front of a REST API. It counts the uploaded bytes, and stalls at a limit.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use ring_testkit::Host;

pub(super) struct Relay {
    pub(super) url: String,
    received: Arc<AtomicUsize>,
}

impl Relay {
    /// Listens on the host of the API, because its certificate names that address.
    pub(super) fn start(host: &Host, api: SocketAddr, limit: usize) -> Self {
        let listener = host.inside(move || TcpListener::bind((api.ip(), 0))).join().unwrap().unwrap().unwrap();
        let relay = Self { url: format!("https://{}", listener.local_addr().unwrap()), received: Arc::default() };
        let received = relay.received.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let received = received.clone();
                thread::spawn(move || forward(client, api, &received, limit));
            }
        });
        relay
    }

    pub(super) fn received(&self) -> usize {
        self.received.load(Ordering::SeqCst)
    }
}

fn forward(mut client: TcpStream, api: SocketAddr, received: &AtomicUsize, limit: usize) -> io::Result<()> {
    let mut server = TcpStream::connect(api)?;
    let (mut from, mut to) = (server.try_clone()?, client.try_clone()?);
    thread::spawn(move || io::copy(&mut from, &mut to).and_then(|_| to.shutdown(Shutdown::Write)));
    let mut buffer = vec![0; 1 << 16];
    while let Ok(length @ 1..) = client.read(&mut buffer) {
        if received.fetch_add(length, Ordering::SeqCst) < limit {
            server.write_all(&buffer[..length])?;
        }
    }
    server.shutdown(Shutdown::Both)
}
