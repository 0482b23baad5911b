//! Mutual TLS between hosts. Certificates are replaced at runtime: new connections use the new certificate. Old connections
//! stay open until the authority of their certificate is no longer trusted.

mod accept;
mod dial;
mod explain;
mod host;
mod purpose;
mod renew;
mod turns;

pub use accept::{Incoming, Peer, PeerStream, Runtimes, accept};
pub use dial::{DialError, Dialer, dial_pinned};
pub use explain::explain;
pub use host::HostTls;
pub use purpose::Purpose;
pub use renew::{CertificateSource, renew_now, run_renewal};
