//! Opens the separate listener of the dashboard.

use std::error::Error;
use std::net::SocketAddr;

use ring_ca::pki::MemberRecord;
use ring_ca::tls::HostTls;
use ring_rest::{ApiListener, ApiNotice, ApiSettings};
use tokio::net::TcpListener;

/// Opens the listener, if one is configured. An unusable address does not stop the control node.
pub(super) fn listen(
    settings: &ApiSettings,
    api: &ApiListener,
    member: &MemberRecord,
    tls: &HostTls,
) -> Option<(TcpListener, ApiListener)> {
    let address = settings.dashboard.separate_address(api.local_address())?;
    let opened = open(address, settings, member, tls).inspect_err(|error| {
        tracing::error!(
            "server.dashboard.listen_address: cannot listen on '{address}': {error}; set a free IP:PORT of this host, or use \
             `ring dashboard`"
        );
    });
    opened.ok()
}

fn open(
    address: &str,
    settings: &ApiSettings,
    member: &MemberRecord,
    tls: &HostTls,
) -> Result<(TcpListener, ApiListener), Box<dyn Error>> {
    let socket = std::net::TcpListener::bind(address.parse::<SocketAddr>()?)?;
    socket.set_nonblocking(true)?;
    let address = socket.local_addr()?;
    // The address selects TLS. So a plain REST API on loopback does not cause a plain dashboard on the network.
    let listener = ApiListener::open(settings, member, address, tls)?;
    let notice = listener.notice(member);
    tracing::info!("the dashboard listens on {}://{address}/ui/", notice.scheme);
    if notice.exposed {
        tracing::warn!(%address, "{}", ApiNotice::PLAIN_HTTP_WARNING);
    }
    Ok((TcpListener::from_std(socket)?, listener))
}
