//! Reserves loopback ports for a test process until it ends.
//!
//! The kernel can give a released port to another test or to an outgoing connection. So these ports are below the range of the
//! kernel. A lock file reserves each block of ports for one process.

use std::fs::{File, OpenOptions, create_dir_all};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, bail};

/// The first port of the first block. The kernel uses ports from 32768.
const FIRST: u16 = 21_000;
/// The ports of one block, which are enough for one test process.
const BLOCK_SIZE: u16 = 200;
const BLOCKS: u16 = 50;

/// The blocks of this process and its next free port.
struct Blocks {
    /// The lock files. The locks end with the process.
    held: Vec<File>,
    next: u16,
    end: u16,
}

static BLOCKS_HELD: Mutex<Blocks> = Mutex::new(Blocks { held: Vec::new(), next: 0, end: 0 });

/// Returns `count` ports that no other process uses while this process runs. Connections to an unused port are refused.
///
/// # Errors
/// If other processes use all blocks.
pub fn free(count: usize) -> Result<Vec<u16>> {
    let mut blocks = BLOCKS_HELD.lock().unwrap_or_else(PoisonError::into_inner);
    (0..count).map(|_| next_port(&mut blocks)).collect()
}

/// Returns one port. See [`free`].
///
/// # Errors
/// If other processes use all blocks.
pub fn free_one() -> Result<u16> {
    next_port(&mut BLOCKS_HELD.lock().unwrap_or_else(PoisonError::into_inner))
}

fn next_port(blocks: &mut Blocks) -> Result<u16> {
    loop {
        if blocks.next == blocks.end {
            let (lock, first) = reserve_block()?;
            blocks.held.push(lock);
            (blocks.next, blocks.end) = (first, first + BLOCK_SIZE);
        }
        let port = blocks.next;
        blocks.next += 1;
        if TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).is_ok() {
            return Ok(port);
        }
    }
}

fn reserve_block() -> Result<(File, u16)> {
    // An ordinary user could not open the files of an earlier run as root.
    let dir = std::env::temp_dir().join(format!("ring-test-ports-{}", rustix::process::geteuid().as_raw()));
    create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    // Tests start at different blocks, so a late connection of the previous test does not reach the next one.
    let first = (std::process::id() % u32::from(BLOCKS)) as u16;
    for block in (first..BLOCKS).chain(0..first) {
        let path = dir.join(block.to_string());
        let file = OpenOptions::new().create(true).append(true).open(&path);
        let file = file.with_context(|| format!("cannot open {}", path.display()))?;
        if file.try_lock().is_ok() {
            return Ok((file, FIRST + block * BLOCK_SIZE));
        }
    }
    bail!("other processes use all {BLOCKS} blocks of test ports; see the lock files in {}", dir.display())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::net::TcpStream;

    use super::*;

    #[test]
    fn ports_are_unique_and_refuse_connections() {
        let ports: BTreeSet<_> = (0..30).map(|_| free(10).unwrap()).chain([vec![free_one().unwrap()]]).flatten().collect();
        assert_eq!(ports.len(), 301, "more than one block");
        assert!(ports.iter().all(|&port| (FIRST..32_768).contains(&port)));
        let refused = TcpStream::connect((Ipv4Addr::LOCALHOST, *ports.first().unwrap())).unwrap_err();
        assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
    }

    #[test]
    fn a_port_block_has_one_owner() {
        let (_first, a) = reserve_block().unwrap();
        let (_second, b) = reserve_block().unwrap();
        assert_ne!(a, b);
    }
}
