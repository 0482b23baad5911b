//! The steps of an attempt for the challenge DNS-01. An attempt never waits for a run or a name server: it ends, and the next
//! one reads the progress from the state.

use ring_state::{DnsChallenge, IngressCommand};
use ring_types::DeploymentId;
use ring_types::ingress::DnsZone;

use super::Attempt;
use crate::acme::dns::{Dns, Place};
use crate::acme::failure::Failure;
use crate::acme::hook::{self, Progress};
use crate::acme::schedule::Outcome;

impl Attempt {
    /// The zone for the order. None selects the challenge HTTP-01.
    pub(super) fn zone(&self) -> Result<Option<DnsZone>, Failure> {
        let state = self.cluster.state();
        let tls = state.tls_host(&self.row.host).ok_or_else(|| Failure::internal("the host has no route"))?;
        Ok(state.certificate_zone(&tls.host, &tls.namespace)?.cloned())
    }

    /// A record below a host ends the match of a wildcard record (RFC 4592), so the host would have no address during DNS-01.
    /// After a failed order, the certificate matters more.
    pub(super) async fn prefers_http(&self, zone: &DnsZone) -> Result<bool, Failure> {
        let (host, has_failed) = (&self.row.host, self.row.failure.as_ref().is_some_and(|failure| failure.failed_orders > 0));
        Ok(!has_failed
            && !host.starts_with('*')
            && Dns::new(zone.resolver, self.service.dns_port).await.has_public_wildcard(host).await.unwrap_or(false)
            && match self.check_name().await {
                // A new route needs a moment to reach the ingress nodes.
                Err(failure) if self.pace.in_grace(self.cluster.now()) => return Err(failure),
                checked => checked.is_ok(),
            })
    }

    /// Finds the place for a new record. It precedes the order, so that a broken zone uses no rate limit.
    pub(super) async fn prepare_record(&self, zone: &DnsZone) -> Result<Progress<Place>, Failure> {
        let state = self.cluster.state();
        if !hook::has_room(&state, state.dns_hook(&zone.hook)?, self.cluster.now())? {
            return Ok(Progress::Wait(hook::QUEUE_POLL));
        }
        Dns::new(zone.resolver, self.service.dns_port).await.locate(&self.row.host).await.map(Progress::Ready)
    }

    pub(super) async fn present(&self, zone: &DnsZone, place: &Place, value: String) -> Result<(), Failure> {
        let (name, hook) = (place.name.clone(), zone.hook.clone());
        self.run_hook(DnsChallenge { name, zone: place.zone.clone(), value, hook, present: new_run(), cleanup: None }).await
    }

    /// Whether all name servers have the record.
    pub(super) async fn record_progress(&self, zone: &DnsZone, challenge: &DnsChallenge) -> Result<Progress<()>, Failure> {
        let since = match hook::presented(&self.cluster.state(), challenge, self.cluster.now())? {
            Progress::Ready(since) => since,
            Progress::Wait(delay) => return Ok(Progress::Wait(delay)),
        };
        let place = Place { name: challenge.name.clone(), zone: challenge.zone.clone() };
        let servers = Dns::new(zone.resolver, self.service.dns_port).await.spread(&place, &challenge.value).await;
        hook::spread(challenge, servers, since, self.cluster.now())
    }

    pub(super) async fn clean_up(&self) -> Result<Outcome, Failure> {
        if let Some(challenge) = self.row.open_challenge() {
            self.run_hook(DnsChallenge { cleanup: Some(new_run()), ..challenge.clone() }).await?;
        }
        Ok(Outcome::Done)
    }

    async fn run_hook(&self, challenge: DnsChallenge) -> Result<(), Failure> {
        let version = self.stored(&self.cluster.state())?.version;
        self.cluster.commit(IngressCommand::RunDnsHook { host: self.row.host.clone(), version, challenge }).await
    }
}

fn new_run() -> DeploymentId {
    DeploymentId(ring_ca::ids::derive(ring_ca::ids::random_request_id(), "run"))
}
