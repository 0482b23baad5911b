//! Tests of `ring volume export` and `ring volume import`.

use std::fs;
use std::io::{Read, Write};
use std::process::Stdio;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use bytes::Bytes;
use ring_api::errors::ErrorCode;
use ring_api::exec::{Control, Frame, PIECE, Started, WINDOW};
use ring_api::problem::Problem;
use ring_types::InstanceId;
use serde_json::json;
use tokio_tungstenite::tungstenite::Message;

use super::cluster::{assert_has, ok, run_in, volume};
use crate::support::{Answer, Home, Socket, Stub};

const DEADLINE: Duration = Duration::from_mins(1);

/// Larger than a window.
fn archive() -> Vec<u8> {
    (0..=PIECE * 70).map(|i| (i % 251) as u8).collect()
}

fn send(socket: &mut Socket, frame: Frame) {
    // The client can have given up.
    let _ = socket.send(Message::Binary(frame.encode()));
}

fn read(socket: &mut Socket) -> Option<Frame> {
    Frame::decode(socket.read().ok()?.into_data()).ok()
}

fn ping(socket: &mut Socket) {
    socket.send(Message::Ping(Bytes::new())).unwrap();
    while !socket.read().unwrap().is_pong() {}
}

/// Runs each session, and then sends `last` and the result of the session.
fn control_node<T: Send + 'static>(session: fn(&mut Socket) -> T, last: Option<Control>) -> (Stub, Receiver<T>) {
    let (done, results) = channel();
    let stub = Stub::start(move |request| {
        if request.path == "/volumes" {
            return ok(json!([volume("data")]));
        }
        let (done, last) = (done.clone(), last.clone());
        Answer::Socket(Box::new(move |socket| {
            let started = Started { instance: InstanceId(uuid::Uuid::nil()), node: "a".to_owned(), others: 0, input_window: 4 };
            send(socket, Frame::Control(Control::Started(started)));
            let _ = done.send(session(socket));
            if let Some(last) = last {
                send(socket, Frame::Control(last));
                while socket.read().is_ok() {}
            }
        }))
    });
    (stub, results)
}

fn export(socket: &mut Socket) {
    let mut window = WINDOW;
    for piece in archive().chunks(PIECE) {
        if window == 0 {
            let Some(Frame::Control(Control::Taken(more))) = read(socket) else { return };
            window = more;
        }
        send(socket, Frame::Stdout(Bytes::copy_from_slice(piece)));
        window -= 1;
    }
    send(socket, Frame::Stderr(r#"{"exported":{"changed":2}}"#.into()));
}

/// Returns the archive if the client has closed its input.
fn import(socket: &mut Socket) -> Option<Vec<u8>> {
    let mut archive = Vec::new();
    while let Frame::Stdin(piece) = read(socket)? {
        archive.extend_from_slice(&piece);
        send(socket, Frame::Control(Control::Taken(1)));
    }
    Some(archive)
}

fn refusal() -> Control {
    Control::Error(Box::new(Problem::new(ErrorCode::ObjectConflict, "the disk is full")))
}

#[test]
fn an_archive_survives_export_and_import() {
    let (home, (source, _)) = (Home::new(), control_node(export, Some(Control::ExitCode(0))));
    let (destination, imported) = control_node(import, Some(Control::ExitCode(0)));
    for (file, start) in [("a.tar", [0, 1]), ("a.tgz", [0x1f, 0x8b])] {
        let ran = run_in(&home, &source, &format!("volume export data {file}"), 1);
        assert_has(&ran.err, &["error: 2 files changed", "ring stop", "mode pause"]);
        assert_eq!(fs::read(home.0.path().join(file)).unwrap()[..2], start);
        let ran = run_in(&home, &destination, &format!("volume import new {file} --runtime podman"), 0);
        assert_has(&ran.out, &["volume default/new imported on a"]);
        assert!(imported.recv_timeout(DEADLINE).unwrap().is_some_and(|bytes| bytes == archive()));
    }
    assert_eq!(destination.seen()[0].path, "/imports/default/new?runtime=podman");
}

#[test]
fn only_exit_code_zero_is_a_success() {
    for (last, code) in [(None, 3), (Some(Control::ExitCode(1)), 1), (Some(refusal()), 5)] {
        let home = Home::new();
        let file = home.file("a.tar", "before");
        run_in(&home, &control_node(export, last.clone()).0, "volume export data a.tar", code);
        assert_eq!((fs::read_to_string(file).unwrap().as_str(), fs::read_dir(&home.0).unwrap().count()), ("before", 1));
        run_in(&home, &control_node(import, last).0, "volume import new a.tar", code);
    }
}

#[test]
fn an_empty_or_damaged_input_is_never_closed() {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::none());
    encoder.write_all(&archive()[..PIECE * 3]).unwrap();
    let whole = encoder.finish().unwrap();
    let mut changed = whole.clone();
    changed[100] ^= 1;
    let (home, (stub, imported)) = (Home::new(), control_node(import, None));
    for input in [&whole[..0], &whole[..PIECE * 2], &whole[..whole.len() - 1], &changed] {
        fs::write(home.0.path().join("a"), input).unwrap();
        assert_has(&run_in(&home, &stub, "volume import new a", 1).err, &["cannot read a: ", "nothing was imported"]);
        assert!(imported.recv_timeout(DEADLINE).unwrap().is_none());
    }
}

#[test]
fn a_blocked_input_hides_neither_pings_nor_errors() {
    let (home, (stub, answered)) = (Home::new(), control_node(ping, Some(refusal())));
    let mut command = home.command(&stub.address, &["volume", "import", "new", "-"]);
    let mut child = command.env("RING_TOKEN", "t").stdin(Stdio::piped()).spawn().unwrap();
    let _open = child.stdin.take();
    answered.recv_timeout(DEADLINE).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(5));
}

#[test]
fn a_blocked_output_delays_no_ping_and_a_closed_one_fails() {
    let session = |socket: &mut Socket| {
        (0..WINDOW).for_each(|_| send(socket, Frame::Stdout(vec![0; PIECE].into())));
        ping(socket);
    };
    let (home, (stub, answered)) = (Home::new(), control_node(session, Some(Control::ExitCode(0))));
    for (bytes, code) in [(PIECE * WINDOW as usize, 0), (1, 1)] {
        let mut command = home.command(&stub.address, &["volume", "export", "data", "-"]);
        let mut child = command.env("RING_TOKEN", "t").stdout(Stdio::piped()).spawn().unwrap();
        answered.recv_timeout(DEADLINE).unwrap();
        child.stdout.take().unwrap().read_exact(&mut vec![0; bytes]).unwrap();
        assert_eq!(child.wait().unwrap().code(), Some(code));
    }
}
