//! Command line options of the simulated VMM.

use std::path::PathBuf;

/// A simulated fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// Exit during the start.
    DieOnStart,
    /// Accept connections, but never reply.
    HangApi,
    /// Reject the configuration of the VM.
    RefuseCreate,
    /// Reject the boot.
    RefuseBoot,
    /// Never complete the boot.
    HangBoot,
    /// Exit during the boot.
    DieOnBoot,
    /// Confirm the shutdown, but keep running.
    StayAfterShutdown,
}

const FAULTS: [(&str, Fault); 7] = [
    ("die-on-start", Fault::DieOnStart),
    ("hang-api", Fault::HangApi),
    ("refuse-create", Fault::RefuseCreate),
    ("refuse-boot", Fault::RefuseBoot),
    ("hang-boot", Fault::HangBoot),
    ("die-on-boot", Fault::DieOnBoot),
    ("stay-after-shutdown", Fault::StayAfterShutdown),
];

#[derive(Debug, Default)]
pub(crate) struct Options {
    pub(crate) api: PathBuf,
    pub(crate) events: PathBuf,
    /// The VMM keeps running after its guest is powered off.
    pub(crate) no_shutdown: bool,
    faults: Vec<Fault>,
    /// Root directory of the init for OCI images. None if a test acts as the guest.
    pub(crate) root: Option<PathBuf>,
}

impl Options {
    /// An error is the text to print instead of running.
    pub(crate) fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Self, String> {
        let mut options = Self::default();
        while let Some(name) = arguments.next() {
            let mut value = || arguments.next().unwrap_or_default();
            match name.as_str() {
                "--version" => return Err("cloud-hypervisor v53.0.0".to_owned()),
                "--help" => return Err("Options: --api-socket --event-monitor --no-shutdown --seccomp".to_owned()),
                "--api-socket" => options.api = path(&value()),
                "--event-monitor" => options.events = path(&value()),
                "--seccomp" => drop(value()),
                "--no-shutdown" => options.no_shutdown = true,
                "--standin-root" => options.root = Some(PathBuf::from(value())),
                "--standin-fault" => {
                    let wanted = value();
                    let fault = FAULTS.iter().find(|(name, _)| *name == wanted);
                    options.faults.push(fault.ok_or_else(|| format!("unknown fault '{wanted}'"))?.1);
                }
                other => return Err(format!("error: unexpected argument '{other}' found")),
            }
        }
        Ok(options)
    }

    pub(crate) fn has(&self, fault: Fault) -> bool {
        self.faults.contains(&fault)
    }
}

fn path(text: &str) -> PathBuf {
    text.strip_prefix("path=").unwrap_or(text).into()
}
