//! Sends simple queries with version 3 of the PostgreSQL protocol. The server of the test image asks for no password.

use std::io::{BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context, Result, bail};

const PROTOCOL_VERSION: u32 = 3 << 16;
/// A killed container answers nothing, so only this limit ends the connection.
const TIMEOUT: Duration = Duration::from_secs(5);

/// A session of the user `postgres`.
#[derive(Debug)]
pub(super) struct Connection(BufReader<TcpStream>);

impl Connection {
    pub(super) fn open(stream: TcpStream) -> Result<Self> {
        stream.set_read_timeout(Some(TIMEOUT))?;
        let mut connection = Self(BufReader::new(stream));
        connection.exchange(b"", &[&PROTOCOL_VERSION.to_be_bytes()[..], b"user\0postgres\0\0"].concat())?;
        Ok(connection)
    }

    /// Connects to the first address with a server.
    pub(super) fn to_any(addresses: &[SocketAddr]) -> Result<Self> {
        // A host without power refuses nothing.
        let stream = addresses.iter().find_map(|address| TcpStream::connect_timeout(address, Duration::from_secs(1)).ok());
        Self::open(stream.ok_or_else(|| anyhow::anyhow!("no server at {addresses:?}"))?)
    }

    /// Runs `sql` as one transaction, and returns the rows of its only column after the commit.
    pub(super) fn query(&mut self, sql: &str) -> Result<Vec<String>> {
        self.exchange(b"Q", &[sql.as_bytes(), b"\0"].concat())
    }

    /// Sends a message, and reads the replies until the server is ready for the next one.
    fn exchange(&mut self, kind: &[u8], body: &[u8]) -> Result<Vec<String>> {
        let length = (body.len() as u32 + 4).to_be_bytes();
        self.0.get_mut().write_all(&[kind, &length, body].concat())?;
        let mut rows = Vec::new();
        loop {
            let mut head = [0; 5];
            self.0.read_exact(&mut head)?;
            let [kind, length @ ..] = head;
            let mut body = vec![0; (u32::from_be_bytes(length) as usize).saturating_sub(4)];
            self.0.read_exact(&mut body)?;
            match kind {
                // The number of columns and the length of the first one come before the text.
                b'D' => rows.push(String::from_utf8_lossy(body.get(6..).context("a row without a column")?).into_owned()),
                b'E' => bail!("PostgreSQL: {}", String::from_utf8_lossy(&body).replace('\0', " ")),
                b'Z' => return Ok(rows),
                _ => {}
            }
        }
    }
}
