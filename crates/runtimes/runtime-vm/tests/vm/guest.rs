//! Simulates a guest on the level of protocol messages.

use std::time::Duration;

use ring_guest::{Decoder, Hello, Source, ToGuest, ToHost, VERSION, Welcome, WorkloadExit, WorkloadSpec, WorkloadState, encode};
use ring_types::InstanceId;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

use super::world::{DEADLINE, World, within};

/// A connection of a simulated guest.
pub(crate) struct SimulatedGuest(UnixStream, Decoder<ToGuest>);

impl SimulatedGuest {
    /// Retries until the host accepts the connection, like the init.
    pub(crate) async fn connect(world: &World, instance: InstanceId) -> Self {
        let path = world.socket(instance, "vsock_1024");
        let begun = std::time::Instant::now();
        loop {
            match UnixStream::connect(&path).await {
                Ok(stream) => return Self(stream, Decoder::default()),
                Err(error) => assert!(begun.elapsed() < DEADLINE, "the host does not accept connections: {error}"),
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Connects and sends `Hello`. Returns the reply.
    pub(crate) async fn connect_and_greet(
        world: &World,
        instance: InstanceId,
        boot: &str,
        state: WorkloadState,
    ) -> (Self, Welcome) {
        let mut guest = Self::connect(world, instance).await;
        guest.send(&ToHost::Hello(Hello { version: VERSION, boot: boot.to_owned(), state })).await;
        match guest.receive().await {
            Some(ToGuest::Welcome(welcome)) => (guest, welcome),
            other => panic!("expected Welcome, received {other:?}"),
        }
    }

    pub(crate) async fn send(&mut self, message: &ToHost) {
        self.0.write_all(&encode(message).unwrap()).await.unwrap();
    }

    /// Returns the next message, or None if the host has closed the connection.
    pub(crate) async fn receive(&mut self) -> Option<ToGuest> {
        within(async {
            loop {
                match self.1.next().unwrap() {
                    Some(ToGuest::HostTime { .. }) => continue,
                    Some(message) => return Some(message),
                    None => {}
                }
                let mut piece = [0; 4096];
                match self.0.read(&mut piece).await {
                    Ok(0) | Err(_) => return None,
                    Ok(read) => self.1.push(&piece[..read]),
                }
            }
        })
        .await
    }

    /// Waits for the workload, which must be the next message.
    pub(crate) async fn receive_workload(&mut self) -> WorkloadSpec {
        match self.receive().await {
            Some(ToGuest::Start(start)) => *start,
            other => panic!("expected the workload, received {other:?}"),
        }
    }

    /// Reports that the workload is running.
    pub(crate) async fn report_started(&mut self) {
        self.send(&ToHost::Started { pid: 7, at: now() }).await;
    }

    pub(crate) async fn print(&mut self, offset: u64, text: &str) {
        self.send(&ToHost::Output { source: Source::Stdout, offset, bytes: text.as_bytes().to_vec() }).await;
    }

    /// Waits until all output before this offset is acknowledged.
    pub(crate) async fn wait_acknowledged(&mut self, wanted: u64) {
        loop {
            match self.receive().await {
                Some(ToGuest::OutputAck { offset }) if offset == wanted => return,
                Some(ToGuest::OutputAck { .. }) => {}
                other => panic!("expected an acknowledgement, received {other:?}"),
            }
        }
    }

    pub(crate) async fn report_exit(&mut self, code: i32) {
        self.send(&ToHost::Ended(WorkloadExit::Exited { code, at: now() })).await;
    }

    /// Waits until the exit is acknowledged.
    pub(crate) async fn wait_exit_acknowledged(&mut self) {
        loop {
            match self.receive().await {
                Some(ToGuest::ExitAck) => return,
                Some(_) => {}
                None => panic!("the host closed the connection before it acknowledged the exit"),
            }
        }
    }
}

fn now() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or_default()
}
