//! The process that thaws an instance if its agent dies or hangs during the pause of a backup.

use std::ffi::OsString;
use std::io::{self, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::process::ExitCode;
use std::sync::mpsc::channel;
use std::time::Duration;
use std::{fs, thread};

use ring_runtime::ThawPlan;

use crate::{proc, suspend};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// An engine can still be working on the freeze that the agent has requested.
const REPETITION_DELAY: Duration = Duration::from_millis(500);

/// The arguments are the limit in milliseconds and a [`ThawPlan`] as JSON. The agent holds standard input open, and kills this
/// process after its own thaw.
pub fn thaw_guard_main(mut args: impl Iterator<Item = OsString>) -> ExitCode {
    let limit = args.next().and_then(|text| text.to_str()?.parse().ok()).map(Duration::from_millis);
    let plan = args.next().and_then(|text| serde_json::from_str::<ThawPlan>(text.to_str()?).ok());
    let Some((limit, plan)) = limit.zip(plan) else { return ExitCode::FAILURE };
    let (closed, is_closed) = channel();
    thread::spawn(move || closed.send(io::stdin().read(&mut [0])));
    let _ = is_closed.recv_timeout(limit);
    let first = thaw(&plan);
    thread::sleep(REPETITION_DELAY);
    if thaw(&plan).or(first).is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn thaw(plan: &ThawPlan) -> io::Result<()> {
    match plan {
        ThawPlan::Request { socket, method, path } => {
            let mut stream = UnixStream::connect(socket)?;
            stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
            stream.write_all(format!("{method} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n").as_bytes())?;
            // An engine cancels a request whose client has left.
            stream.read_exact(&mut [0])
        }
        ThawPlan::Processes { group, supervisors } => {
            let all: Vec<_> = proc::all().collect();
            suspend::continue_all(supervisors.iter().flat_map(|pid| proc::descendants(&all, *pid)).collect());
            group.iter().try_for_each(|group| fs::write(group.join("cgroup.freeze"), "0"))
        }
    }
}
