//! Answers the requests of the agent and of successors.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ring_daemon::Connection;
use tokio::net::UnixListener;

use super::state::State;
use super::{ROUND, handover};
use crate::lock;
use crate::protocol::{Request, WATCHDOG};

/// The longest drain after an upgrade.
const UPGRADE_DRAIN: Duration = Duration::from_hours(1);

pub(super) async fn run(listener: UnixListener, state: Arc<Mutex<State>>) {
    for number in 0..u64::MAX {
        match listener.accept().await {
            Ok((stream, _)) => drop(tokio::spawn(serve(state.clone(), number, Connection::new(stream)))),
            Err(error) => {
                tracing::warn!("cannot accept a connection of the agent: {error}");
                tokio::time::sleep(ROUND).await;
            }
        }
    }
}

async fn serve(state: Arc<Mutex<State>>, number: u64, mut connection: Connection) -> io::Result<()> {
    let hello = lock(&state).hello();
    connection.send(&hello).await?;
    loop {
        match connection.receive::<Request>().await? {
            Request::Update(update) => lock(&state).update(number, update),
            Request::Serving => {
                if lock(&state).is_draining() {
                    return Ok(());
                }
                connection.send(&()).await?;
            }
            Request::Status => {
                let status = lock(&state).status();
                connection.send(&status).await?;
            }
            Request::Traffic => {
                let report = lock(&state).traffic();
                connection.send(&report).await?;
            }
            Request::Uses(instances) => {
                let is_used = lock(&state).uses(&instances);
                connection.send(&is_used).await?;
            }
            Request::Handover => {
                let (view, sockets) = lock(&state).handover();
                WATCHDOG.limit(handover::give(&mut connection, view, sockets)).await?;
            }
            Request::Drain => {
                lock(&state).drain(UPGRADE_DRAIN);
                connection.send(&()).await?;
            }
        }
    }
}
