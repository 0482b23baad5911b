//! Commands for DNS zones and the runs of their hooks.

use std::sync::Arc;

use ring_types::ingress::{DnsHook, DnsZone};
use ring_types::{Overlap, Revision, Schedule, Specification};

use super::Tx;
use crate::commands::refusal::reason;
use crate::{Certificate, ClusterMeta, Deployment, DnsChallenge, RefusalReason, Row, RunSchedule, limits};

impl Tx<'_> {
    pub(super) fn put_dns_zone(&mut self, zone: &DnsZone, replace: bool) -> Result<(), RefusalReason> {
        let mut zones = self.state.dns_zones().to_vec();
        match zones.binary_search_by(|one| one.name.cmp(&zone.name)) {
            Ok(index) if replace || zones[index] == *zone => zones[index] = zone.clone(),
            Ok(_) => return Err(reason!(DnsZoneExists, zone = zone.name)),
            Err(_) if zones.len() >= limits::DNS_ZONES => return Err(reason!(TooManyDnsZones, limit = limits::DNS_ZONES)),
            Err(index) => zones.insert(index, zone.clone()),
        }
        // A run at a scheduled time would have no record to change.
        let hook = self.find_hook(&zone.hook)?.id;
        self.suspend_schedule(hook, true)?;
        self.set_dns_zones(zones, zone)
    }

    pub(super) fn delete_dns_zone(&mut self, name: &str) -> Result<(), RefusalReason> {
        let mut zones = self.state.dns_zones().to_vec();
        let index = zones.iter().position(|zone| zone.name == name).ok_or_else(|| reason!(DnsZoneMissing, zone = name))?;
        let removed = zones.remove(index);
        self.set_dns_zones(zones, &removed)
    }

    fn set_dns_zones(&mut self, dns_zones: Vec<DnsZone>, changed: &DnsZone) -> Result<(), RefusalReason> {
        let meta = self.meta()?;
        if meta.dns_zones != dns_zones {
            self.put(Row::Meta(Arc::new(ClusterMeta { dns_zones, ..ClusterMeta::clone(&meta) })));
            self.retry_failed_certificates(|host| changed.contains(host));
        }
        Ok(())
    }

    /// Stores a challenge together with its latest run, so no election can repeat or lose the run.
    pub(super) fn run_dns_hook(&mut self, host: &str, version: Revision, challenge: &DnsChallenge) -> Result<(), RefusalReason> {
        let row = self.state.certificate(host).filter(|row| row.version == version).cloned();
        let row = row.ok_or_else(|| reason!(CertificateChanged, host))?;
        let template = hook_template(self.find_hook(&challenge.hook)?);
        let (action, run) = if let Some(run) = challenge.cleanup {
            // Otherwise a late run could create the record after its deletion.
            self.replace_run(challenge.present);
            ("cleanup", run)
        } else {
            // The access can have ended since the leader read it.
            let zone = self.state.tls_host(host).and_then(|tls| self.state.allowed_zone(host, &tls.namespace).ok());
            zone.filter(|zone| zone.hook == challenge.hook).ok_or_else(|| reason!(CertificateChanged, host))?;
            ("present", challenge.present)
        };
        let environment = [("ACTION", action), ("NAME", &challenge.name), ("VALUE", &challenge.value), ("ZONE", &challenge.zone)];
        let environment = environment.map(|(key, value)| (format!("RING_DNS_{key}"), value.to_owned())).into();
        self.start_manual_run(&template, &RunSchedule { id: template.id, run, environment })?;
        self.put_certificate(Certificate { challenge: Some(challenge.clone()), ..Certificate::clone(&row) });
        Ok(())
    }

    fn find_hook(&self, hook: &DnsHook) -> Result<&Deployment, RefusalReason> {
        self.state.dns_hook(hook).map(Arc::as_ref).map_err(|_| reason!(DnsHookUnusable, deployment = hook))
    }
}

/// The runs of a hook wait for each other, because some providers replace all values of a name in one request. So a run that
/// hangs needs a timeout.
fn hook_template(job: &Deployment) -> Deployment {
    let schedule = job.spec.schedule.clone().map(|schedule| Schedule { overlap: Overlap::Queue, ..schedule });
    let timeout = job.spec.timeout.or(Some(limits::DNS_HOOK_TIMEOUT));
    Deployment { spec: Arc::new(Specification { schedule, timeout, ..Specification::clone(&job.spec) }), ..job.clone() }
}
