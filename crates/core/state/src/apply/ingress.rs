//! Commands for ingress roles, settings and certificates.

use std::sync::Arc;

use ring_types::ingress::IngressSettings;
use ring_types::{KeyId, Name, NodeId, NodeStatus, Revision};

use super::{CommandResult, EventSubject, Tx};
use crate::commands::refusal::reason;
use crate::{
    AcmeAccount, Certificate, ClusterMeta, EventKind, EventLevel, IngressCommand, Node, RefusalReason, Reply, Row, RowKey,
};

impl Tx<'_> {
    pub(super) fn apply_ingress_command(&mut self, command: &IngressCommand) -> CommandResult {
        match command {
            IngressCommand::SetRole { node, enabled } => self.set_ingress_role(*node, *enabled)?,
            IngressCommand::Configure(settings) => self.configure_ingress(settings)?,
            IngressCommand::CreateAccount(_) if self.state.acme_account().is_some() => {}
            IngressCommand::CreateAccount(account) => self.put_acme_account(account.clone())?,
            IngressCommand::PutCertificate(new) => {
                self.check_certificate_version(&new.host, new.version)?;
                if !new.sealed.is_empty() {
                    self.check_key(new.key)?;
                }
                self.record_certificate_event(new);
                self.put_certificate(new.clone());
            }
            IngressCommand::DeleteCertificate { host, version } => {
                self.check_certificate_version(host, *version)?;
                self.delete(RowKey::Certificate(host.clone()));
            }
            IngressCommand::RenewCertificate { host } => self.renew_certificate(host)?,
            IngressCommand::PutDnsZone { zone, replace } => self.put_dns_zone(zone, *replace)?,
            IngressCommand::DeleteDnsZone { name } => self.delete_dns_zone(name)?,
            IngressCommand::RunDnsHook { host, version, challenge } => self.run_dns_hook(host, *version, challenge)?,
        }
        Ok(Reply::Done)
    }

    /// Runs a command that changes versions of deployments, and rejects it if its routes or ports are not available.
    pub(super) fn with_route_check(
        &mut self,
        pruning: Option<&Name>,
        command: impl FnOnce(&mut Self) -> CommandResult,
    ) -> CommandResult {
        let before = self.state.clone();
        let reply = command(self)?;
        if let Reply::Deployments(outcomes) = &reply {
            self.state.check_routes(&before.routes, outcomes, pruning)?;
            self.state.check_ports(&before, outcomes)?;
            self.state.check_rules(&before, outcomes)?;
        }
        Ok(reply)
    }

    fn set_ingress_role(&mut self, id: NodeId, enabled: bool) -> Result<(), RefusalReason> {
        let node = self.node(id)?;
        if enabled && node.status == NodeStatus::Joining {
            return Err(reason!(IngressNodeJoining, node = node.name));
        }
        if node.ingress != enabled {
            self.put(Row::Node(Arc::new(Node { ingress: enabled, version: self.revision, ..Node::clone(&node) })));
        }
        Ok(())
    }

    fn configure_ingress(&mut self, settings: &IngressSettings) -> Result<(), RefusalReason> {
        let meta = self.meta()?;
        if meta.ingress != *settings {
            self.put(Row::Meta(Arc::new(ClusterMeta { ingress: settings.clone(), ..ClusterMeta::clone(&meta) })));
            self.retry_failed_certificates(|_| true);
        }
        Ok(())
    }

    pub(super) fn retry_failed_certificates(&mut self, is_affected: impl Fn(&str) -> bool) {
        let failed = self.state.certificates().filter(|one| one.failure.is_some() && is_affected(&one.host));
        for one in failed.cloned().collect::<Vec<_>>() {
            self.put_certificate(Certificate { due: self.at, ..Certificate::clone(&one) });
        }
    }

    fn put_acme_account(&mut self, account: AcmeAccount) -> Result<(), RefusalReason> {
        self.check_key(account.key)?;
        let meta = self.meta()?;
        self.put(Row::Meta(Arc::new(ClusterMeta { acme_account: Some(account), ..ClusterMeta::clone(&meta) })));
        Ok(())
    }

    pub(super) fn put_certificate(&mut self, certificate: Certificate) {
        self.put(Row::Certificate(Arc::new(Certificate { version: self.revision, ..certificate })));
    }

    fn check_certificate_version(&self, host: &str, version: Revision) -> Result<(), RefusalReason> {
        if self.state.certificate(host).map_or(Revision(0), |stored| stored.version) == version {
            return Ok(());
        }
        Err(reason!(CertificateChanged, host))
    }

    /// Records a new certificate or a new failure. Retries with the same failure would displace all other events.
    fn record_certificate_event(&mut self, new: &Certificate) {
        let (host, old) = (&new.host, self.state.certificate(&new.host));
        let old_issued = old.and_then(|old| old.issued.as_ref());
        let old_failure = old.and_then(|old| old.failure.as_ref()).map(|failure| &failure.message);
        let (level, kind, message) = match (&new.issued, &new.failure) {
            (Some(issued), _) if old_issued != Some(issued) => {
                let message = format!("certificate for '{host}' issued, valid until {}", issued.not_after);
                (EventLevel::Info, EventKind::CertificateIssued, message)
            }
            (_, Some(failure)) if old_failure != Some(&failure.message) => {
                let message = format!("certificate for '{host}' failed: {}; {}", failure.message, failure.next_step);
                (EventLevel::Warning, EventKind::CertificateFailed, message)
            }
            _ => return,
        };
        for deployment in self.state.routes.certificate_users(host) {
            self.event(deployment, level, kind, EventSubject::NONE, message.clone());
        }
    }

    fn renew_certificate(&mut self, host: &str) -> Result<(), RefusalReason> {
        let Some(tls) = self.state.tls_host(host) else {
            return Err(reason!(CertificateWithoutRoute, host));
        };
        if let Some(secret) = &tls.secret {
            return Err(reason!(CertificateFromSecret, host, secret = format!("{}/{secret}", tls.namespace)));
        }
        // A host without a row is already due.
        if let Some(stored) = self.state.certificate(host).cloned() {
            self.put_certificate(Certificate { due: self.at, ..Certificate::clone(&stored) });
        }
        Ok(())
    }

    pub(super) fn rekey_certificate(&mut self, host: &str, version: Revision, key: KeyId, sealed: &[u8]) -> bool {
        let Some(stored) = self.state.certificate(host).filter(|stored| stored.version == version).cloned() else { return false };
        self.put_certificate(Certificate { key, sealed: sealed.to_vec(), ..Certificate::clone(&stored) });
        true
    }

    pub(super) fn rekey_acme_account(&mut self, key: KeyId, sealed: &[u8]) -> bool {
        let stored = self.state.acme_account().filter(|stored| stored.key != key).cloned();
        stored.is_some_and(|stored| self.put_acme_account(AcmeAccount { key, sealed: sealed.to_vec(), ..stored }).is_ok())
    }
}
