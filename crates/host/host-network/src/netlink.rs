//! Reads the lists of links, addresses and routes from the kernel.

use std::io;
use std::time::Duration;

use futures::{TryStream, TryStreamExt};

/// Each container that starts or stops meanwhile interrupts a list, so a busy host needs several attempts.
const ATTEMPTS: usize = 100;
const PAUSE: Duration = Duration::from_millis(10);

/// Returns a complete list. It repeats the request if the list changes while the kernel sends it.
pub async fn list<S: TryStream<Error = rtnetlink::Error>>(request: impl Fn() -> S) -> io::Result<Vec<S::Ok>> {
    let mut attempt = 1;
    loop {
        match request().try_collect().await {
            Err(error) if attempt < ATTEMPTS && is_passing(&error) => attempt += 1,
            result => return result.map_err(io_error),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// The kernel is busy until it has sent the previous list of the socket.
fn is_passing(error: &rtnetlink::Error) -> bool {
    match error {
        rtnetlink::Error::NetlinkError(message) => message.to_io().kind() == io::ErrorKind::ResourceBusy,
        other => matches!(other, rtnetlink::Error::IncompleteDump),
    }
}

/// Keeps the error number of the kernel.
pub fn io_error(error: rtnetlink::Error) -> io::Error {
    match error {
        rtnetlink::Error::NetlinkError(message) => message.to_io(),
        other => io::Error::other(other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::stream;

    use super::*;

    #[tokio::test]
    async fn an_interrupted_list_starts_again() {
        let interrupted = Cell::new(true);
        let last = || if interrupted.replace(false) { Err(rtnetlink::Error::IncompleteDump) } else { Ok(2) };
        assert_eq!(list(|| stream::iter([Ok(1), last()])).await.unwrap(), [1, 2]);
    }
}
