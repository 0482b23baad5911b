//! Runs one step for one host and stores its result. An attempt can be cancelled at any point.

mod dns_challenge;

use std::sync::Arc;
use std::time::Duration;

use instant_acme::{Account, ChallengeType, Order};
use ring_ca::certificates::{CertificateKeys, check_pem, open_keys, seal_account, seal_keys};
use ring_state::{AcmeAccount, Certificate, CertificateFailure, CertificateOrder, IngressCommand, IssuedCertificate, State};
use ring_types::ingress::DnsZone;
use ring_types::{Name, Revision, Span, Timestamp};
use tokio::time::{sleep, timeout};
use zeroize::Zeroizing;

use crate::acme::account_key::AccountKey;
use crate::acme::cluster::Cluster;
use crate::acme::dns::Place;
use crate::acme::failure::{Failure, Kind, RENEW};
use crate::acme::hook::Progress;
use crate::acme::schedule::{self, Outcome, Pace, Step};
use crate::acme::service::Service;
use crate::acme::transport::{last_retry_after, with_retry_after};
use crate::acme::{name_check, order};

/// After this time, an order gives its place to other hosts. A later attempt continues the order.
const ORDER_TIMEOUT: Duration = Duration::from_secs(90);
/// A new order replaces an older one.
const MAX_ORDER_AGE: Span = Span::seconds(86_400);
/// An older order continues only after another name check.
const CHECK_LIFETIME: Span = Span::seconds(300);
/// Time for a new route to reach the ingress nodes, if no name check confirms it.
const UNCHECKED_DELAY: Span = Span::seconds(3);
const SECOND_TRY_DELAY: Duration = Duration::from_millis(500);

/// Generates and stores the key of the ACME account.
pub(crate) async fn create_account(cluster: &dyn Cluster, service: &Service) -> Result<(), Failure> {
    let account = AccountKey::generate()?;
    let (key, sealed) = seal_account(&service.secret, &cluster.state(), account.pkcs8()).map_err(Failure::internal)?;
    cluster.commit(IngressCommand::CreateAccount(AcmeAccount { thumbprint: account.thumbprint(), key, sealed })).await
}

/// The stored row of a host, or its first row.
pub(crate) fn row_of(state: &State, host: &str, now: Timestamp) -> Certificate {
    match state.certificate(host) {
        Some(row) => Certificate::clone(row),
        None => Certificate {
            host: host.to_owned(),
            issued: None,
            order: None,
            failure: None,
            due: now,
            key: state.current_key_id(),
            sealed: Vec::new(),
            challenge: None,
            owner: None,
            version: Revision(0),
        },
    }
}

/// How an order proves the control of its host.
enum Proof {
    Http,
    /// The TXT record does not exist yet.
    NewRecord(DnsZone, Place),
    /// The name servers have the TXT record.
    Record,
}

pub(crate) struct Attempt {
    pub(crate) cluster: Arc<dyn Cluster>,
    pub(crate) service: Arc<Service>,
    /// The row at the start, with the changes of this attempt.
    pub(crate) row: Certificate,
    pub(crate) pace: Pace,
}

impl Attempt {
    pub(crate) async fn run(mut self, step: Step) -> Outcome {
        let result = match step {
            Step::Create => self.cluster.commit(IngressCommand::PutCertificate(self.row.clone())).await.map(|()| Outcome::Done),
            Step::Delete => {
                let delete = IngressCommand::DeleteCertificate { host: self.row.host.clone(), version: self.row.version };
                self.cluster.commit(delete).await.map(|()| Outcome::Done)
            }
            Step::CleanUp => self.clean_up().await,
            Step::ReadWindow => with_retry_after(self.read_window()).await,
            Step::Order => match with_retry_after(Box::pin(self.obtain())).await {
                Ok(outcome) => Ok(outcome),
                Err(failure) => self.record(failure).await,
            },
        };
        result.unwrap_or_else(|error| {
            tracing::warn!(host = %self.row.host, ?step, %error, "could not update the certificate; retrying");
            Outcome::Retry
        })
    }

