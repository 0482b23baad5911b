//! The listening TCP sockets of a network namespace.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::{fs, io};

/// The state of a listening socket in the tables of the kernel.
const LISTEN: &str = "0A";

#[derive(Debug, PartialEq, Eq)]
pub struct ListeningSocket {
    pub address: SocketAddr,
    pub user: u32,
    pub inode: u64,
}

/// `process` is a folder such as `/proc/self`.
pub fn listening(process: &Path) -> io::Result<Vec<ListeningSocket>> {
    // A host without IPv6 lacks the second table.
    let tables = [fs::read_to_string(process.join("net/tcp"))?, fs::read_to_string(process.join("net/tcp6")).unwrap_or_default()];
    Ok(tables.iter().flat_map(|table| table.lines()).filter_map(parse).collect())
}

fn parse(line: &str) -> Option<ListeningSocket> {
    let [_, local, _, LISTEN, _, _, _, user, _, inode, ..] = line.split_whitespace().collect::<Vec<_>>()[..] else { return None };
    let (host, port) = local.split_once(':')?;
    // The kernel prints each 4 bytes of an address as a number of this processor.
    let words = (0..host.len()).step_by(8).map(|at| u32::from_str_radix(host.get(at..at + 8)?, 16).ok());
    let bytes = words.map(|word| word.map(u32::to_ne_bytes)).collect::<Option<Vec<_>>>()?.concat();
    let host = <[u8; 4]>::try_from(&bytes[..]).map(IpAddr::from).or(<[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from)).ok()?;
    let address = SocketAddr::new(host, u16::from_str_radix(port, 16).ok()?);
    Some(ListeningSocket { address, user: user.parse().ok()?, inode: inode.parse().ok()? })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn only_listeners_are_found_with_their_addresses() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(server.local_addr().unwrap()).unwrap();
        let found: Vec<_> = listening(Path::new("/proc/self")).unwrap().into_iter().map(|socket| socket.address).collect();
        assert!(found.contains(&server.local_addr().unwrap()) && !found.contains(&client.local_addr().unwrap()), "{found:?}");
    }

    #[test]
    #[cfg(target_endian = "little")]
    fn an_ipv6_address_has_four_words() {
        let line = "0: 0000000000000000FFFF00000100007F:1F90 00000000000000000000000000000000:0000 0A 0:0 00:0 0 33 0 77 1";
        assert_eq!(
            parse(line),
            Some(ListeningSocket { address: "[::ffff:127.0.0.1]:8080".parse().unwrap(), user: 33, inode: 77 })
        );
    }
}
