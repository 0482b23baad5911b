//! Serves the connection to the host, and reconnects after errors.

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::thread::{Builder, sleep};
use std::time::{Duration, Instant};

use ring_guest::{HEARTBEAT_INTERVAL, Hello, MAX_CHUNK, ToGuest, ToHost, VERSION, Welcome, read_frame, write_frame};
use rustix::io::Errno;
use rustix::process::Signal;

use super::guest::{Guest, Inner, Phase};
use super::vsock::{connect, disconnect};
use super::{exec, log, proc, workload};

/// Delay before the next connection attempt. It doubles up to the maximum.
const MIN_RETRY_DELAY: Duration = Duration::from_millis(50);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Longest time without a vsock device before the init gives up.
const VSOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// Connects to the host until the exit status is acknowledged, or until vsock is unavailable.
pub(super) fn serve(guest: &Arc<Guest>) {
    let (mut pause, started_at) = (MIN_RETRY_DELAY, Instant::now());
    while !guest.lock().exit_acknowledged {
        let result = connect(&guest.context).and_then(|connection| run_session(guest, &connection));
        match result {
            Ok(()) => pause = MIN_RETRY_DELAY,
            Err(error) if error.kind() == io::ErrorKind::InvalidData => log(&format!("invalid message from the host: {error}")),
            // The machine then powers off, so that the host does not wait for a connection. The console contains the reason.
            Err(error) if is_vsock_missing(&error) && started_at.elapsed() > VSOCK_TIMEOUT => {
                log(&format!("cannot connect to the host: vsock is unavailable: {error}"));
                return;
            }
            Err(_) => {}
        }
        if !guest.lock().exit_acknowledged {
            sleep(pause);
            pause = (2 * pause).min(MAX_RETRY_DELAY);
        }
    }
}

/// Returns whether the kernel has no vsock support, or the machine has no vsock device.
fn is_vsock_missing(error: &io::Error) -> bool {
    let known = error.raw_os_error().map(Errno::from_raw_os_error);
    matches!(known, Some(Errno::AFNOSUPPORT | Errno::NODEV))
}

/// Serves one connection until it ends.
fn run_session(guest: &Arc<Guest>, connection: &File) -> io::Result<()> {
    let mut reading = connection;
    let state = guest.lock().phase.state();
    write_frame(&mut reading, &ToHost::Hello(Hello { version: VERSION, boot: guest.boot_id.clone(), state }))?;
    let welcome = match read_frame(&mut reading)? {
        Some(ToGuest::Welcome(welcome)) if welcome.version == VERSION => welcome,
        Some(ToGuest::Welcome(Welcome { version, .. })) => {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!("the host uses protocol version {version}, but the guest uses {VERSION}"),
            ));
        }
        Some(_) => return Err(io::Error::new(io::ErrorKind::InvalidData, "the first message is not Welcome")),
        None => return Err(io::ErrorKind::UnexpectedEof.into()),
    };
    let session = guest.change(|inner| {
        inner.session.number += 1;
        inner.session.outbox.clear();
        inner.output.acknowledge(welcome.offset);
        inner.session.number
    });
    let writer = {
        let (guest, connection) = (Arc::clone(guest), connection.try_clone()?);
        Builder::new().name("writer".to_owned()).spawn(move || send_messages(&guest, session, welcome.offset, &connection))?
    };
    let result = receive_messages(guest, session, reading);
    disconnect(connection);
    let left = guest.change(|inner| {
        inner.session.number += 1;
        inner.session.execs.take_all()
    });
    left.into_iter().for_each(proc::kill_session);
    let _ = writer.join();
    result
}

/// Handles messages until the connection ends or the exit status is acknowledged.
fn receive_messages(guest: &Arc<Guest>, session: u64, mut from: &File) -> io::Result<()> {
    while let Some(message) = read_frame(&mut from)? {
        handle_message(guest, session, message);
        if guest.lock().exit_acknowledged {
            break;
        }
    }
    Ok(())
}

