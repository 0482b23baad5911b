//! Commands for the ingress.

use ring_types::ingress::{DnsZone, IngressSettings};
use ring_types::{Feature, NodeId, Revision};

use super::{AcmeAccount, Certificate, DnsChallenge};

/// A change of roles, settings, zones or certificates. Requires cluster version 4, or 5 for DNS zones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IngressCommand {
    /// Gives a node the ingress role, or removes it.
    SetRole {
        node: NodeId,
        /// False removes the role.
        enabled: bool,
    },
    /// Replaces the settings. A change makes failed certificates due. The proposer checks the values.
    Configure(IngressSettings),
    /// Stores the ACME account, unless one exists.
    CreateAccount(AcmeAccount),
    /// Stores a certificate. Its `version` must be the stored one, or 0 for a new certificate.
    PutCertificate(Certificate),
    DeleteCertificate {
        host: String,
        /// The version that was read.
        version: Revision,
    },
    /// Makes a certificate due.
    RenewCertificate { host: String },
    /// Stores a zone, suspends the schedule of its hook, and makes its failed certificates due. The proposer checks the values.
    PutDnsZone {
        zone: DnsZone,
        /// A zone with this name may exist.
        replace: bool,
    },
    /// Deletes a zone. Its certificates stay until they expire.
    DeleteDnsZone { name: String },
    /// Stores the challenge of a certificate, and creates its run `cleanup`, or `present` if it has none.
    RunDnsHook {
        host: String,
        /// The version that was read.
        version: Revision,
        challenge: DnsChallenge,
    },
}

impl IngressCommand {
    pub(crate) fn required_feature(&self) -> Feature {
        match self {
            Self::PutDnsZone { .. } | Self::DeleteDnsZone { .. } | Self::RunDnsHook { .. } => Feature::DnsZones,
            Self::PutCertificate(new) if new.challenge.is_some() || new.owner.is_some() => Feature::DnsZones,
            Self::Configure(settings) if settings.tcp_ports.is_some() || settings.takeover_ports.is_some() => Feature::RoutePorts,
            Self::Configure(settings) if !settings.trusted_headers.is_empty() => Feature::TrustedHeaders,
            Self::SetRole { .. }
            | Self::Configure(_)
            | Self::CreateAccount(_)
            | Self::PutCertificate(_)
            | Self::DeleteCertificate { .. }
            | Self::RenewCertificate { .. } => Feature::Ingress,
        }
    }
}
