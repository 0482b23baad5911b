//! The clients and the account for one version of the ingress settings. Each part is created at its first use.

use std::sync::{Arc, OnceLock};

use instant_acme::{Account, Error, HttpClient};
use ring_ca::certificates::open_account;
use ring_ca::pki::SecretKey;
use ring_state::State;
use ring_types::Timestamp;
use ring_types::ingress::IngressSettings;
use tokio::sync::Mutex;

use crate::acme::account_key::AccountKey;
use crate::acme::dns::DNS_PORT;
use crate::acme::failure::Failure;
use crate::acme::order::certificate_id;
use crate::acme::registration::{Binding, register};
use crate::acme::transport::{self, NetworkClient, Transport};

pub(crate) struct Service {
    pub(crate) settings: IngressSettings,
    pub(crate) secret: SecretKey,
    /// The port of name servers.
    pub(crate) dns_port: u16,
    /// None selects the network.
    http: Option<Arc<dyn HttpClient>>,
    client: OnceLock<Result<reqwest::Client, Failure>>,
    account: Mutex<Option<Account>>,
}

impl Service {
    pub(crate) fn new(settings: IngressSettings, secret: SecretKey, http: Option<Arc<dyn HttpClient>>) -> Self {
        Self { settings, secret, dns_port: DNS_PORT, http, client: OnceLock::new(), account: Mutex::new(None) }
    }

    fn client(&self) -> Result<reqwest::Client, Failure> {
        self.client.get_or_init(|| transport::client(self.settings.acme_ca.as_deref())).clone()
    }

    fn transport(&self) -> Result<Transport, Failure> {
        Ok(match &self.http {
            Some(http) => Transport(http.clone()),
            None => Transport(Arc::new(NetworkClient(self.client()?))),
        })
    }

    fn key(&self, state: &State) -> Result<AccountKey, Failure> {
        let der = open_account(&self.secret, state).map_err(Failure::internal)?;
        AccountKey::from_pkcs8(&der)
    }

    async fn open(&self, url: String, key: &AccountKey) -> Result<Account, Failure> {
        let builder = Account::builder_with_http(Box::new(self.transport()?));
        Ok(builder.from_parts(url, key.pkcs8().into(), self.settings.directory().to_owned()).await?)
    }

    /// Returns the registered account. The lock prevents two registrations of one key at the same time.
    pub(crate) async fn account(&self, state: &State) -> Result<Account, Failure> {
        let mut cached = self.account.lock().await;
        if let Some(account) = cached.as_ref() {
            return Ok(account.clone());
        }
        let (key, binding, transport) = (self.key(state)?, Binding::load(&self.secret, state)?, self.transport()?);
        let contact = self.settings.acme_email.as_ref().map(|email| format!("mailto:{email}"));
        let contact = contact.as_deref();
        let registration = register(&transport, self.settings.directory(), &key, contact, binding.as_ref()).await?;
        let account = self.open(registration.url, &key).await?;
        if registration.contact_differs
            && let Err(error) = account.update_contacts(contact.as_slice()).await
        {
            tracing::warn!(%error, "could not change the contact of the ACME account; check `acme_email`");
        }
        *cached = Some(account.clone());
        Ok(account)
    }

    /// Makes the next order read the directory and register again. The service may have changed or lost them.
    pub(crate) fn forget_account(&self) {
        if let Ok(mut cached) = self.account.try_lock() {
            *cached = None;
        }
    }

    /// Returns the start and end of the suggested renewal window (RFC 9773), if the service offers one.
    pub(crate) async fn renewal_window(&self, state: &State, chain: &str) -> Result<Option<(Timestamp, Timestamp)>, Failure> {
        let Some(id) = certificate_id(chain) else { return Ok(None) };
        let key = self.key(state)?;
        // The request is not signed, so it needs no account URL.
        let account = self.open(String::new(), &key).await?;
        let window = match account.renewal_info(&id).await {
            Ok((info, _)) => info.suggested_window,
            Err(Error::Unsupported(_)) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let (start, end) = (Timestamp(window.start.unix_timestamp() * 1000), Timestamp(window.end.unix_timestamp() * 1000));
        Ok((start <= end).then_some((start, end)))
    }
}