fn handle_message(guest: &Arc<Guest>, session: u64, message: ToGuest) {
    match message {
        ToGuest::Welcome(_) => {}
        ToGuest::Start(start) => workload::start(guest, start, ring_guest::Volumes::default()),
        ToGuest::StartWithVolumes { workload, volumes } => workload::start(guest, workload, volumes),
        ToGuest::OutputAck { offset } => guest.change(|inner| inner.output.acknowledge(offset)),
        ToGuest::ExitAck => guest.change(|inner| {
            inner.exit_acknowledged = matches!(inner.phase, Phase::Ended(_) | Phase::Failed(_));
        }),
        ToGuest::Stop { signal } => stop(guest, Signal::from_named_raw(signal).unwrap_or(Signal::TERM)),
        ToGuest::Kill => {
            stop(guest, Signal::KILL);
            if matches!(guest.lock().phase, Phase::Running(_) | Phase::Ending) {
                proc::kill_all();
            }
        }
        ToGuest::HostTime { at } => guest.advance_clock(at),
        ToGuest::Flush => {
            // A test init shares its kernel with the host.
            if guest.context.test.is_none() {
                rustix::fs::sync();
            }
            guest.change(|inner| inner.session.outbox.push_back(ToHost::Flushed));
        }
        ToGuest::Measure => guest.change(|inner| inner.session.stats_requested = true),
        ToGuest::Exec { id, exec } => exec::start(guest, session, id, exec),
        ToGuest::ExecInput { id, bytes } => guest.change(|inner| inner.session.execs.queue_input(id, bytes)),
        ToGuest::ExecClose { id } => guest.change(|inner| inner.session.execs.close_input(id)),
        ToGuest::ExecResize { id, size } => guest.lock().session.execs.resize(id, size),
        ToGuest::ExecKill { id } => {
            let leader = guest.lock().session.execs.leader(id);
            if let Some(leader) = leader {
                proc::kill_session(leader);
            }
        }
        ToGuest::ExecTaken { id, bytes } => guest.change(|inner| inner.session.execs.add_credit(id, bytes)),
    }
}

/// Sends a signal to the process of the workload. Signals during the start are queued.
pub(super) fn stop(guest: &Guest, signal: Signal) {
    let mut inner = guest.lock();
    match (&inner.phase, inner.started) {
        (Phase::Starting, _) => inner.pending_signals.push(signal),
        (Phase::Running(_), Some((pid, _))) => guest.reaper.signal(pid, signal),
        _ => {}
    }
}

/// The state that this connection has sent to the host.
struct SentState {
    started: bool,
    offset: u64,
    exit: bool,
    /// The last message was output of the workload.
    last_was_output: bool,
    /// Time of the next statistics.
    next_stats: Instant,
}

enum NextMessage {
    Message(ToHost),
    Stats,
    /// The connection has ended.
    Closed,
}

fn send_messages(guest: &Guest, session: u64, offset: u64, mut to: &File) {
    let mut sent = SentState {
        started: false,
        offset,
        exit: false,
        last_was_output: false,
        next_stats: Instant::now() + HEARTBEAT_INTERVAL,
    };
    loop {
        let until = sent.next_stats.saturating_duration_since(Instant::now());
        // Statistics have priority, because other messages can always be available.
        let next =
            if until.is_zero() { None } else { guest.wait_timeout(until, |inner| next_message(inner, session, &mut sent)) };
        let message = match next.unwrap_or(NextMessage::Stats) {
            NextMessage::Message(message) => message,
            NextMessage::Stats => {
                sent.next_stats = Instant::now() + HEARTBEAT_INTERVAL;
                ToHost::Heartbeat(guest.stats.measure())
            }
            NextMessage::Closed => return,
        };
        if write_frame(&mut to, &message).is_err() {
            return disconnect(to);
        }
    }
}

/// Returns the next message. Exec sessions and the output of the workload take turns.
fn next_message(inner: &mut Inner, session: u64, sent: &mut SentState) -> Option<NextMessage> {
    if inner.session.number != session {
        return Some(NextMessage::Closed);
    }
    if std::mem::take(&mut inner.session.stats_requested) {
        return Some(NextMessage::Stats);
    }
    if !sent.started
        && let Some((pid, at)) = inner.started
    {
        sent.started = true;
        return Some(NextMessage::Message(ToHost::Started { pid: pid.unsigned_abs(), at }));
    }
    let message = if sent.last_was_output {
        inner.session.outbox.pop_front().or_else(|| next_output(inner, sent))
    } else {
        next_output(inner, sent).or_else(|| inner.session.outbox.pop_front())
    };
    sent.last_was_output = matches!(message, Some(ToHost::Output { .. }));
    message.or_else(|| exit_message(inner, sent)).map(NextMessage::Message)
}

fn next_output(inner: &Inner, sent: &mut SentState) -> Option<ToHost> {
    let (source, offset, bytes) = inner.output.read_from(sent.offset)?;
    debug_assert!(bytes.len() <= MAX_CHUNK);
    sent.offset = offset + bytes.len() as u64;
    Some(ToHost::Output { source, offset, bytes })
}

fn exit_message(inner: &Inner, sent: &mut SentState) -> Option<ToHost> {
    if sent.exit {
        return None;
    }
    let message = match &inner.phase {
        Phase::Ended(end) => ToHost::Ended(*end),
        Phase::Failed(failed) => ToHost::Failed(failed.clone()),
        _ => return None,
    };
    sent.exit = true;
    Some(message)
}
