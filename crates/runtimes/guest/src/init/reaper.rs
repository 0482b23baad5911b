//! Reaps all child processes, including orphans.

use std::collections::HashMap;
use std::io;
use std::process::{Child, Command};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, WaitOptions, WaitStatus, kill_process, wait, waitid};

use super::guest::Guest;

/// Child processes and the receivers of their exit status.
#[derive(Default)]
pub(super) struct Reaper {
    watched: Mutex<HashMap<i32, Sender<WaitStatus>>>,
    spawned: Condvar,
}

/// A process that the init has started.
pub(super) struct SpawnedProcess {
    /// Only for the pipes of the process. The reaper waits for its exit.
    pub(super) child: Child,
    /// Receives the exit status.
    pub(super) exit_status: Receiver<WaitStatus>,
}

impl SpawnedProcess {
    pub(super) fn pid(&self) -> i32 {
        self.child.id() as i32
    }
}

impl Reaper {
    fn lock(&self) -> MutexGuard<'_, HashMap<i32, Sender<WaitStatus>>> {
        self.watched.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a process. The lock blocks the reaper meanwhile, so that no exit is missed. The standard library can also reap a
    /// child whose start failed.
    pub(super) fn spawn(&self, command: &mut Command) -> io::Result<SpawnedProcess> {
        let mut watched = self.lock();
        let child = command.spawn()?;
        let (sender, end) = channel();
        watched.insert(child.id() as i32, sender);
        self.spawned.notify_all();
        Ok(SpawnedProcess { child, exit_status: end })
    }

    /// Sends a signal to a process of the init. If the process was reaped, its id can belong to another process.
    pub(super) fn signal(&self, pid: i32, signal: Signal) {
        let watched = self.lock();
        if let Some(pid) = Pid::from_raw(pid).filter(|_| watched.contains_key(&pid)) {
            let _ = kill_process(pid, signal);
        }
    }

    fn run(&self) {
        loop {
            match waitid(WaitId::All, WaitIdOptions::EXITED | WaitIdOptions::NOWAIT) {
                Ok(_) => self.reap(),
                Err(Errno::CHILD) => self.wait_for_children(),
                Err(_) => {}
            }
        }
    }

    fn reap(&self) {
        let mut watched = self.lock();
        while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
            if let Some(waiting) = watched.remove(&pid.as_raw_pid()) {
                let _ = waiting.send(status);
            }
        }
    }

    /// Waits until the init starts a process. Without children there can be no orphans.
    fn wait_for_children(&self) {
        let mut watched = self.lock();
        while watched.is_empty() {
            watched = self.spawned.wait(watched).unwrap_or_else(PoisonError::into_inner);
        }
    }
}

/// Starts the reaper thread.
pub(super) fn start(guest: &Arc<Guest>) -> io::Result<()> {
    let guest = Arc::clone(guest);
    std::thread::Builder::new().name("reaper".to_owned()).spawn(move || guest.reaper.run())?;
    Ok(())
}
