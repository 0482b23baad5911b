//! The program in the measured instances. It needs less processor time for a request than a proxy, so the proxy limits the rate.

use std::env;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Result;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};

const BODY_BYTES: usize = 1000;

struct Responses {
    success: String,
    failure: String,
    failing_percent: u64,
    sent: AtomicU64,
}

/// Answers requests until SIGTERM.
pub fn run() -> Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut terminate = signal(SignalKind::terminate())?;
        tokio::select! {
            failed = listen() => failed,
            _ = terminate.recv() => Ok(()),
        }
    })
}

async fn listen() -> Result<()> {
    let (version, body) = (env::var("VERSION")?, "x".repeat(BODY_BYTES));
    let response =
        |status: &str| format!("HTTP/1.1 {status}\r\nVersion: {version}\r\nContent-Length: {BODY_BYTES}\r\n\r\n{body}");
    let responses = Arc::new(Responses {
        success: response("200 OK"),
        failure: response("500 Internal Server Error"),
        failing_percent: env::var("FAILING_PERCENT")?.parse()?,
        sent: AtomicU64::new(0),
    });
    let listener = match env::var("READY_AFTER_MS") {
        // In a container, the port stays closed at first, so that an early request fails.
        Ok(delay) => {
            tokio::time::sleep(Duration::from_millis(delay.parse()?)).await;
            let listener = TcpListener::bind("0.0.0.0:8080").await?;
            std::fs::write("/tmp/ready", "")?;
            listener
        }
        Err(_) => TcpListener::bind((env::var("RING_INSTANCE_ADDRESS")?, 8080)).await?,
    };
    loop {
        tokio::spawn(answer(listener.accept().await?.0, responses.clone()));
    }
}

/// Answers requests without a body, one at a time.
async fn answer(mut stream: TcpStream, responses: Arc<Responses>) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    let mut request = Vec::with_capacity(1024);
    while stream.read_buf(&mut request).await? > 0 {
        if request.ends_with(b"\r\n\r\n") {
            request.clear();
            let number = responses.sent.fetch_add(1, Ordering::Relaxed);
            // This spreads the failures evenly: with 20 %, each fifth request fails.
            let fails = number * responses.failing_percent % 100 < responses.failing_percent;
            stream.write_all(if fails { &responses.failure } else { &responses.success }.as_bytes()).await?;
        }
    }
    Ok(())
}
