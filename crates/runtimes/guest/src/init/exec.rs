//! Runs exec sessions next to the workload.
//!
//! Each command has its own session and three threads. They wait for its exit, send its output and write its input. When the
//! command exits, the rest of its session is killed.

use std::collections::{HashMap, VecDeque};
use std::io::{self, pipe};
use std::os::fd::OwnedFd;
use std::process::Stdio;
use std::sync::Arc;
use std::thread::Builder;

use ring_guest::{EXEC_WINDOW, Exec, MAX_CHUNK, MAX_EXECS, Source, TerminalSize, ToHost};
use rustix::process::WaitStatus;

use super::exec_stub::{ExecEnvironment, Input, command};
use super::guest::{Guest, Inner, Phase};
use super::output::{OutputReader, ReadEvent};
use super::proc;
use super::reaper::SpawnedProcess;
use super::terminal::{self, InputSink};

/// Exit code of a command with an unknown exit status: 128 plus SIGKILL.
const KILLED: i32 = 137;

/// The exec sessions of one connection. The host chooses the ids.
#[derive(Default)]
pub(super) struct ExecSessions(HashMap<u32, ExecState>);

struct ExecState {
    leader: i32,
    /// Bytes of output that the host accepts.
    credit: usize,
    input: VecDeque<Vec<u8>>,
    /// The input ends after the queued bytes.
    closing: bool,
    terminal: Option<OwnedFd>,
}

impl ExecSessions {
    pub(super) fn leader(&self, id: u32) -> Option<i32> {
        self.0.get(&id).map(|state| state.leader)
    }

    pub(super) fn queue_input(&mut self, id: u32, bytes: Vec<u8>) {
        let state = self.0.get_mut(&id).filter(|state| !state.closing);
        // Input that exceeds the window is dropped, so that the queue stays limited.
        let fits =
            |state: &&mut ExecState| state.input.iter().map(Vec::len).sum::<usize>() + bytes.len() <= EXEC_WINDOW + MAX_CHUNK;
        if let Some(state) = state.filter(fits) {
            state.input.push_back(bytes);
        }
    }

    pub(super) fn close_input(&mut self, id: u32) {
        if let Some(state) = self.0.get_mut(&id) {
            state.closing = true;
        }
    }

    pub(super) fn resize(&self, id: u32, size: TerminalSize) {
        if let Some(terminal) = self.0.get(&id).and_then(|state| state.terminal.as_ref()) {
            // The command may have exited.
            let _ = terminal::resize(terminal, size);
        }
    }

    pub(super) fn add_credit(&mut self, id: u32, bytes: u32) {
        if let Some(state) = self.0.get_mut(&id) {
            state.credit = (state.credit + bytes as usize).min(EXEC_WINDOW);
        }
    }

    /// Removes all sessions and returns the process ids of their leaders.
    pub(super) fn take_all(&mut self) -> Vec<i32> {
        self.0.drain().map(|(_, state)| state.leader).collect()
    }
}

/// Identifies one exec session for its threads.
#[derive(Clone)]
struct ExecHandle {
    guest: Arc<Guest>,
    session: u64,
    id: u32,
}

impl ExecHandle {
    fn send(&self, message: ToHost) {
        self.guest.send(self.session, message);
    }

    fn state<'a>(&self, inner: &'a mut Inner) -> Option<&'a mut ExecState> {
        if inner.session.number == self.session { inner.session.execs.0.get_mut(&self.id) } else { None }
    }
}

/// Starts a command, or sends the reason for the rejection.
pub(super) fn start(guest: &Arc<Guest>, session: u64, id: u32, exec: Exec) {
    let handle = ExecHandle { guest: Arc::clone(guest), session, id };
    let refuse = |message: String| handle.send(ToHost::ExecRefused { id, message });
    let started = guest.change(|inner| {
        let Phase::Running(environment) = &inner.phase else { return Err("the instance is not running".to_owned()) };
        if inner.session.execs.0.contains_key(&id) {
            return Err(format!("command {id} is already running"));
        }
        if inner.session.execs.0.len() >= MAX_EXECS {
            return Err(format!("the instance already runs {MAX_EXECS} commands, which is the limit"));
        }
        let started = spawn(guest, environment, &exec).map_err(|error| format!("cannot start the command: {error}"))?;
        let state = ExecState {
            leader: started.spawned.pid(),
            credit: EXEC_WINDOW,
            input: VecDeque::new(),
            closing: false,
            terminal: started.terminal.as_ref().and_then(|terminal| terminal.try_clone().ok()),
        };
        inner.session.execs.0.insert(id, state);
        Ok(started)
    });
    match started {
        Ok(started) => {
            let leader = started.spawned.pid();
            let own = handle.clone();
            if let Err(error) = Builder::new().name("command".to_owned()).spawn(move || supervise(&own, started)) {
                proc::kill_session_and_wait(leader);
                guest.change(|inner| inner.session.execs.0.remove(&id));
                refuse(format!("cannot create a thread for the command: {error}"));
            }
        }
        Err(message) => refuse(message),
    }
}

struct StartedCommand {
    spawned: SpawnedProcess,
    outputs: Vec<(Source, OwnedFd)>,
    input: InputSink,
    terminal: Option<OwnedFd>,
}

fn spawn(guest: &Guest, environment: &ExecEnvironment, exec: &Exec) -> io::Result<StartedCommand> {
    match exec.terminal {
        Some(size) => spawn_with_terminal(guest, environment, exec, size),
        None => spawn_with_pipes(guest, environment, exec),
    }
}

