//! Tests that other users cannot read secrets in the arguments of a running `ring`.
#![cfg(target_os = "linux")]

use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const SECRET: &str = "s3cret 'with' words";

#[test]
fn a_secret_disappears_from_the_arguments_and_reaches_the_program() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let host = format!("http://{}", server.local_addr().unwrap());
    let dir = tempfile::tempdir().unwrap();
    let mut login = Command::new(env!("CARGO_BIN_EXE_ring"))
        .args(["login", "--host", &host, "-u", "admin", "-p", SECRET])
        .env_clear()
        .env("HOME", dir.path())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    // The process connects after it has read its arguments.
    let (mut stream, _) = server.accept().unwrap();
    let shown = std::fs::read(format!("/proc/{}/cmdline", login.id())).unwrap();
    let shown = String::from_utf8_lossy(&shown).replace('\0', " ");
    assert!(shown.contains("login") && !shown.contains("s3cret"), "{shown}");
    stream.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    let (mut asked, begun) = (String::new(), Instant::now());
    while !asked.contains(SECRET) && begun.elapsed() < Duration::from_secs(30) {
        let mut part = [0; 4096];
        if let Ok(length) = stream.read(&mut part) {
            asked.push_str(&String::from_utf8_lossy(&part[..length]));
        }
    }
    assert!(asked.contains(SECRET), "{asked}");
    stream.write_all(b"HTTP/1.1 401 Unauthorized\r\ncontent-length: 0\r\n\r\n").unwrap();
    login.wait().unwrap();
}