    /// The stored row. A key rotation since the start is no conflict, but another time or order is one.
    fn stored<'s>(&self, state: &'s State) -> Result<&'s Arc<Certificate>, Failure> {
        let stored = state.certificate(&self.row.host).filter(|row| row.due == self.row.due && row.order == self.row.order);
        stored.ok_or_else(|| Failure::internal("another request changed the certificate"))
    }

    /// Changes the stored row.
    async fn update(&mut self, change: impl FnOnce(&mut Certificate, &mut CertificateKeys) + Send) -> Result<(), Failure> {
        let state = self.cluster.state();
        let mut row = Certificate::clone(self.stored(&state)?);
        // An order replaces keys that cannot be decrypted.
        let mut keys = open_keys(&self.service.secret, &state, &row).unwrap_or_default();
        change(&mut row, &mut keys);
        (row.key, row.sealed) = seal_keys(&self.service.secret, &state, &row.host, &keys).map_err(Failure::internal)?;
        self.cluster.commit(IngressCommand::PutCertificate(row.clone())).await?;
        self.row = row;
        Ok(())
    }

    async fn read_window(&mut self) -> Result<Outcome, Failure> {
        let Some(issued) = self.row.issued.clone() else { return Ok(Outcome::WindowRead(None)) };
        let state = self.cluster.state();
        let window = self.service.renewal_window(&state, &issued.chain).await;
        let (due, delay) = match window {
            Ok(Some(window)) => (schedule::time_in_window(&issued, window, self.row.due, self.cluster.now()), last_retry_after()),
            Err(Failure { kind: Kind::RateLimited(delay), .. }) => (self.row.due, Some(delay)),
            Err(failure) if failure.kind == Kind::Transient && self.pace.retries < 3 => return Err(failure),
            _ => (self.row.due, None),
        };
        if due != self.row.due {
            self.update(|row, _| row.due = due).await?;
        }
        Ok(Outcome::WindowRead(delay))
    }

    /// The stored order and its key, if the order belongs to the current service and is younger than `max_age`.
    fn open_order(&self, max_age: Span) -> Option<(String, Zeroizing<String>)> {
        let order = self.row.order.as_ref()?;
        if order.directory != self.service.settings.directory() || self.cluster.now().since(order.created_at) > max_age {
            return None;
        }
        let state = self.cluster.state();
        let mut keys = open_keys(&self.service.secret, &state, state.certificate(&self.row.host)?).ok()?;
        Some((order.url.clone(), Zeroizing::new(keys.order.take()?)))
    }

    async fn obtain(&mut self) -> Result<Outcome, Failure> {
        let zone = self.zone();
        let challenge = self.row.open_challenge().filter(|_| self.row.order.is_some()).cloned();
        let hook = zone.as_ref().ok().and_then(|zone| zone.as_ref().map(|zone| &zone.hook));
        if challenge.as_ref().is_some_and(|open| Some(&open.hook) != hook || self.open_order(MAX_ORDER_AGE).is_none()) {
            // The order cannot continue. Without it, the next step deletes its record.
            return self.update(|row, keys| (row.order, keys.order) = (None, None)).await.map(|()| Outcome::Done);
        }
        let proof = match (zone?, challenge) {
            (None, _) if self.open_order(CHECK_LIFETIME).is_some() => Proof::Http,
            (None, _) => self.check_name().await.map(|()| Proof::Http)?,
            (Some(zone), None) if self.prefers_http(&zone).await? => Proof::Http,
            (Some(zone), None) => match self.prepare_record(&zone).await? {
                Progress::Ready(place) => Proof::NewRecord(zone, place),
                Progress::Wait(delay) => return Ok(Outcome::Wait(delay)),
            },
            (Some(zone), Some(challenge)) => match self.record_progress(&zone, &challenge).await? {
                Progress::Ready(()) => Proof::Record,
                Progress::Wait(delay) => return Ok(Outcome::Wait(delay)),
            },
        };
        let result = timeout(ORDER_TIMEOUT, self.order_with_retry(&proof)).await;
        let result = result.unwrap_or_else(|_| Err(Failure::unusable_service("the order is not complete yet")));
        result.map(|()| Outcome::Done).map_err(|failure| if matches!(proof, Proof::Http) { failure } else { failure.in_zone() })
    }

    async fn check_name(&self) -> Result<(), Failure> {
        if !self.service.settings.skip_dns_check {
            let urgent = self.row.issued.as_ref().is_some_and(|issued| schedule::is_urgent(issued, self.cluster.now()));
            return name_check::check(&self.cluster.state(), &self.row.host, urgent).await;
        }
        if self.row.issued.is_none() {
            sleep((self.row.due + UNCHECKED_DELAY).since(self.cluster.now()).min(UNCHECKED_DELAY).duration()).await;
        }
        Ok(())
    }

    async fn order_with_retry(&mut self, proof: &Proof) -> Result<(), Failure> {
        let Err(failure) = self.order(proof).await else { return Ok(()) };
        match failure.kind {
            Kind::Transient => self.service.forget_account(),
            // A service can reject a request that the previous leader has already sent. The status of the order decides.
            Kind::Rejected if self.open_order(MAX_ORDER_AGE).is_some() => {}
            _ => return Err(failure),
        }
        sleep(SECOND_TRY_DELAY).await;
        self.order(proof).await
    }

    /// Continues the order until it has a certificate, or needs a run of the hook.
    async fn order(&mut self, proof: &Proof) -> Result<(), Failure> {
        let state = self.cluster.state();
        let account = self.service.account(&state).await?;
        // An order from before the zone has no owner.
        let open = self.open_order(MAX_ORDER_AGE).filter(|_| matches!(proof, Proof::Http) || self.row.owner.is_some());
        let (mut order, key) = match open {
            Some((url, key)) => (account.order(url).await?, key),
            None => self.create_order(&account, proof).await?,
        };
        if let Proof::NewRecord(zone, place) = proof
            && let Some(value) = order::dns_value(&mut order).await?
        {
            return self.present(zone, place, value).await;
        }
        let kind = if matches!(proof, Proof::Http) { ChallengeType::Http01 } else { ChallengeType::Dns01 };
        let chain = order::complete(&mut order, kind, &self.row.host, &key).await?;
        self.store_certificate(chain, &key).await
    }

    async fn create_order(&mut self, account: &Account, proof: &Proof) -> Result<(Order, Zeroizing<String>), Failure> {
        let directory = self.service.settings.directory().to_owned();
        let key = Zeroizing::new(rcgen::KeyPair::generate().map_err(Failure::internal)?.serialize_pem());
        // Only the service that issued a certificate can accept it as the predecessor of a renewal.
        let replaces =
            self.row.issued.as_ref().filter(|issued| issued.directory == directory).map(|issued| issued.chain.as_str());
        let order = order::create(account, &self.row.host, replaces).await?;
        let stored = CertificateOrder { url: order.url().to_owned(), directory, created_at: self.cluster.now() };
        let owner = self.owner(proof)?;
        // The order and its key are stored before the validation, so that the next leader continues it and needs no new one.
        self.update(|row, keys| {
            (row.order, row.challenge) = (Some(stored), None);
            row.owner = owner.or(row.owner.take());
            // The count of failed orders determines the next delay, so it stays until a certificate arrives.
            row.failure = row.failure.take().filter(|failure| failure.failed_orders > 0);
            keys.order = Some(key.as_str().to_owned());
        })
        .await?;
        Ok((order, key))
    }

    /// The namespace that gets a certificate through its access to a zone.
    fn owner(&self, proof: &Proof) -> Result<Option<Name>, Failure> {
        let Proof::NewRecord(zone, _) = proof else { return Ok(None) };
        // The host can have moved since the start of the attempt.
        let namespace = self.cluster.state().tls_host(&self.row.host).map(|tls| tls.namespace);
        let allowed = namespace.filter(|namespace| zone.namespaces.contains(namespace) && self.row.serves(namespace));
        allowed.map(Some).ok_or_else(|| Failure::internal("the route has changed"))
    }

    async fn store_certificate(&mut self, chain: String, key: &str) -> Result<(), Failure> {
        let now = self.cluster.now();
        let pem = Zeroizing::new(format!("{chain}\n{key}"));
        let info = check_pem(&pem, &self.row.host)
            .map_err(|why| Failure::new(Kind::Rejected, format!("the issued certificate is unusable: {why}"), RENEW))?;
        if info.not_after <= now {
            let next_step = "check the clocks of the control nodes, then run `ring certificate renew HOST`";
            return Err(Failure::new(Kind::Rejected, "the issued certificate has already expired", next_step));
        }
        let (directory, not_after) = (self.service.settings.directory().to_owned(), info.not_after);
        let issued = IssuedCertificate { chain, issuer: info.issuer, directory, not_before: info.not_before, not_after };
        tracing::info!(host = %self.row.host, %not_after, "received a certificate");
        self.update(|row, keys| {
            row.due = schedule::renewal_time(&issued, now);
            (row.issued, row.order, row.failure) = (Some(issued), None, None);
            keys.issued = keys.order.take();
        })
        .await
    }

    async fn record(&mut self, failure: Failure) -> Result<Outcome, Failure> {
        let (now, kind) = (self.cluster.now(), failure.kind);
        if kind == Kind::NameCheck && self.pace.in_grace(now) {
            return Ok(Outcome::NotYet);
        }
        let earlier = self.row.failure.as_ref().map_or(0, |stored| stored.failed_orders);
        let failed_orders = earlier.saturating_add(u32::from(kind == Kind::Rejected));
        // A shell would expand the star of a wildcard.
        let argument = if self.row.host.starts_with('*') { format!("'{}'", self.row.host) } else { self.row.host.clone() };
        let next_step = failure.next_step.replace("renew HOST", &format!("renew {argument}")).replace("HOST", &self.row.host);
        let new = CertificateFailure { message: failure.message, next_step, at: now, failed_orders };
        let (due, outcome) = match kind {
            Kind::Rejected => (now + schedule::order_delay(failed_orders), Outcome::Done),
            Kind::RateLimited(delay) => (now + delay, Outcome::Done),
            Kind::NameCheck | Kind::Transient => {
                if self.row.failure.as_ref().is_some_and(|stored| schedule::is_repeated(stored, &new, self.pace.retries)) {
                    return Ok(Outcome::Retry);
                }
                (self.row.due.min(now), Outcome::Retry)
            }
        };
        tracing::warn!(host = %self.row.host, "could not get a certificate: {}: {}", new.message, new.next_step);
        self.update(|row, keys| {
            (row.failure, row.due) = (Some(new), due);
            if kind == Kind::Rejected {
                // A rejected order cannot continue. After other failures it stays, so that the next attempt needs no new one.
                (row.order, keys.order) = (None, None);
            }
        })
        .await?;
        Ok(outcome)
    }
}
