//! TLS mode and settings of the REST API, and the text that tells users how to log in.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use futures::future::BoxFuture;
use ring_ca::pki::{CertificateIssuer, Fingerprint, MemberRecord, PkiError};
use ring_ca::tls::HostTls;
use ring_store::Store;
use tokio_util::sync::CancellationToken;

use super::ConnectionLimits;
use super::tls::{ApiCertificateSigner, ApiTls, CertificateFiles, RELOAD_INTERVAL, reload_certificate, renew_certificate};
use crate::{CallerLimits, DashboardSettings};

/// The TLS mode of the REST API.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ApiTlsMode {
    /// Plain HTTP on loopback addresses, else TLS with a certificate of the cluster.
    #[default]
    Auto,
    /// TLS with a certificate of the cluster on all addresses.
    Cluster,
    /// TLS with a certificate of the operator on all addresses. Changed files are loaded again.
    Custom {
        /// PEM file with the certificate, followed by its chain.
        certificate: PathBuf,
        /// PEM file with the private key.
        key: PathBuf,
    },
    /// Plain HTTP on all addresses.
    Plain,
}

/// Settings of the REST API.
#[derive(Clone, Debug, Default)]
pub struct ApiSettings {
    pub tls: ApiTlsMode,
    /// Additional DNS names for a certificate of the cluster.
    pub names: Vec<String>,
    pub connections: ConnectionLimits,
    /// Limits for requests and streams.
    pub callers: CallerLimits,
    pub dashboard: DashboardSettings,
}

impl ApiSettings {
    /// Checks the certificate of the operator, so that an error appears before a cluster is created.
    ///
    /// # Errors
    /// [`PkiError`] when a file cannot be read or is invalid.
    pub fn check(&self) -> Result<(), PkiError> {
        let ApiTlsMode::Custom { certificate, key } = &self.tls else { return Ok(()) };
        let files = CertificateFiles { certificate: certificate.clone(), key: key.clone() };
        files.open().map(drop)
    }
}

/// The listener address of the REST API with its TLS configuration.
pub struct ApiListener {
    listen: SocketAddr,
    /// The address at which other hosts reach the API.
    address: IpAddr,
    kind: ListenerTls,
}

enum ListenerTls {
    Plain,
    Cluster(Arc<ApiTls>, Fingerprint),
    Custom(Arc<ApiTls>, CertificateFiles),
}

/// Notes for the operator about the REST API of this control node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiNotice {
    /// `http` or `https`.
    pub scheme: &'static str,
    /// True if other hosts can reach the API over plain HTTP.
    pub exposed: bool,
    /// The login command for users.
    pub login: String,
}

impl ApiNotice {
    /// The warning for an API without TLS.
    pub const PLAIN_HTTP_WARNING: &'static str = "the REST API uses plain HTTP on the network: others can read and change all traffic, \
        including passwords and tokens. To use TLS, start it without --plain-http and without mode = \"plain\" in [server.tls]";
}

impl ApiListener {
    /// Prepares the TLS configuration for a bound listener address.
    ///
    /// # Errors
    /// [`PkiError`] when the certificate cannot be used.
    pub fn open(settings: &ApiSettings, member: &MemberRecord, listen: SocketAddr, host: &HostTls) -> Result<Self, PkiError> {
        let cluster = || -> Result<ListenerTls, PkiError> {
            // A control node that has just joined does not know the key of the authority yet. Until then the API uses the
            // certificate of the host.
            let (chain, key) = host.certificate_and_key();
            let tls = ApiTls::new(chain, key)?;
            Ok(ListenerTls::Cluster(Arc::new(tls), host.authority()?))
        };
        let kind = match &settings.tls {
            ApiTlsMode::Plain => ListenerTls::Plain,
            ApiTlsMode::Auto if listen.ip().to_canonical().is_loopback() => ListenerTls::Plain,
            ApiTlsMode::Auto | ApiTlsMode::Cluster => cluster()?,
            ApiTlsMode::Custom { certificate, key } => {
                let files = CertificateFiles { certificate: certificate.clone(), key: key.clone() };
                ListenerTls::Custom(Arc::new(files.open()?), files)
            }
        };
        let reached = member.api_address.parse().map_or(IpAddr::V4(Ipv4Addr::LOCALHOST), |address: SocketAddr| address.ip());
        Ok(Self { listen, address: reached, kind })
    }

    /// The bound address.
    pub const fn local_address(&self) -> SocketAddr {
        self.listen
    }

    pub(super) fn tls(&self) -> Option<Arc<ApiTls>> {
        match &self.kind {
            ListenerTls::Plain => None,
            ListenerTls::Cluster(tls, _) | ListenerTls::Custom(tls, _) => Some(tls.clone()),
        }
    }

    /// Returns the task that renews the certificate until `stop`. `name` is the name of the control node.
    pub fn renewal_task(
        &self,
        host: Arc<HostTls>,
        (store, certificate_issuer): (Store, CertificateIssuer),
        (name, settings): (&str, &ApiSettings),
        stop: CancellationToken,
    ) -> Option<BoxFuture<'static, ()>> {
        match &self.kind {
            ListenerTls::Plain => None,
            ListenerTls::Cluster(tls, _) => {
                let (name, names) = (name.to_owned(), settings.names.clone());
                let signer = ApiCertificateSigner { store, certificate_issuer, name, names, address: self.address };
                Some(Box::pin(renew_certificate(tls.clone(), host, signer, stop)))
            }
            ListenerTls::Custom(tls, files) => {
                Some(Box::pin(reload_certificate(tls.clone(), files.clone(), RELOAD_INTERVAL, stop)))
            }
        }
    }

    /// Returns the notes for the operator.
    pub fn notice(&self, member: &MemberRecord) -> ApiNotice {
        let beyond = !self.listen.ip().to_canonical().is_loopback();
        let at = &member.api_address;
        let (scheme, login) = match &self.kind {
            ListenerTls::Plain if !beyond && self.listen.port() == ring_api::API_PORT => {
                ("http", "ring login -u admin".to_owned())
            }
            ListenerTls::Plain => ("http", format!("ring login --host http://{at} -u admin")),
            ListenerTls::Cluster(_, authority) => {
                ("https", format!("ring login --host https://{at} --ca-fingerprint {authority} -u admin"))
            }
            ListenerTls::Custom(..) => ("https", format!("ring login --host https://{at} -u admin")),
        };
        ApiNotice { scheme, exposed: beyond && scheme == "http", login }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(api: &str) -> MemberRecord {
        let api_listen = api.parse().unwrap();
        let id = ring_types::MemberId(1);
        MemberRecord { id, name: "c1".into(), address: "10.0.0.1:3031".into(), api_address: api.into(), api_listen }
    }

    fn words(listen: &str, api: &str) -> ApiNotice {
        let front =
            ApiListener { listen: listen.parse().unwrap(), address: IpAddr::V4(Ipv4Addr::LOCALHOST), kind: ListenerTls::Plain };
        front.notice(&member(api))
    }

    #[test]
    fn plain_http_is_reported_as_exposed_beyond_loopback() {
        assert_eq!(words("127.0.0.1:3030", "127.0.0.1:3030").login, "ring login -u admin");
        assert!(!words("[::1]:3030", "[::1]:3030").exposed);
        let open = words("0.0.0.0:3030", "10.0.0.1:3030");
        assert!(open.exposed && open.login.contains("--host http://10.0.0.1:3030 "), "{open:?}");
    }
}
