//! Binds the ports of a control node.

use std::net::SocketAddr;

use tokio::net::{TcpListener, TcpSocket};

use super::NodeError;

/// All agents of a failed control node connect at once. With a full queue, the kernel ignores handshakes, as a failed host does.
const BACKLOG: u32 = 16_384;

/// The bound ports of a control node. They are bound first, so that a used port causes no other changes.
pub(super) struct Ports {
    pub(super) cluster: TcpListener,
    pub(super) api: TcpListener,
}

impl Ports {
    pub(super) fn bind(cluster: SocketAddr, api: SocketAddr) -> Result<Self, NodeError> {
        Ok(Self { cluster: listen(cluster)?, api: listen(api)? })
    }
}

pub(super) fn listen(address: SocketAddr) -> Result<TcpListener, NodeError> {
    open(address).map_err(|source| NodeError::Listen { address, source })
}

fn open(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}
