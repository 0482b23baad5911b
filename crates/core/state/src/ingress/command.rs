//! Commands for the ingress.

use ring_types::ingress::{DnsZone, IngressSettings};
use ring_types::{NodeId, Revision};

use super::{AcmeAccount, Certificate, DnsChallenge};

/// A change of roles, settings, zones or certificates.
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
