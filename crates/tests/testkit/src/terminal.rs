//! Runs a program on its own terminal, like a user.

use std::fs::{File, OpenOptions};
use std::io::{Read, Write};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::OpenOptionsExt;
use std::process::{Child, Command, ExitStatus};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{Termios, Winsize, tcgetattr, tcsetwinsize};

use crate::{command, wait};

/// A program on a terminal. Dropping it kills the program.
pub struct Terminal {
    keyboard: File,
    child: Child,
    output: Arc<Mutex<Vec<u8>>>,
}

impl Terminal {
    /// Starts `command` on a new terminal of this size, which becomes its controlling terminal.
    pub fn spawn(command: &Command, (rows, columns): (u16, u16)) -> Result<Self> {
        let keyboard = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)?;
        grantpt(&keyboard)?;
        unlockpt(&keyboard)?;
        let name = std::ffi::OsString::from_vec(ptsname(&keyboard, Vec::new())?.into_bytes());
        let no_control = i32::try_from(rustix::fs::OFlags::NOCTTY.bits())?;
        let screen = OpenOptions::new().read(true).write(true).custom_flags(no_control).open(name)?;
        let keyboard = File::from(keyboard);
        tcsetwinsize(&keyboard, size(rows, columns))?;
        let mut starting = with_terminal(command);
        starting.stdin(screen.try_clone()?).stdout(screen.try_clone()?).stderr(screen);
        let child = starting.spawn().with_context(|| format!("cannot start `{}`", command::describe(command)))?;
        let seen = Arc::<Mutex<Vec<u8>>>::default();
        watch(keyboard.try_clone()?, Arc::clone(&seen));
        Ok(Self { keyboard, child, output: seen })
    }

    /// Types text.
    pub fn type_in(&self, keys: &str) -> Result<()> {
        Ok((&self.keyboard).write_all(keys.as_bytes())?)
    }

    /// Changes the size of the terminal. The program gets a signal.
    pub fn resize(&self, rows: u16, columns: u16) -> Result<()> {
        Ok(tcsetwinsize(&self.keyboard, size(rows, columns))?)
    }

    /// Returns the complete output.
    pub fn output(&self) -> String {
        String::from_utf8_lossy(&lock(&self.output)).into_owned()
    }

    /// Waits until the output contains `text`.
    pub fn wait_output(&self, text: &str, deadline: Duration) -> Result<()> {
        wait::until(deadline, &format!("'{text}' on the terminal"), || self.output().contains(text))
            .with_context(|| format!("output: {}", self.output()))
    }

    /// Returns the current modes of the terminal.
    pub fn modes(&self) -> Result<Termios> {
        Ok(tcgetattr(&self.keyboard)?)
    }

    /// Sends a signal to the program.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    /// Waits until the program ends.
    pub fn wait_exit(&mut self, deadline: Duration) -> Result<ExitStatus> {
        let child = &mut self.child;
        let ended = wait::eventually(deadline, "the program on the terminal to end", || Ok(child.try_wait()?));
        ended.with_context(|| format!("output: {}", self.output()))
    }
}

const fn size(rows: u16, columns: u16) -> Winsize {
    Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 }
}

/// Returns the same command with its standard input as the controlling terminal.
fn with_terminal(command: &Command) -> Command {
    let mut with = Command::new("setsid");
    with.args(["--ctty", "--wait"]).arg(command.get_program()).args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => with.env(name, value),
            None => with.env_remove(name),
        };
    }
    if let Some(dir) = command.get_current_dir() {
        with.current_dir(dir);
    }
    with
}

/// Reads the output until no process has the terminal open.
fn watch(mut from: File, seen: Arc<Mutex<Vec<u8>>>) {
    std::thread::spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            lock(&seen).extend_from_slice(&buffer[..count]);
        }
    });
}

fn lock(seen: &Mutex<Vec<u8>>) -> MutexGuard<'_, Vec<u8>> {
    seen.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::command;

    const SOON: Duration = Duration::from_secs(10);

    #[test]
    fn keys_and_sizes_reach_a_program() {
        let script = "trap 'stty size' WINCH; stty size; echo ready; while read line; do echo \"line $line\"; done; exit 3";
        let mut terminal = Terminal::spawn(&command("bash", ["-c", script]), (30, 90)).unwrap();
        terminal.wait_output("30 90", SOON).unwrap();
        terminal.wait_output("ready", SOON).unwrap();
        terminal.type_in("hello\n").unwrap();
        terminal.wait_output("line hello", SOON).unwrap();
        terminal.resize(31, 91).unwrap();
        // bash runs its trap when the interrupted read ends.
        terminal.type_in("again\n").unwrap();
        terminal.wait_output("31 91", SOON).unwrap();
        terminal.type_in("\x04").unwrap();
        assert_eq!(terminal.wait_exit(SOON).unwrap().code(), Some(3));
    }
}
