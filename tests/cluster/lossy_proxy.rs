//! A proxy that forwards all requests to a control node, and drops all replies.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use ring_api::FORMAT_HEADER;
use ring_types::DataFormat;

/// A running proxy. It ends with the test process.
pub(crate) struct LossyProxy {
    address: SocketAddr,
    dropped: Arc<Mutex<Vec<String>>>,
}

impl LossyProxy {
    /// Starts a proxy for `target`.
    pub(crate) fn start(target: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (address, lost) = (listener.local_addr().unwrap(), Arc::new(Mutex::new(Vec::new())));
        let seen = Arc::clone(&lost);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let seen = Arc::clone(&seen);
                thread::spawn(move || drop_reply(client, target, &seen));
            }
        });
        Self { address, dropped: lost }
    }

    /// Returns the address of the proxy.
    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Returns the first line of each request whose reply was dropped.
    pub(crate) fn dropped_replies(&self) -> Vec<String> {
        self.dropped.lock().unwrap().clone()
    }
}

/// Forwards a request, waits for the reply, and closes both connections.
fn drop_reply(mut client: TcpStream, target: SocketAddr, lost: &Mutex<Vec<String>>) {
    let Ok(mut server) = TcpStream::connect(target) else { return };
    let mut request = [0; 16 * 1024];
    let Ok(read) = client.read(&mut request) else { return };
    // A client asks for the data format before its first change.
    if request.starts_with(b"GET /healthz") {
        let head = format!(
            "HTTP/1.1 200 OK\r\n{FORMAT_HEADER}: {}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n",
            DataFormat::CURRENT
        );
        let _ = client.write_all(head.as_bytes());
        return;
    }
    let line = String::from_utf8_lossy(&request[..read]).lines().next().unwrap_or_default().to_owned();
    if server.write_all(&request[..read]).is_err() {
        return;
    }
    // Another thread forwards the rest of a long request.
    if let (Ok(mut rest), Ok(mut onward)) = (client.try_clone(), server.try_clone()) {
        thread::spawn(move || std::io::copy(&mut rest, &mut onward));
    }
    let _ = server.set_read_timeout(Some(Duration::from_secs(30)));
    if matches!(server.read(&mut request), Ok(1..)) {
        lost.lock().unwrap().push(line);
    }
    let _ = client.shutdown(Shutdown::Both);
    let _ = server.shutdown(Shutdown::Both);
}
