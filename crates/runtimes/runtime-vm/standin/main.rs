//! Simulates Cloud Hypervisor in tests. It has the same arguments, API, files and sockets, but runs no VM.
//!
//! A guest is a process. For an OCI image, the real init runs in its own namespaces, with a directory as root. For a disk image,
//! a shell runs the image as a script. Its exit code selects a power-off, a reset or a panic. One thread handles all requests,
//! like in the real VMM, so a blocked request blocks all others.
//!
//! Additional options before the normal ones select faults (see [`options`]). The additional requests `test.reboot`, `test.panic`
//! and `test.hang` cause faults at run time.
//!
//! With `--standin-keeper`, the program is a log trimmer, and with `--standin-forwarder` a forwarder, like the hidden subcommands
//! of ring.

mod guest;
mod http;
mod options;
mod virtiofsd;

use std::error::Error;
use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::unix::net::UnixListener;
use std::process::ExitCode;

use guest::{Guest, GuestEnd};
use http::{Reply, Request};
use options::{Fault, Options};
use ring_runtime_host::{proc, suspend};
use rustix::event::{PollFd, PollFlags, poll};
use serde_json::{Value, json};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Interval between checks of the guest in milliseconds.
const TICK: i64 = 5;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let Some(("--standin-virtiofsd", arguments)) = arguments.split_first().map(|(first, rest)| (first.as_str(), rest)) {
        return virtiofsd::main(arguments);
    }
    if arguments.first().is_some_and(|first| first == "--standin-keeper") {
        return ring_runtime_vm::log_trimmer_main(std::env::args_os().skip(2));
    }
    if arguments.first().is_some_and(|first| first == "--standin-forwarder") {
        return ring_runtime_vm::net::forwarder_main();
    }
    let options = match Options::parse(arguments.into_iter()) {
        Ok(options) => options,
        Err(told) => {
            let _ = writeln!(std::io::stdout(), "{told}");
            return ExitCode::SUCCESS;
        }
    };
    match Vmm::open(options).and_then(|mut vmm| vmm.serve()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "Error: {error}");
            ExitCode::FAILURE
        }
    }
}

struct Vmm {
    options: Options,
    listener: UnixListener,
    events: File,
    config: Option<Value>,
    guest: Option<Guest>,
    ended: bool,
    paused: bool,
}

impl Vmm {
    fn open(options: Options) -> Result<Self> {
        if options.has(Fault::DieOnStart) {
            return Err("simulated failure of the start".into());
        }
        let events = OpenOptions::new().write(true).create(true).truncate(true).open(&options.events)?;
        // Like in versions up to 52, an existing socket is an error. The lock file remains.
        let listener = UnixListener::bind(&options.api)?;
        File::create(format!("{}.lock", options.api.display()))?;
        let mut vmm = Self { options, listener, events, config: None, guest: None, ended: false, paused: false };
        vmm.event("vmm", "starting")?;
        Ok(vmm)
    }

    fn serve(&mut self) -> Result<()> {
        while !self.ended {
            if self.options.has(Fault::HangApi) {
                hang();
            }
            let mut fds = [PollFd::new(&self.listener, PollFlags::IN)];
            let tick = rustix::event::Timespec { tv_sec: 0, tv_nsec: TICK * 1_000_000 };
            if poll(&mut fds, Some(&tick))? > 0 {
                let (mut stream, _) = self.listener.accept()?;
                // The client may have disconnected.
                if let Ok(call) = Request::read(&mut stream) {
                    let answer = self.answer(&call);
                    let _ = answer.write(&mut stream);
                }
            }
            self.check_guest()?;
        }
        if self.options.has(Fault::StayAfterShutdown) {
            hang();
        }
        fs::remove_file(&self.options.api)?;
        Ok(())
    }

