//! Finds or creates the interface, and chooses its implementation.

use std::io;

use futures::TryStreamExt;
use rtnetlink::packet_route::link::{InfoKind, LinkAttribute, LinkInfo};
use rtnetlink::{Handle, LinkUnspec, LinkWireguard};
use rustix::io::Errno;

use crate::DeviceKind;

pub(crate) struct Link<'a> {
    name: &'a str,
    handle: Handle,
}

impl<'a> Link<'a> {
    pub(crate) fn connect(name: &'a str) -> io::Result<Self> {
        let (connection, handle, _) = rtnetlink::new_connection()?;
        tokio::spawn(connection);
        Ok(Self { name, handle })
    }

    /// Deletes a tunnel interface of the wrong kind, and creates a missing kernel interface.
    pub(crate) async fn prepare(&self, required: Option<DeviceKind>) -> io::Result<DeviceKind> {
        if let Some((index, kind)) = self.find().await? {
            if required.is_none_or(|required| required == kind) {
                return Ok(kind);
            }
            self.handle.link().del_ifindex(index).execute().await.map_err(to_io)?;
        }
        if required == Some(DeviceKind::Userspace) {
            return Ok(DeviceKind::Userspace);
        }
        match self.handle.link().add(LinkWireguard::new(self.name).build()).execute().await.map_err(to_io) {
            Ok(()) => Ok(DeviceKind::Kernel),
            Err(error) if Errno::from_io_error(&error) != Some(Errno::OPNOTSUPP) => Err(error),
            Err(_) if required.is_none() => Ok(DeviceKind::Userspace),
            Err(_) => Err(io::Error::new(
                io::ErrorKind::Unsupported,
                "the kernel has no WireGuard driver: load the module 'wireguard', or set server.network.device to 'auto'",
            )),
        }
    }

    pub(crate) async fn set_up(&self, index: u32) -> io::Result<()> {
        self.handle.link().set(LinkUnspec::new_with_ifindex(index).up().build()).execute().await.map_err(to_io)
    }

    async fn find(&self) -> io::Result<Option<(u32, DeviceKind)>> {
        let link = match self.handle.link().dump().match_name(self.name.to_owned()).execute().try_next().await.map_err(to_io) {
            Ok(Some(link)) => link,
            Err(error) if Errno::from_io_error(&error) != Some(Errno::NODEV) => return Err(error),
            _ => return Ok(None),
        };
        for attribute in &link.attributes {
            let LinkAttribute::LinkInfo(info) = attribute else { continue };
            for (driver, kind) in [(InfoKind::Wireguard, DeviceKind::Kernel), (InfoKind::Tun, DeviceKind::Userspace)] {
                if info.contains(&LinkInfo::Kind(driver)) {
                    return Ok(Some((link.header.index, kind)));
                }
            }
        }
        Err(io::Error::new(
            io::ErrorKind::AlreadyExists,
            format!("interface '{}' is not a tunnel: rename or delete it", self.name),
        ))
    }
}

fn to_io(error: rtnetlink::Error) -> io::Error {
    match error {
        rtnetlink::Error::NetlinkError(message) => message.to_io(),
        other => io::Error::other(other),
    }
}
