//! TLS to instances.

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::sync::{Arc, LazyLock};

use ring_types::ingress::{Backend, RouteProtocol, ServedAuthority};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::transport::Transport;

/// The sessions that the proxy can resume with one instance.
const SESSIONS: usize = 32;

static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| Arc::new(aws_lc_rs::default_provider()));

/// The reason of a failed handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TlsFault {
    Closed,
    Late,
    NotTls,
    Refused,
    Protocol,
    Authority,
    Name,
    Time,
    Version,
    Certificate,
}

impl TlsFault {
    pub(crate) fn message(self) -> &'static str {
        match self {
            Self::Closed => "the instance closed the connection during the TLS handshake\n",
            Self::Late => "the instance did not finish the TLS handshake in time\n",
            Self::NotTls => "the instance does not use TLS on this port\n",
            Self::Refused => {
                "the instance accepts none of the TLS versions, ciphers or server names of the ingress; check instance_tls.server_name\n"
            }
            Self::Protocol => "the instance does not offer the HTTP version of the route in its TLS handshake\n",
            Self::Authority => "the certificate of the instance is not from the authority of the route\n",
            Self::Name => "the certificate of the instance does not have the server name of the route in its subjectAltName\n",
            Self::Time => "the certificate of the instance has expired or is not yet valid\n",
            Self::Version => "the certificate of the instance is not X.509 version 3; issue it with a subjectAltName\n",
            Self::Certificate => "the certificate of the instance is not a valid server certificate\n",
        }
    }

    /// Whether another handshake with the same instance would have the same result.
    pub(crate) fn is_lasting(self) -> bool {
        !matches!(self, Self::Closed | Self::Late)
    }

    fn of(error: &io::Error) -> Self {
        match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            None => Self::Closed,
            Some(Error::InvalidMessage(_)) => Self::NotTls,
            Some(Error::AlertReceived(AlertDescription::NoApplicationProtocol)) => Self::Protocol,
            Some(error) if is_outdated(error) => Self::Time,
            Some(Error::InvalidCertificate(error)) => match error {
                CertificateError::UnknownIssuer | CertificateError::BadSignature => Self::Authority,
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => Self::Name,
                // `openssl req -x509` marks its certificates as authorities. rustls has no variant for this error.
                CertificateError::Other(other) if format!("{other:?}").contains("CaUsedAsEndEntity") => Self::Authority,
                // `openssl x509 -req` writes version 1 unless it gets extensions.
                CertificateError::Other(other) if format!("{other:?}").contains("UnsupportedCertVersion") => Self::Version,
                _ => Self::Certificate,
            },
            Some(_) => Self::Refused,
        }
    }
}

fn is_outdated(error: &Error) -> bool {
    use CertificateError::{Expired, ExpiredContext, NotValidYet, NotValidYetContext};
    matches!(error, Error::InvalidCertificate(Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. }))
}

#[derive(Debug)]
struct Authority {
    certificates: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
}

impl Authority {
    fn parse(pem: &str) -> Option<Arc<Self>> {
        let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().ok()?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().cloned());
        (!roots.is_empty()).then(|| Arc::new(Self { certificates, roots }))
    }
}

/// The authorities of one route.
pub(crate) struct Authorities {
    usable: HashMap<String, Arc<Authority>>,
    /// The reasons why instances get no requests.
    pub(crate) problems: BTreeSet<String>,
}

impl Authorities {
    pub(crate) fn new(served: Vec<ServedAuthority>) -> Self {
        let usable = served.into_iter().filter_map(|one| Some((one.name, Authority::parse(&one.pem)?))).collect();
        Self { usable, problems: BTreeSet::new() }
    }

    /// Whether the proxy can connect to an instance as its route demands. Otherwise, it records the problem.
    pub(crate) fn admit(&mut self, backend: &Backend) -> bool {
        self.verifier(backend).map_err(|problem| self.problems.insert(problem)).is_ok()
    }

