//! The options for the main process of an instance.

use serde::{Deserialize, Serialize};

/// An absent value is that of the image.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[allow(clippy::struct_excessive_bools, reason = "each is a field of the manifest")]
pub struct ProcessOptions {
    /// A program also discards the command of the image. An empty list removes only the entrypoint.
    pub entrypoint: Option<Vec<String>>,
    pub working_dir: Option<String>,
    /// A name such as `SIGQUIT` or `SIGRTMIN+3`.
    pub stop_signal: Option<String>,
    /// An init process forwards signals and reaps orphans.
    pub init: bool,
    pub hostname: Option<String>,
    /// `USER` or `USER:GROUP`, with names or numbers.
    pub user: Option<String>,
    pub group_add: Vec<String>,
    pub tty: bool,
    pub stdin_open: bool,
    /// The instance sees the processes of the host.
    pub host_pid: bool,
    pub pids_limit: Option<u32>,
    /// Options of the engine as `NAME=value`.
    pub security_opt: Vec<String>,
}

/// The signals of Linux in the order of their numbers, from 1.
const SIGNALS: &str = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP TTIN TTOU \
    URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS";
/// The first real-time signal that glibc leaves to programs. Engines use the same number.
const RTMIN: i32 = 34;
/// Engines know no name above `SIGRTMIN+15`.
const RT_OFFSETS: std::ops::RangeInclusive<i32> = 1..=15;

fn signals() -> impl Iterator<Item = (i32, String)> {
    let named = (1..).zip(SIGNALS.split(' ').map(|name| format!("SIG{name}")));
    named.chain([(RTMIN, "SIGRTMIN".to_owned())]).chain(RT_OFFSETS.map(|offset| (RTMIN + offset, format!("SIGRTMIN+{offset}"))))
}

/// The number and the full name of a signal such as `quit`, `SIGQUIT` or `3`.
pub fn signal(text: &str) -> Option<(i32, String)> {
    let text = text.trim().to_ascii_uppercase();
    signals().find(|(number, name)| *name == text || name[3..] == text || text.parse() == Ok(*number))
}

impl ProcessOptions {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The user id, if `user` has a number. Only the image knows the id of a name.
    pub fn user_id(&self) -> Option<u32> {
        self.user.as_deref()?.split(':').next()?.parse().ok()
    }

    /// The security options that remove a protection of the host, with their indexes.
    pub fn weakening_options(&self) -> impl Iterator<Item = (usize, &String)> {
        self.security_opt.iter().enumerate().filter(|(_, option)| *option != "no-new-privileges=true")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_has_several_spellings() {
        for (text, number, name) in
            [("quit", 3, "SIGQUIT"), ("15", 15, "SIGTERM"), ("SIGSYS", 31, "SIGSYS"), ("RTMIN+3", 37, "SIGRTMIN+3")]
        {
            assert_eq!(signal(text), Some((number, name.to_owned())));
        }
        assert_eq!(["", "0", "32", "SIG", "SIGNOPE"].map(signal), [const { None }; 5]);
    }
}
