//! The process that watches the disk after the end of its agent, while the jobs of that agent run.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitCode, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use super::Disk;
use crate::process::has_ended;

/// An engine reads the last output of a container for up to two seconds after its end.
const AFTER_THE_END: Duration = Duration::from_secs(3);

/// The side of the agent.
pub(super) struct Guard {
    /// Empty if the program has no such process.
    command: Vec<OsString>,
    child: Option<Child>,
}

impl Guard {
    pub(super) const fn new(command: Vec<OsString>) -> Self {
        Self { command, child: None }
    }

    /// Names the process of a job to the guard. The first job starts it, and the next one replaces a killed guard.
    pub(super) fn add(&mut self, process: &str, folder: &Path, file: &Path) -> io::Result<()> {
        let Some((program, arguments)) = self.command.split_first() else { return Ok(()) };
        self.child.take_if(|child| !matches!(child.try_wait(), Ok(None)));
        if self.child.is_none() {
            let mut command = Command::new(program);
            command.args(arguments).args([folder, file]).env_clear().current_dir("/").process_group(0);
            self.child = Some(command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
        }
        let input = self.child.as_mut().and_then(|child| child.stdin.as_mut());
        input.map_or(Ok(()), |input| input.write_all(format!("{process}\n").as_bytes()))
    }
}

/// The arguments are the folder of the engine and the file for the time. Each line of the input is the process of a job, and the
/// input ends with the agent.
pub fn disk_guard_main(mut args: impl Iterator<Item = OsString>) -> ExitCode {
    let Some((folder, file)) = args.next().zip(args.next()) else { return ExitCode::FAILURE };
    let mut jobs = BTreeSet::new();
    for process in io::stdin().lines().map_while(Result::ok) {
        jobs.retain(|job: &String| !has_ended(job));
        jobs.insert(process);
    }
    let (disk, mut last_run) = (Disk::new(Some(file.into()), Some(folder.into())), Instant::now());
    while last_run.elapsed() < AFTER_THE_END {
        thread::sleep(disk.look());
        if !jobs.iter().all(|job| has_ended(job)) {
            last_run = Instant::now();
        }
    }
    ExitCode::SUCCESS
}
