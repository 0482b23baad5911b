//! Blocking requests to a family of generic netlink.

use std::fmt::Debug;
use std::io;
use std::time::Duration;

use netlink_packet_core::{Emitable, NLM_F_ACK, NLM_F_REQUEST, NetlinkMessage, NetlinkPayload, ParseableParametrized};
use netlink_packet_generic::ctrl::nlas::GenlCtrlAttrs;
use netlink_packet_generic::ctrl::{GenlCtrl, GenlCtrlCmd};
use netlink_packet_generic::{GenlFamily, GenlHeader, GenlMessage};
use netlink_sys::{Socket, SocketAddr};
use rustix::net::sockopt::{Timeout, set_socket_timeout};

/// The protocol number in `linux/netlink.h`.
const NETLINK_GENERIC: i32 = 16;

const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Netlink {
    pub(super) socket: Socket,
    family: u16,
    sequence: u32,
}

impl Netlink {
    pub(super) fn connect(family: &str) -> io::Result<Self> {
        let socket = Socket::new(NETLINK_GENERIC)?;
        socket.bind_auto()?;
        socket.connect(&SocketAddr::new(0, 0))?;
        set_socket_timeout(&socket, Timeout::Recv, Some(REPLY_TIMEOUT))?;
        let mut netlink = Self { socket, family: 0, sequence: 0 };
        let query = GenlCtrl { cmd: GenlCtrlCmd::GetFamily, nlas: vec![GenlCtrlAttrs::FamilyName(family.to_owned())] };
        for attribute in netlink.request(query, NLM_F_ACK)?.into_iter().flat_map(|reply| reply.nlas) {
            if let GenlCtrlAttrs::FamilyId(id) = attribute {
                netlink.family = id;
                return Ok(netlink);
            }
        }
        Err(io::Error::other(format!("the kernel reports no id for the netlink family '{family}'")))
    }

    /// Returns all replies. `flags` must ask for an acknowledgement or a dump.
    pub(super) fn request<F>(&mut self, payload: F, flags: u16) -> io::Result<Vec<F>>
    where
        F: GenlFamily + Emitable + ParseableParametrized<[u8], GenlHeader> + Debug,
    {
        self.sequence = self.sequence.wrapping_add(1);
        let mut payload = GenlMessage::from_payload(payload);
        payload.set_resolved_family_id(self.family);
        let mut message = NetlinkMessage::from(payload);
        message.header.flags = NLM_F_REQUEST | flags;
        message.header.sequence_number = self.sequence;
        message.finalize();
        let mut bytes = vec![0; message.buffer_len()];
        message.serialize(&mut bytes);
        self.socket.send(&bytes, 0)?;

        let mut replies = Vec::new();
        loop {
            let (datagram, _) = self.socket.recv_from_full()?;
            let mut rest = datagram.as_slice();
            while !rest.is_empty() {
                let reply = NetlinkMessage::<GenlMessage<F>>::deserialize(rest).map_err(io::Error::other)?;
                rest = rest.get((reply.header.length as usize).next_multiple_of(4)..).unwrap_or_default();
                match reply.payload {
                    _ if reply.header.sequence_number != self.sequence => {}
                    NetlinkPayload::InnerMessage(message) => replies.push(message.payload),
                    NetlinkPayload::Error(error) if error.code.is_some() => return Err(error.to_io()),
                    NetlinkPayload::Done(done) if done.code < 0 => return Err(io::Error::from_raw_os_error(-done.code)),
                    NetlinkPayload::Error(_) | NetlinkPayload::Done(_) => return Ok(replies),
                    _ => {}
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_return_replies_dumps_and_errors() {
        let mut netlink = Netlink::connect("nlctrl").unwrap();
        assert_eq!(netlink.family, 16);
        let query = GenlCtrl { cmd: GenlCtrlCmd::GetFamily, nlas: Vec::new() };
        assert!(netlink.request(query, netlink_packet_core::NLM_F_DUMP).unwrap().len() > 1);
        assert_eq!(rustix::net::netdevice::name_to_index(&netlink.socket, "lo"), Ok(1));
        assert_eq!(Netlink::connect("ring-missing").err().unwrap().kind(), io::ErrorKind::NotFound);
    }
}
