//! Connects to the host over vsock, or over a Unix socket in tests.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;

use ring_guest::VSOCK_PORT;
use vsock::{VMADDR_CID_HOST, VsockStream};

use super::root::InitContext;

pub(super) fn connect(world: &InitContext) -> io::Result<File> {
    let socket = match &world.test {
        Some(test) => OwnedFd::from(UnixStream::connect(&test.socket)?),
        None => VsockStream::connect_with_cid_port(VMADDR_CID_HOST, VSOCK_PORT)?.as_fd().try_clone_to_owned()?,
    };
    Ok(File::from(socket))
}

/// Shuts a connection down. This also wakes threads that are blocked on it.
pub(super) fn disconnect(connection: &File) {
    let _ = rustix::net::shutdown(connection, rustix::net::Shutdown::Both);
}