    /// None for an instance without TLS.
    pub(crate) fn verifier(&self, backend: &Backend) -> Result<Option<Verifier>, String> {
        let Some(tls) = &backend.tls else { return Ok(None) };
        if backend.protocol == RouteProtocol::Tcp {
            return Err("a TCP route cannot use TLS to its instances; remove this setting".to_owned());
        }
        let parse = |name: &String| {
            ServerName::try_from(name.clone()).map_err(|_| format!("the server name '{name}' is invalid; use a DNS name"))
        };
        let find = |name: &String| {
            let problem =
                || format!("the secret '{name}' is missing or has no usable certificate; store the PEM of the authority in it");
            self.usable.get(name).cloned().ok_or_else(problem)
        };
        let (name, authority) = (tls.server_name.as_ref().map(parse).transpose()?, tls.ca.as_ref().map(find).transpose()?);
        Ok(Some(Verifier { name, authority }))
    }
}

/// The demands on the certificate of an instance.
#[derive(Debug)]
pub(crate) struct Verifier {
    name: Option<ServerName<'static>>,
    authority: Option<Arc<Authority>>,
}

impl PartialEq for Verifier {
    fn eq(&self, other: &Self) -> bool {
        let [own, others] = [self, other].map(|one| one.authority.as_ref().map(|authority| &authority.certificates));
        self.name == other.name && own == others
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(authority) = &self.authority else { return Ok(ServerCertVerified::assertion()) };
        let (parsed, algorithms) = (ParsedCertificate::try_from(certificate)?, PROVIDER.signature_verification_algorithms.all);
        // A listed certificate needs no issuer, and may be marked as an authority. Its dates are checked before both.
        if let Err(error) = verify_server_cert_signed_by_trust_anchor(&parsed, &authority.roots, intermediates, now, algorithms)
            && (is_outdated(&error) || !authority.certificates.iter().any(|listed| listed == certificate))
        {
            return Err(error);
        }
        if let Some(name) = &self.name {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    /// Without an authority the signature proves nothing, and its check would reject old forms of certificates.
    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self.authority {
            Some(_) => verify_tls12_signature(message, certificate, signature, &PROVIDER.signature_verification_algorithms),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self.authority {
            Some(_) => verify_tls13_signature(message, certificate, signature, &PROVIDER.signature_verification_algorithms),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        PROVIDER.signature_verification_algorithms.supported_schemes()
    }
}

/// The settings and sessions for one instance.
pub(crate) struct Connector {
    pub(crate) verifier: Arc<Verifier>,
    config: Result<Arc<ClientConfig>, TlsFault>,
}

impl Connector {
    pub(crate) fn new(verifier: Verifier, protocol: RouteProtocol) -> Self {
        let verifier = Arc::new(verifier);
        let config = ClientConfig::builder_with_provider(PROVIDER.clone()).with_safe_default_protocol_versions().map(|builder| {
            let mut config = builder.dangerous().with_custom_certificate_verifier(verifier.clone()).with_no_client_auth();
            config.alpn_protocols = vec![if protocol == RouteProtocol::H2c { "h2" } else { "http/1.1" }.into()];
            config.resumption = Resumption::in_memory_sessions(SESSIONS);
            Arc::new(config)
        });
        Self { verifier, config: config.map_err(|_| TlsFault::Refused) }
    }

    pub(crate) async fn handshake(&self, stream: TcpStream, backend: &Backend) -> Result<Transport, TlsFault> {
        // rustls sends no name for an address.
        let name = self.verifier.name.clone().unwrap_or_else(|| backend.address.ip().into());
        let stream = TlsConnector::from(self.config.clone()?).connect(name, stream).await.map_err(|error| {
            tracing::debug!(address = %backend.address, %error, "the TLS handshake with an instance failed");
            TlsFault::of(&error)
        })?;
        if backend.protocol == RouteProtocol::H2c && stream.get_ref().1.alpn_protocol() != Some(b"h2") {
            return Err(TlsFault::Protocol);
        }
        Ok(Transport::Tls(Box::new(stream)))
    }
}
