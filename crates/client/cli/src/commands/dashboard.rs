//! `ring dashboard`: serves the dashboard on loopback, and keeps the token out of the browser.

mod access;
mod proxy;

use std::net::Ipv4Addr;
use std::sync::Arc;

use bytes::Bytes;
use clap::Args;
use hyper::{HeaderMap, Method};
use ring_api::client::{Client, Relay};
use tokio::net::TcpListener;

use super::browser;
use crate::error::{CliError, io_message};
use crate::output::{Reply, print_data, print_note, print_warning};
use crate::signals::{SignalEvent, Signals};
use access::Access;
use proxy::Proxy;

/// `ring dashboard`
#[derive(Debug, Args)]
pub(crate) struct DashboardArgs {
    /// Port on 127.0.0.1 [default: a free port]
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Print the URL without opening a browser
    #[arg(long)]
    no_open: bool,
}

pub(crate) async fn run(client: Client, args: DashboardArgs) -> Result<Reply, CliError> {
    let relay = connect(client).await?;
    let port = args.port.unwrap_or(0);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(|error| CliError::Failed {
        message: format!("cannot listen on 127.0.0.1:{port}: {}", io_message(&error)),
        details: Vec::new(),
        hint: Some("choose another --port, or omit the option".to_owned()),
    })?;
    let (access, url) = Access::new(listener.local_addr().map_err(CliError::Runtime)?.port());
    let mut signals = Signals::listen().map_err(CliError::Runtime)?;
    print_data(&url)?;
    print_note("This URL admits one browser. Press Ctrl-C to stop the dashboard.");
    let start_page = (!args.no_open).then(|| browser::open(&url));
    if let Some(Err(error)) = &start_page {
        print_warning(&format!("cannot start a browser: {}; open the URL yourself", io_message(error)));
    }
    let server = tokio::spawn(Arc::new(Proxy { relay, access }).serve(listener));
    while matches!(signals.next().await, SignalEvent::Resized) {}
    server.abort();
    Ok(Reply::default())
}

/// Checks the token and the dashboard, so that errors appear in the terminal.
async fn connect(client: Client) -> Result<Relay, CliError> {
    let hosts = client.hosts().to_string();
    let (relay, headers) = (Relay::new(client)?, HeaderMap::new());
    for path in ["/session?consistency=stale", "/ui/"] {
        relay.send(Method::GET, path, &headers, Bytes::new()).await.map_err(|error| match error.status() {
            Some(404) => CliError::Failed {
                message: format!("the cluster at {hosts} serves no dashboard"),
                details: Vec::new(),
                hint: Some("remove `enabled = false` from [server.dashboard] of the control nodes".to_owned()),
            },
            _ => CliError::Api(error),
        })?;
    }
    Ok(relay)
}
