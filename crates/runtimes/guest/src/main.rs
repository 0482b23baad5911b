//! Init of a micro-VM: mounts file systems, runs one workload and reports its exit status.

mod init;

use std::process::ExitCode;

fn main() -> ExitCode {
    init::main()
}