fn spawn_with_pipes(guest: &Guest, environment: &ExecEnvironment, exec: &Exec) -> io::Result<StartedCommand> {
    let mut command = command(&exec.argv, environment, Input::Pipe);
    command.stdin(if exec.stdin { Stdio::piped() } else { Stdio::null() }).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut spawned = guest.reaper.spawn(&mut command)?;
    let (out, err) = (spawned.child.stdout.take().map(OwnedFd::from), spawned.child.stderr.take().map(OwnedFd::from));
    let outputs = [(Source::Stdout, out), (Source::Stderr, err)];
    let keys = spawned.child.stdin.take().map_or(InputSink::None, |pipe| InputSink::Pipe(pipe.into()));
    Ok(StartedCommand {
        spawned,
        outputs: outputs.into_iter().filter_map(|(source, fd)| Some((source, fd?))).collect(),
        input: keys,
        terminal: None,
    })
}

fn spawn_with_terminal(
    guest: &Guest,
    environment: &ExecEnvironment,
    exec: &Exec,
    size: TerminalSize,
) -> io::Result<StartedCommand> {
    let (master, slave) = terminal::open(size, environment.ids.as_ref())?;
    let mut command = command(&exec.argv, environment, Input::Terminal);
    if !environment.env.iter().any(|(name, _)| name == "TERM") {
        command.env("TERM", "xterm");
    }
    command.stdin(slave.try_clone()?).stdout(slave.try_clone()?).stderr(slave);
    let (keys, resized) = (InputSink::Terminal(master.try_clone()?), master.try_clone()?);
    let spawned = guest.reaper.spawn(&mut command)?;
    Ok(StartedCommand { spawned, outputs: vec![(Source::Stdout, master)], input: keys, terminal: Some(resized) })
}

/// Waits for the exit of the command, kills the rest of its session, and sends the remaining output.
fn supervise(handle: &ExecHandle, started: StartedCommand) {
    let leader = started.spawned.pid();
    let helpers = pipe().and_then(|(reader, writers)| {
        started.input.set_nonblocking()?;
        let (own, outputs) = (handle.clone(), OutputReader::new(started.outputs, reader));
        let reading = Builder::new().name("command output".to_owned()).spawn(move || send_output(&own, outputs))?;
        let (own, keys) = (handle.clone(), started.input);
        let typing = Builder::new().name("command input".to_owned()).spawn(move || write_input(&own, keys))?;
        Ok((writers, reading, typing))
    });
    if helpers.is_err() {
        proc::kill_session(leader);
    }
    let status = started.spawned.exit_status.recv().ok();
    proc::kill_session_and_wait(leader);
    if let Ok((writers, reading, typing)) = helpers {
        drop(writers);
        let _ = reading.join();
        handle.guest.change(|inner| handle.state(inner).map(|state| state.closing = true));
        let _ = typing.join();
    }
    handle.guest.change(|inner| {
        if handle.state(inner).is_some() {
            inner.session.execs.0.remove(&handle.id);
            inner.session.outbox.push_back(ToHost::ExecExited { id: handle.id, code: status.map_or(KILLED, exit_code) });
        }
    });
}

fn exit_code(status: WaitStatus) -> i32 {
    let signal = status.terminating_signal().map(|signal| 128 + signal);
    signal.or_else(|| status.exit_status()).unwrap_or(KILLED)
}

/// Sends output within the credit of the host, until the command or the connection ends.
fn send_output(handle: &ExecHandle, mut outputs: OutputReader) {
    let mut buffer = vec![0; MAX_CHUNK];
    loop {
        let credit = handle.guest.wait_for(|inner| match handle.state(inner) {
            Some(state) => (state.credit > 0).then_some(state.credit),
            None => Some(0),
        });
        if credit == 0 {
            return;
        }
        match outputs.read(&mut buffer[..credit.min(MAX_CHUNK)]) {
            ReadEvent::Bytes(source, length) => {
                handle.guest.change(|inner| handle.state(inner).map(|state| state.credit -= length));
                handle.send(ToHost::ExecOutput { id: handle.id, source, bytes: buffer[..length].to_vec() });
            }
            ReadEvent::Nothing => {}
            ReadEvent::End => return,
        }
    }
}

/// The next action of the input thread.
enum InputAction {
    Write(Vec<u8>),
    Close,
    /// The command or the connection has ended.
    Stop,
}

fn write_input(handle: &ExecHandle, mut keys: InputSink) {
    let leader_gone = || handle.state(&mut handle.guest.lock()).is_none_or(|state| proc::has_exited(state.leader));
    let mut closed = false;
    loop {
        let next_input = handle.guest.wait_for(|inner| match handle.state(inner) {
            None => Some(InputAction::Stop),
            Some(state) => match state.input.pop_front() {
                Some(bytes) => Some(InputAction::Write(bytes)),
                None if closed || state.closing => Some(if closed { InputAction::Stop } else { InputAction::Close }),
                None => None,
            },
        });
        match next_input {
            InputAction::Write(bytes) => {
                keys.write(&bytes, leader_gone);
                handle.send(ToHost::ExecTaken { id: handle.id, bytes: bytes.len() as u32 });
            }
            InputAction::Close => {
                keys.close(leader_gone);
                closed = true;
            }
            InputAction::Stop => return,
        }
    }
}
