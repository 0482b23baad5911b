//! A network namespace with a cluster address and a listener. The host forwards its packets like those of an instance.

use std::io;
use std::net::SocketAddrV4;
use std::time::Duration;

use ring_types::RuntimeKind;
use ring_types::network::{Ipv4Net, STAND_IN_INTERFACE, gateway_of, stand_in_address};
use tokio::net::{TcpListener, TcpSocket};
use tokio_util::task::AbortOnDropHandle;

use super::namespace::Namespace;
use crate::dns::LISTEN_PORT;
use crate::netlink::Netlink;

/// The name of the link inside the namespace.
const INNER: &str = "ring0-inner";
const BACKLOG: u32 = 1024;
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// The kernel deletes the namespace and its link after a drop, or with the process.
pub(crate) struct StandIn {
    namespace: Namespace,
    index: u32,
    _listener: AbortOnDropHandle<()>,
}

impl StandIn {
    /// The source of a test, or the reason why it is missing.
    pub(crate) fn source(created: &io::Result<Self>) -> Source {
        let reason = |error| format!("cannot create a network namespace for tests: {error}");
        created.as_ref().map(|stand_in| stand_in.namespace.clone()).map_err(reason)
    }

    pub(crate) async fn create(host: &Netlink, block: Ipv4Net) -> io::Result<Self> {
        let namespace = Namespace::create("the test address")?;
        let address = stand_in_address(block);
        let gateway = gateway_of(address, RuntimeKind::CloudHypervisor);
        // The kernel removes the link of an earlier process with a delay.
        host.delete_link(STAND_IN_INTERFACE).await?;
        host.add_pair(STAND_IN_INTERFACE, INNER, &namespace.file).await?;
        let index = host.enable_pair_end(STAND_IN_INTERFACE, gateway, None).await?;
        namespace.open(Netlink::open)?.enable_pair_end(INNER, address, Some(gateway)).await?;
        let socket = namespace.open(TcpSocket::new_v4)?;
        socket.bind(SocketAddrV4::new(address, LISTEN_PORT).into())?;
        let listener = AbortOnDropHandle::new(tokio::spawn(close_connections(socket.listen(BACKLOG)?)));
        Ok(Self { namespace, index, _listener: listener })
    }

    /// Whether another program has deleted the link, or has removed its address.
    pub(crate) async fn is_broken(&self, host: &Netlink) -> bool {
        host.has_route(self.index).await.is_ok_and(|routed| !routed)
    }
}

/// See [`StandIn::source`].
pub(crate) type Source = Result<Namespace, String>;

/// The handshake is the whole test.
async fn close_connections(listener: TcpListener) {
    loop {
        if listener.accept().await.is_err() {
            tokio::time::sleep(ACCEPT_RETRY).await;
        }
    }
}
