//! Hidden subcommands with which `ring host` examines a program and the network of a host.

use std::ffi::OsString;
use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::process::ExitCode;
use std::thread;
use std::time::Duration;

use ring_cli::output::{print_data, print_note};
use ring_config::Paths;
use ring_server::{API_PORT, CLUSTER_PORT};
use ring_types::DataFormat;

const TIMEOUT: Duration = Duration::from_secs(3);

/// Prints lines of the form `KEY=VALUE`. Later releases read them.
pub(super) fn describe() -> ExitCode {
    let authority =
        Paths::of_service().ok().and_then(|paths| super::install::authorities(&paths).ok()?.fingerprints().first().copied());
    let authority = authority.map_or_default(|fingerprint| format!("\nauthority={fingerprint}"));
    let text = format!("version={}\nlevel={}{authority}", env!("CARGO_PKG_VERSION"), DataFormat::CURRENT);
    ExitCode::from(u8::from(print_data(&text).is_err()))
}

/// Answers each connection to the ports of a control node with a word, until the end of standard input.
pub(super) fn listen(word: &str) -> ExitCode {
    for port in [CLUSTER_PORT, API_PORT] {
        // The first socket usually serves both families. A host can also lack IPv6, or keep them apart.
        let [both, second] =
            [Ipv6Addr::UNSPECIFIED.into(), IpAddr::from(Ipv4Addr::UNSPECIFIED)].map(|any| TcpListener::bind((any, port)));
        if let (Err(_), Err(error)) = (&both, &second) {
            print_note(&format!("cannot open port {port}: {error}; `ss -ltnp` shows the program that has it"));
            return ExitCode::FAILURE;
        }
        for listener in [both, second].into_iter().flatten() {
            let word = word.to_owned();
            thread::spawn(move || listener.incoming().flatten().for_each(|mut stream| drop(stream.write_all(word.as_bytes()))));
        }
    }
    let has_ended = print_data("listening").is_ok() && io::copy(&mut io::stdin(), &mut io::sink()).is_ok();
    ExitCode::from(u8::from(!has_ended))
}

/// Each target is `[WORD@]IP:PORT`. Prints `TARGET=LOCAL-IP` for each that accepts a connection, and answers with its word.
pub(super) fn reach(targets: impl Iterator<Item = OsString>) -> ExitCode {
    let tests: Vec<_> = targets
        .map(|target| thread::spawn(move || target.to_str().and_then(|target| Some(format!("{target}={}", connect(target)?)))))
        .collect();
    let lines: Vec<_> = tests.into_iter().filter_map(|test| test.join().ok()?).collect();
    ExitCode::from(u8::from(print_data(&lines.join("\n")).is_err()))
}

fn connect(target: &str) -> Option<IpAddr> {
    let (word, address) = target.split_once('@').unwrap_or(("", target));
    let mut stream = TcpStream::connect_timeout(&address.parse::<SocketAddr>().ok()?, TIMEOUT).ok()?;
    let mut answer = vec![0; word.len()];
    stream.set_read_timeout(Some(TIMEOUT)).and_then(|()| stream.read_exact(&mut answer)).ok()?;
    stream.local_addr().ok().filter(|_| answer == word.as_bytes()).map(|own| own.ip())
}
