//! `ring port-forward`: carries local TCP connections to the instances of a deployment.

use std::net::Ipv4Addr;
use std::time::Duration;

use clap::Args;
use futures::StreamExt as _;
use futures::future::select_all;
use futures::stream::FuturesUnordered;
use ring_api::client::{Client, ClientError, Forward};
use ring_api::errors::ErrorCode;
use ring_api::query::ForwardQuery;
use ring_types::{DeploymentId, without_error_number};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::lookup::{DeploymentArg, find};
use crate::error::CliError;
use crate::output::{Reply, print_data, print_note, print_warning};
use crate::resolve::Named;
use crate::signals::{SignalEvent, Signals};

/// A new connection waits this long for a ready instance, because an update of a database stops the old one first.
const INSTANCE_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_millis(250);

#[derive(Debug, Args)]
pub(crate) struct PortForward {
    #[command(flatten)]
    deployment: DeploymentArg,
    /// Port of the instance, such as 5432, or with another port on 127.0.0.1: 15432:5432. The local port 0 selects a free one
    #[arg(required = true, value_name = "[LOCAL:]PORT", value_parser = parse_ports)]
    ports: Vec<(u16, u16)>,
    /// Instance, also an unready one: its id, or the start or end of the id [default: a ready instance for each connection]
    #[arg(short, long = "container", value_name = "INSTANCE")]
    container: Option<String>,
}

fn parse_ports(text: &str) -> Result<(u16, u16), String> {
    let text = text.strip_suffix("/tcp").unwrap_or(text);
    let (local, remote) = text.split_once(':').unwrap_or((text, text));
    match (if local.is_empty() { Ok(0) } else { local.parse() }, remote.parse()) {
        (Ok(local), Ok(remote @ 1..)) => Ok((local, remote)),
        _ => Err("write a TCP port from 1 to 65535, such as 5432, or a local port before it: 15432:5432".to_owned()),
    }
}

pub(crate) async fn run(client: &Client, args: PortForward) -> Result<Reply, CliError> {
    let deployment = args.deployment.find(client).await?;
    let target = Target { client, name: deployment.full_name(), id: Mutex::new(deployment.id), container: args.container };
    let mut signals = Signals::listen().map_err(CliError::Runtime)?;
    let mut listeners = Vec::new();
    for (local, remote) in args.ports {
        listeners.push((listen(local, remote).await?, remote));
    }
    for (listener, remote) in &listeners {
        print_data(&format!("forwarding {} to {}:{remote}", listener.local_addr().map_err(CliError::Runtime)?, target.name))?;
    }
    print_note("press Ctrl-C to stop");
    let mut connections = FuturesUnordered::new();
    loop {
        let accepting = select_all(listeners.iter().map(|(listener, _)| Box::pin(listener.accept())));
        tokio::select! {
            (accepted, index, _) = accepting => match accepted {
                Ok((local, _)) => connections.push(target.serve(local, listeners[index].1)),
                Err(error) => {
                    print_warning(&format!("cannot accept a connection: {error}"));
                    sleep(RETRY_DELAY).await;
                }
            },
            Some(result) = connections.next() => result?,
            signal = signals.next() => if let SignalEvent::Stop(number) = signal {
                return Ok(Reply::default().exit(128 + number));
            },
        }
    }
}

async fn listen(local: u16, remote: u16) -> Result<TcpListener, CliError> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, local)).await.map_err(|error| CliError::Failed {
        message: format!("cannot listen on 127.0.0.1:{local}: {}", without_error_number(&error.to_string()).to_lowercase()),
        details: Vec::new(),
        hint: Some(format!("write another local port as LOCAL:{remote}, or 0:{remote} for a free one")),
    })
}

struct Target<'a> {
    client: &'a Client,
    name: String,
    /// Any version of the deployment. An update deletes the old one.
    id: Mutex<DeploymentId>,
    container: Option<String>,
}

impl Target<'_> {
    /// Returns an error only if all later connections would fail too.
    async fn serve(&self, local: TcpStream, port: u16) -> Result<(), CliError> {
        let result = match self.connect(&ForwardQuery::new(port, self.container.clone())).await? {
            Ok(forward) => forward.carry(local).await,
            Err(error) => {
                // A reset is the nearest to a refused connection.
                let _ = local.set_zero_linger();
                Err(error)
            }
        };
        match result {
            Ok(()) => {}
            Err(error) if matches!(error.status(), Some(401 | 403 | 404)) => return Err(error.into()),
            Err(error) => print_warning(&format!("connection to {}:{port}: {error}", self.name)),
        }
        Ok(())
    }

    /// The outer error means that the name no longer exists.
    async fn connect(&self, query: &ForwardQuery) -> Result<Result<Forward, ClientError>, CliError> {
        let deadline = Instant::now() + INSTANCE_TIMEOUT;
        let mut has_waited = false;
        loop {
            let id = *self.id.lock().await;
            let result = self.client.forward(id, query).await;
            let is =
                |code| Instant::now() < deadline && matches!(&result, Err(ClientError::Problem(problem)) if problem.is(code));
            if is(ErrorCode::DeploymentNotFound) {
                match find(self.client, &self.name).await {
                    Ok(found) => *self.id.lock().await = found.id,
                    Err(error @ CliError::NotFound { .. }) => return Err(error),
                    Err(_) => sleep(RETRY_DELAY).await,
                }
            } else if is(ErrorCode::InstanceNotRunning) && self.container.is_none() {
                if !std::mem::replace(&mut has_waited, true) {
                    print_note(&format!("waiting for a ready instance of {}; -c selects an unready one", self.name));
                }
                sleep(RETRY_DELAY).await;
            } else {
                return Ok(result);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_local_port_is_optional() {
        for (text, ports) in [("5432", (5432, 5432)), ("1:80/tcp", (1, 80)), ("0:80", (0, 80)), (":80", (0, 80))] {
            assert_eq!(parse_ports(text), Ok(ports));
        }
        for text in ["", "0", "80:", "65536", "53/udp", "db:80", "1:db:80"] {
            assert!(parse_ports(text).is_err(), "{text}");
        }
    }
}
