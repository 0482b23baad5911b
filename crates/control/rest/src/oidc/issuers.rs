//! The documents of the issuers, in the memory of one control node.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ring_state::TrustedIssuer;
use ring_support::lock;
use tokio::time::{Instant, sleep_until};

use crate::oidc::Error;
use crate::oidc::http::{Discovery, Http};
use crate::oidc::id_token::IdToken;
use crate::oidc::keys::KeySet;

/// A key that the issuer has withdrawn stays valid for this time.
const FRESH: Duration = Duration::from_mins(5);
/// The keys serve for this time while the issuer does not answer.
const USABLE: Duration = Duration::from_hours(24);
/// During an outage, logins with known keys wait for the issuer only once in this time.
const OUTAGE_PAUSE: Duration = Duration::from_mins(1);
/// Strangers can cause a fetch with an unknown key, but only one in this time.
const FETCH_PAUSE: Duration = Duration::from_secs(3);

/// Checks logins, and caches the keys for them. Rules with the same issuer share them.
#[derive(Default)]
pub(crate) struct Issuers(Mutex<HashMap<TrustedIssuer, Arc<Issuer>>>);

pub(crate) struct Documents {
    pub(crate) http: Http,
    pub(crate) discovery: Discovery,
    pub(crate) keys: KeySet,
}

struct Issuer {
    settings: TrustedIssuer,
    cache: Mutex<Cache<Arc<Documents>>>,
    fetching: tokio::sync::Mutex<()>,
}

/// The results of the fetches, each with the time of its start.
struct Cache<T> {
    good: Option<(Instant, T)>,
    last: Option<(Instant, Result<T, String>)>,
}

impl<T: Clone> Cache<T> {
    fn usable(&self, now: Instant) -> Option<T> {
        self.good.clone().filter(|(at, _)| now - *at < USABLE).map(|(_, documents)| documents)
    }

    /// The documents, unless a fetch is due.
    fn current(&self, now: Instant) -> Option<T> {
        let (at, result) = self.last.as_ref()?;
        self.usable(now).filter(|_| now - *at < if result.is_ok() { FRESH } else { OUTAGE_PAUSE })
    }

    fn record(&mut self, start: Instant, result: Result<T, String>) {
        if let Ok(documents) = &result {
            self.good = Some((start, documents.clone()));
        }
        self.last = Some((start, result));
    }
}

impl Issuers {
    fn issuer(&self, settings: &TrustedIssuer) -> Arc<Issuer> {
        let mut all = lock(&self.0);
        if let Some(known) = all.get(settings) {
            return known.clone();
        }
        // This removes the issuers of deleted rules.
        all.retain(|_, one| {
            Arc::strong_count(one) > 1 || lock(&one.cache).last.as_ref().is_some_and(|(at, _)| at.elapsed() < USABLE)
        });
        let cache = Mutex::new(Cache { good: None, last: None });
        let new = Arc::new(Issuer { settings: settings.clone(), cache, fetching: tokio::sync::Mutex::default() });
        all.insert(settings.clone(), new.clone());
        new
    }

    /// The cached documents, after a fetch if one is due.
    pub(crate) async fn documents(&self, settings: &TrustedIssuer) -> Result<Arc<Documents>, Error> {
        let (issuer, now) = (self.issuer(settings), Instant::now());
        let (current, previous) = {
            let cache = lock(&issuer.cache);
            (cache.current(now), cache.last.as_ref().map(|(at, _)| *at))
        };
        match current {
            Some(documents) => Ok(documents),
            None => issuer.clone().fetch_after(previous).await.or_else(|error| lock(&issuer.cache).usable(now).ok_or(error)),
        }
    }

    /// The number of keys that the rule has, or that the issuer publishes now.
    pub(crate) async fn count_keys(&self, settings: &TrustedIssuer) -> Result<usize, Error> {
        match fixed_keys(settings)? {
            Some(keys) => Ok(keys.count()),
            None => Ok(self.issuer(settings).fetch_after(Some(Instant::now())).await?.keys.count()),
        }
    }

    /// Only a fetch after the arrival of the token can reject it, so that a rotation of the keys fails no login.
    pub(crate) async fn has_signed(&self, settings: &TrustedIssuer, token: &IdToken<'_>) -> Result<bool, Error> {
        if let Some(keys) = fixed_keys(settings)? {
            return Ok(keys.verifies(token));
        }
        let arrival = Instant::now();
        Ok(self.documents(settings).await?.keys.verifies(token)
            || self.issuer(settings).fetch_after(Some(arrival)).await?.keys.verifies(token))
    }
}

fn fixed_keys(settings: &TrustedIssuer) -> Result<Option<KeySet>, Error> {
    let keys = settings.jwks.as_ref().map(|json| KeySet::parse(json.as_bytes())).transpose();
    keys.map_err(|problem| Error::Rejected(format!("the key set of the rule {problem}")))
}

impl Issuer {
    /// The result of a fetch that has started after `time`. Concurrent callers share it.
    async fn fetch_after(self: Arc<Self>, time: Option<Instant>) -> Result<Arc<Documents>, Error> {
        // In its own task, the fetch completes for the others if this caller disconnects.
        let task = tokio::spawn(async move {
            let _turn = self.fetching.lock().await;
            let last = lock(&self.cache).last.clone();
            match last {
                Some((start, result)) if Some(start) > time => return result,
                Some((start, _)) => sleep_until(start + FETCH_PAUSE).await,
                None => {}
            }
            let start = Instant::now();
            let result = self.fetch().await.inspect_err(|error| tracing::warn!("cannot fetch the keys of an issuer: {error}"));
            lock(&self.cache).record(start, result.clone());
            result
        });
        task.await.unwrap_or_else(|error| Err(error.to_string())).map_err(Error::Unavailable)
    }

    async fn fetch(&self) -> Result<Arc<Documents>, String> {
        let settings = self.settings.clone();
        // The authorities of the system come from the disk.
        let http = tokio::task::spawn_blocking(move || Http::new(&settings)).await.map_err(|error| error.to_string())??;
        let discovery = http.discover(&self.settings.url).await?;
        let url = http.endpoint("jwks_uri", Some(&discovery.jwks_uri))?;
        let keys = KeySet::parse(&http.get(url.as_str()).await?).map_err(|problem| format!("{url} {problem}"))?;
        Ok(Arc::new(Documents { http, discovery, keys }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_fetched_again_and_outlast_an_outage_of_one_day() {
        let (mut cache, start) = (Cache { good: None, last: None }, Instant::now());
        cache.record(start, Ok("keys"));
        assert_eq!((cache.current(start + FRESH / 2), cache.current(start + FRESH)), (Some("keys"), None));
        let outage = start + FRESH;
        cache.record(outage, Err("down".to_owned()));
        assert_eq!((cache.current(outage + OUTAGE_PAUSE / 2), cache.current(outage + OUTAGE_PAUSE)), (Some("keys"), None));
        assert_eq!(cache.usable(start + USABLE / 2), Some("keys"));
        cache.record(start + USABLE, Err("down".to_owned()));
        assert_eq!((cache.usable(start + USABLE), cache.current(start + USABLE)), (None, None));
    }
}
