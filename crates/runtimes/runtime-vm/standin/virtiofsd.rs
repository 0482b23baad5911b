//! Simulates virtiofsd. It shares nothing, but writes the path of its shared directory to a file next to the socket.

use std::io::Write;
use std::os::unix::net::UnixListener;
use std::process::ExitCode;

pub(crate) fn main(arguments: &[String]) -> ExitCode {
    if arguments.iter().any(|argument| argument == "--version") {
        let _ = writeln!(std::io::stdout(), "virtiofsd 1.13.0");
        return ExitCode::SUCCESS;
    }
    let value = |name: &str| arguments.iter().skip_while(|argument| *argument != name).nth(1).cloned().unwrap_or_default();
    let socket = value("--socket-path");
    // The file must exist before the socket.
    let left = std::fs::write(format!("{socket}.dir"), value("--shared-dir"));
    match left.and_then(|()| UnixListener::bind(&socket)) {
        Ok(listener) => {
            // The real program ends when the VMM disconnects. A test kills this one.
            let _ = listener.accept();
            ExitCode::SUCCESS
        }
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "{error}");
            ExitCode::FAILURE
        }
    }
}