    fn answer(&mut self, call: &Request) -> Reply {
        let done = |result: Result<()>| result.map_or_else(|error| Reply::error(&error.to_string()), |()| Reply::no_content());
        match (call.method.as_str(), call.name.as_str()) {
            ("GET", "vmm.ping") => Reply::json(
                &json!({ "build_version": "v53.0.0", "version": "53.0.0", "pid": std::process::id(), "features": [] }),
            ),
            ("PUT", "vm.create") => done(self.create(&call.body)),
            ("PUT", "vm.boot") => done(self.boot()),
            ("GET", "vm.info") => match &self.config {
                Some(config) => Reply::json(&json!({ "config": config, "state": self.state() })),
                None => Reply::error("VM is not created"),
            },
            ("GET", "vm.counters") => Reply::json(&json!({ "_disk0": { "read_bytes": 4096, "write_bytes": 0 } })),
            ("PUT", "vm.pause") if !self.paused => {
                self.paused = true;
                done(suspend::stop_all(guest_processes).map_err(Into::into))
            }
            ("PUT", "vm.resume") if self.paused => {
                self.paused = false;
                suspend::continue_all(guest_processes());
                Reply::no_content()
            }
            ("PUT", "vm.power-button") => {
                done(self.guest.as_ref().map_or(Err("VM is not running".into()), Guest::press_power_button))
            }
            ("PUT", "vmm.shutdown") => {
                self.shut_down().map_or_else(|error| Reply::error(&error.to_string()), |()| Reply::json(&Value::Null))
            }
            ("PUT", "test.reboot") => done(self.reboot()),
            ("PUT", "test.panic") => done(self.event("guest", "panic")),
            ("PUT", "test.hang") => hang(),
            _ => Reply::not_found(),
        }
    }

    fn create(&mut self, body: &[u8]) -> Result<()> {
        let config: Value = serde_json::from_slice(body)?;
        // The VMM also keeps rejected configurations.
        self.config = Some(config);
        if self.options.has(Fault::RefuseCreate) {
            return Err("simulated rejection of the VM".into());
        }
        Ok(())
    }

    fn boot(&mut self) -> Result<()> {
        self.event("vm", "booting")?;
        if self.options.has(Fault::HangBoot) {
            hang();
        }
        if self.options.has(Fault::DieOnBoot) {
            std::process::exit(0);
        }
        if self.options.has(Fault::RefuseBoot) {
            return Err("simulated failure of the boot".into());
        }
        let config = self.config.as_ref().ok_or("VM is not created")?;
        if self.guest.is_some() {
            return Err("VM is already running".into());
        }
        self.guest = Some(Guest::start(&self.options, config)?);
        self.event("vm", "booted")
    }

    fn state(&self) -> &'static str {
        if self.paused {
            "Paused"
        } else if self.guest.is_some() {
            "Running"
        } else {
            "Created"
        }
    }

    /// Checks whether the guest has ended.
    fn check_guest(&mut self) -> Result<()> {
        let Some(ended) = self.guest.as_mut().map(Guest::ended).transpose()?.flatten() else { return Ok(()) };
        match ended {
            GuestEnd::Off if self.options.no_shutdown => {
                self.guest = None;
                self.event("vm", "shutdown")
            }
            GuestEnd::Off => self.shut_down(),
            GuestEnd::Reset => self.reboot(),
            GuestEnd::Panic => {
                self.event("guest", "panic")?;
                self.reboot()
            }
        }
    }

    fn reboot(&mut self) -> Result<()> {
        self.event("vm", "rebooting")?;
        // The old guest must end before the new one starts.
        drop(self.guest.take());
        let config = self.config.as_ref().ok_or("VM is not created")?;
        self.guest = Some(Guest::start(&self.options, config)?);
        self.event("vm", "rebooted")
    }

    fn shut_down(&mut self) -> Result<()> {
        if self.guest.take().is_some() {
            self.event("vm", "shutdown")?;
        }
        self.event("vm", "deleted")?;
        self.event("vmm", "shutdown")?;
        self.ended = true;
        Ok(())
    }

    fn event(&mut self, source: &str, event: &str) -> Result<()> {
        let event = json!({ "timestamp": { "secs": 0, "nanos": 0 }, "source": source, "event": event, "properties": null });
        Ok(write!(self.events, "{event:#}\n\n")?)
    }
}

fn guest_processes() -> Vec<proc::Stat> {
    proc::descendants(&proc::all().collect::<Vec<_>>(), std::process::id() as i32)
}

/// Blocks until the process is killed.
fn hang() -> ! {
    loop {
        std::thread::park();
    }
}
